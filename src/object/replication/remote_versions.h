// The versions that a remote has of one key, and which of the source's versions they are.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "object/replication/context.h"
#include "object/replication/version_origin.h"

namespace cairn::object {

// A key's versions are held in memory together.
inline constexpr size_t kMaxRemoteVersions = 100'000;

struct RemoteVersion {
  remote::ListEntry entry{};  // without the key
  bool identified = false;
  // Set by identify(), if it is a replica.
  std::optional<ImportedVersion> origin{};
  std::string digest{};
  uint32_t cluster_crc = 0;
  bool has_separate_details = false;
  bool had_object_lock = false;
  bool is_unsent = false;  // the remote's own replication has it pending or failed
  bool rewritten = false;  // see detect_rewrites()
};

struct RemoteKey {
  std::string key{};
  std::vector<RemoteVersion> versions{};  // the last to arrive comes first
  bool truncated = false;                 // at kMaxRemoteVersions

  void add(remote::ListEntry entry);
  bool has_cairn_ids() const;
};

// Unlike a version's time, Swift's POST does not change it.
int64_t creation_unix_ns(const ImportedVersion& version);
// Its date, unless its id at another Cairn shows that a Swift POST has moved that.
int64_t written_unix_s(const remote::ListEntry& entry);
// Identifies an entry among those of its key. Never 0.
uint64_t fingerprint(const remote::ListEntry& entry);

enum class Listed : uint8_t { all, last_arrivals };
Task<Result<RemoteKey>> list_remote_key(const ReplicationLink* link, std::string key, Listed listed = Listed::all);
Task<Result<void>> identify(const ReplicationLink* link, std::string key, RemoteVersion* version);
// Returns false if the remote lacks the version. MinIO keeps listing one that most of its drives have lost.
Task<Result<bool>> identify_if_present(const ReplicationLink* link, std::string key, RemoteVersion* version);
// Identified. Null if the remote has none of the listed versions.
Task<Result<const RemoteVersion*>> last_arrival(const ReplicationLink* link, RemoteKey* key);
// Clients such as s3fs keep the metadata when they change an object. An identified copy whose data differs from the
// first with the same origin loses that origin. Returns whether all copies could be compared.
// Errors: corrupt, after the other comparisons, since an unreadable later copy may be a newer write.
Task<Result<bool>> detect_rewrites(ReplicationContext* context, const ReplicationLink* link, RemoteKey* key);

// Whether a version from a clock that was ahead ranks above the key's newest one here, as it will above later writes.
bool outranks_from_future(const ImportedVersion& remote, const ObjectInfo& newest, int64_t now_unix_ns);

// The bucket's record of a version that the remote has.
Task<Result<std::optional<ObjectRecord>>> find_local_version(ReplicationContext* context, std::string bucket,
                                                             std::string key, ImportedVersion version,
                                                             CallContext call);

// Drops an origin that was far ahead at its arrival if it would outrank a later version that was not.
// Without such a version, the remote's clock may have been the wrong one.
void reject_disproved_origins(std::vector<RemoteVersion>& versions);

// Of identified versions. One without an origin has only the time of its arrival. Returns those that it drops.
std::vector<RemoteVersion> drop_versions_after(int64_t unix_ns, std::vector<RemoteVersion>& versions);

struct PlannedImport {
  const remote::ListEntry* entry = nullptr;
  ImportedVersion version{};
  // The version's first copy, if `entry` is a later one.
  const remote::ListEntry* first = nullptr;
  // Of the newest: another version may be meant to be current. A client's CopyObject copies the origin too, so it looks
  // like a delayed upload.
  bool ambiguous = false;
  bool rewritten = false;     // the origin that it carries is another version's
  bool overtaken = false;     // a client wrote it at the remote, and an older version arrived afterwards
  bool edited_later = false;  // perhaps, than the pull's date, so its expiry may not be that date's
  std::vector<const remote::ListEntry*> copies{};  // all that claim its data, in the order of their arrival

  // Any writer can claim an origin, so a later copy supplies the data only if the server's ETag shows it to be the
  // same.
  const remote::ListEntry& data() const { return first != nullptr && first->etag != entry->etag ? *first : *entry; }
};
// The history that identified versions stand for: each version once, the newest first. The same listing always gives
// the same sequences, which makes a pull repeatable.
std::vector<PlannedImport> plan_imports(const std::vector<RemoteVersion>& versions);
// A copy that is too late to supply a version's attributes may still be the only one with intact data.
void add_later_copies(const std::vector<RemoteVersion>& dropped, std::vector<PlannedImport>& plan);

}  // namespace cairn::object
