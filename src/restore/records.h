// The records of an Archive. A change to any fields() needs a new version.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "file/codec.h"
#include "identity/records.h"
#include "identity/token_record.h"
#include "object/keys.h"
#include "restore/archive.h"

namespace cairn::restore {

inline constexpr uint8_t kSavedVersion = 1;

template <typename Saved>
std::string encode_saved(const Saved& saved) {
  return file::encode(kSavedVersion, saved);
}

template <typename Saved>
Result<Saved> decode_saved(std::string_view bytes) {
  uint8_t version = 0;
  Saved saved{};
  if (file::decode(bytes, version, saved) && version == kSavedVersion) return saved;
  if (version > kSavedVersion) return Error(Errc::unsupported, "a later release has saved this record; upgrade Cairn");
  return Error(Errc::corrupt, "a record of the saved configuration is malformed");
}

// Records of the system group that are saved and restored byte for byte.
struct AccountSection {
  Section section;
  const char* kind;
  std::string_view prefix;
};
// Each comes before those that refer to it.
inline constexpr std::array<AccountSection, 9> kAccountSections{{
    {Section::identity_provider, "provider", identity::kProviderPrefix},
    {Section::named_policy, "policy", identity::kPolicyPrefix},
    {Section::user_group, "group", identity::kGroupPrefix},
    {Section::user, "user", object::keys::kUsers},
    {Section::access_key, "access_key", object::keys::kAccessKeys},
    {Section::key_server, "key_server", object::keys::kKeyServers},
    {Section::encryption_key, "encryption_key", object::keys::kEncryptionKeys},
    {Section::webhook, "webhook", object::keys::kWebhooks},
    {Section::token, "token", identity::kTokenKeyPrefix},
}};

// What a recovery of the system group can take away.
struct NamedSection {
  Section section;
  const char* kind;
};
inline constexpr std::array<NamedSection, 17> kNamedSections{{
    {Section::identity_provider, "provider"},
    {Section::named_policy, "policy"},
    {Section::user_group, "group"},
    {Section::user, "user"},
    {Section::access_key, "access_key"},
    {Section::key_server, "key_server"},
    {Section::encryption_key, "encryption_key"},
    {Section::webhook, "webhook"},
    {Section::token, "token"},
    {Section::remote, "remote"},
    {Section::schedule, "schedule"},
    {Section::target, "target"},
    {Section::share_name, "share"},
    {Section::smb_account_name, "smb_account"},
    {Section::bucket, "bucket"},
    {Section::volume, "volume"},
    {Section::file_system, "file_system"},
}};

// Something that was missing after such a recovery. Its chain of backups is never pruned again.
struct SavedRollback {
  int64_t last_saved_unix_ns = 0;
  Id128 source{};  // of a volume or file system

  static std::string key(Section section, const std::string& name) { return static_cast<char>(section) + name; }
  auto fields(this auto& self) { return std::tie(self.last_saved_unix_ns, self.source); }
};

// The settings of an unavailable bucket or file system are those of an earlier backup, or unknown.
enum class Freshness : uint8_t { current, earlier, unknown };
constexpr Freshness last_value(Freshness /*freshness*/) { return Freshness::unknown; }

struct SavedBucket {
  Id128 id{};
  std::string pool{};
  Freshness freshness = Freshness::unknown;
  std::string user{};
  std::string creator{};  // an access key
  std::string config{};   // see object::encode_bucket_config()

  auto fields(this auto& self) {
    return std::tie(self.id, self.pool, self.freshness, self.user, self.creator, self.config);
  }
};

// Where a bucket's replicas are.
struct SavedReplica {
  static constexpr std::string_view kLostAtRemote = "\xff";  // not UTF-8, and so not a key

  std::string url{};
  std::vector<std::string> earlier_urls{};  // that may have versions which `url` still lacks
  int64_t scanned_unix_ns = 0;              // by then, all of those were marked as pending; 0: not yet
  bool scanning = false;                    // see object::ReplicationStatus
  bool has_versions = false;                // that the rules cover; false if that is unknown
  std::string failed_key{};                 // of a version that could not be sent, or kLostAtRemote

  auto fields(this auto& self) {
    return std::tie(self.url, self.earlier_urls, self.scanned_unix_ns, self.scanning, self.has_versions,
                    self.failed_key);
  }
};

struct SavedObjectCount {
  uint64_t objects = 0;     // current ones
  uint64_t pending = 0;     // versions; at least this many
  bool covers_all = false;  // see object::ReplicationStatus

  auto fields(this auto& self) { return std::tie(self.objects, self.pending, self.covers_all); }
};

struct SavedExport {
  std::string network{};
  bool read_only = false;
  bool root_squash = false;
  bool privileged_ports = false;
  bool server_groups = false;

  auto fields(this auto& self) {
    return std::tie(self.network, self.read_only, self.root_squash, self.privileged_ports, self.server_groups);
  }
};

// A volume or file system.
struct SavedSource {
  Id128 id{};
  std::string pool{};
  Freshness freshness = Freshness::current;
  std::vector<SavedExport> exports{};

  auto fields(this auto& self) { return std::tie(self.id, self.pool, self.freshness, self.exports); }
};

}  // namespace cairn::restore
