// What an object's record says about it, besides its size, ETag and time. The values of the enumerations are stored.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "access/acl.h"
#include "object/bucket_config.h"

namespace cairn::object {

// Grows with each version of a key. The version that is written without versioning, "null" in S3, is 0.
using VersionId = uint64_t;
inline constexpr VersionId kNullVersion = 0;
// "null", or seconds and nanoseconds such as "1795939200.000000001": Swift's clients expect a timestamp.
std::string format_version(VersionId version);
std::optional<VersionId> parse_version(std::string_view text);

struct Retention {
  LockMode mode = LockMode::none;
  int64_t until_unix_ns = 0;

  bool operator==(const Retention&) const = default;
  bool in_force(int64_t now_unix_ns) const { return mode != LockMode::none && now_unix_ns < until_unix_ns; }
};

// An object that stands for others, as Swift has them. gateway/objects follows it.
struct Link {
  enum class Kind : uint8_t {
    none,
    dynamic_segments,  // all objects under the prefix `target`
    static_segments,   // those that the object's bytes list
    symlink,
  };
  Kind kind = Kind::none;
  std::string target{};   // "container/name"
  std::string account{};  // of a symlink's target; empty: its own
  // What it stands for, if that is fixed: of static segments, and of a symlink that names its target's ETag.
  std::string etag{};
  uint64_t size = 0;
  std::string segments_etag{};  // of such a symlink to static segments
};

// What travels with an object besides its bytes.
struct Attributes {
  std::string content_type{};
  // Other headers returned as they came: cache-control, content-disposition, content-encoding, content-language,
  // expires, in lower case.
  std::map<std::string, std::string> headers{};
  std::map<std::string, std::string> user_metadata{};  // without "x-amz-meta-", names in lower case

  std::string owner{};               // empty: whoever owns the bucket
  std::optional<access::Acl> acl{};  // none: private
  Tags tags{};
  Retention retention{};
  std::optional<bool> legal_hold{};
  int64_t delete_at_unix_s = 0;  // from then on it is no longer the current version; 0: never
  Link link{};
  uint64_t owner_incarnation = 0;  // see access::Grant
  std::string storage_class{};     // empty: STANDARD, which is the bucket's pool
};

struct Encryption {
  EncryptionMode mode = EncryptionMode::none;
  std::string key_name{};
  std::string wrapped_key{};  // the object's own key, encrypted with the managed, named or customer's key
  std::string key_arn{};      // as in EncryptionChoice
  uint64_t key_version = 0;   // the id of the master key's version; 0: its first
};

enum class ReplicationState : uint8_t { none, pending, completed, failed, replica };

// What bucket replication knows about a version.
struct VersionReplication {
  ReplicationState state = ReplicationState::none;
  uint32_t edits = 0;             // grows with each change of the attributes
  std::string origin{};           // of a replica, as its source sent it (replication/version_origin.h)
  int64_t received_unix_ns = 0;   // of a replica, by this cluster's clock
  std::string earlier_states{};   // of a version that is no replica (replication/edit_history.h)
  bool needs_read_back = false;   // its copy may be corrupt or hidden, so the sender reads it before it completes
  uint64_t expired_sequence = 0;  // if an expiry made this delete marker: imported_sequence() of what expired
  uint64_t original = 0;          // if a client made it at a remote: fingerprint() of that entry
};

}  // namespace cairn::object
