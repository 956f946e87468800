// ObjectStore: buckets and objects over client::Client. Stateless but for caches: any number of gateways may run one
// each, since every change is one atomic, conditional batch on the group that holds the key's records.
//
// One instance per reactor. Names, keys and metadata are bytes as the protocol's gateway checked them; limits of a
// protocol (bucket naming, 1,024-byte keys) are the gateway's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/reason.h"
#include "base/status.h"
#include "base/time.h"
#include "base/trace.h"
#include "mem/buf_chain.h"
#include "object/buckets/bucket.h"
#include "object/index/index_range.h"
#include "object/object_attributes.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::object {

class Directory;
class Replication;

// Who asks for a change, for event notifications.
struct Origin {
  std::string_view user{};
  std::string_view address{};
  std::string_view request_id{};
};

struct CallContext {
  Time deadline = Time::never();
  CancelToken cancel{};
  Trace trace{};  // of the request that this is done for
  // The bucket that the request was authorized for. If its name has gone to another one since: Reason::no_bucket.
  Id128 bucket{};
  const Origin* origin = nullptr;  // outlives the call, and a Writer that it returns
  bool background = false;         // no user waits, so its reads and writes of data yield to clients
  bool ignores_quotas = false;
  bool chooses_encryption = false;  // Writer::encrypt() follows, so the default key of the bucket need not exist
};

// A key's current version, or the one that is named.
struct ObjectName {
  // NOLINTNEXTLINE(google-explicit-constructor): most callers have only a key
  ObjectName(std::string name, std::optional<VersionId> named = std::nullopt) : key(std::move(name)), version(named) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  ObjectName(const char* name) : key(name) {}
  std::string key;
  std::optional<VersionId> version;
};

// What not_found says when the version that was looked for is a delete marker, and which one that is.
inline Error found_delete_marker(VersionId version) {
  return {Errc::not_found, Reason::delete_marker, "marker " + format_version(version), {version}};
}
inline std::optional<VersionId> delete_marker_of(const Error& error) {
  return error.reason() == Reason::delete_marker ? std::optional(error.details()[0]) : std::nullopt;
}

// A checksum that the client sent or asked for, kept and returned.
struct Checksum {
  std::string algorithm{};  // "CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"
  std::string value{};      // base64, for composite ones with "-N"
  bool full_object = true;
};

struct PartInfo {
  uint32_t number = 0;
  uint64_t size = 0;
  std::string etag{};  // without quotes
  int64_t modified_unix_ns = 0;
  std::optional<Checksum> checksum{};
};

struct ObjectInfo {
  std::string key{};
  uint64_t size = 0;
  std::string etag{};  // without quotes
  int64_t modified_unix_ns = 0;
  Attributes attributes{};
  std::optional<Checksum> checksum{};
  std::vector<PartInfo> parts{};  // of a multipart object, for GET ?partNumber
  VersionId version = kNullVersion;
  Encryption encryption{};
  bool delete_marker = false;
  bool latest = true;
  bool sole_version = false;  // in conditions of a removal by version: the key has no other
  uint64_t sequence = 0;      // as in ObjectRecord
  VersionReplication replication{};
};

// The id of a version that is being written, for a caller that may have to tell it before the commit has returned.
struct PendingVersion {
  // At first from ObjectStore::reserve_version. Each attempt to commit sets it to its own, until it is promised.
  VersionId id = kNullVersion;
  // Set by the caller at any time. The commit then makes that version, or fails with busy if the key has a later one.
  bool promised = false;
};

// A version that was first written in another bucket. It keeps its place among the key's versions, its id and its time.
// If the key has it already, its data stays, and only later edits of its attributes are taken.
struct ImportedVersion {
  uint64_t sequence = 0;
  bool is_null = false;  // unless the key has another null version
  int64_t modified_unix_ns = 0;
  uint32_t edits = 0;
  std::string etag{};
  std::string pulled_from{};  // a remote; empty: it is a replica, which its source has sent
  uint64_t original = 0;      // see VersionReplication
  // ReplicationConfig::scan when the pull connected, if the bucket had rules for that remote. Its URL may change later.
  std::optional<uint64_t> pulled_at_scan{};
};

// Conditions on the object that stands under the key, checked atomically with the change.
struct WriteConditions {
  bool if_none_match_any = false;         // "If-None-Match: *" -> Errc::already_exists
  std::optional<std::string> if_match{};  // an ETag or "*"; else Errc::condition_failed, or not_found if none is there
  // Any other: its error is returned as it is. Null: there is no such object. May be called more than once.
  std::function<Result<void>(const ObjectInfo*)> check = nullptr;
  bool bypass_governance = false;
  bool by_lifecycle = false;    // for event notifications and replication
  bool only_if_stored = false;  // no delete marker is made for a key without a current version, expired or not
  bool only_if_known = false;   // a removal does and checks nothing if there is not even a delete marker
  // While versioning is suspended, the change makes a version rather than replace a noncurrent null version.
  bool keeps_noncurrent = false;
  // Of a new version or delete marker.
  std::shared_ptr<const ImportedVersion> imported{};
};

inline bool is_quota_error(const Error& error) { return error.reason() == Reason::quota_exceeded; }
inline bool is_unknown_pool(const Error& error) { return error.reason() == Reason::unknown_pool; }

struct Removed {
  std::optional<VersionId> version{};  // the delete marker that was made, or the version that was named
  bool delete_marker = false;
  bool existed = false;
};

// A change of an object's attributes and time of modification, which keeps its bytes and its version.
struct ObjectEdit {
  std::function<Result<void>(ObjectInfo&)> apply;  // may be called more than once
  bool bypass_governance = false;
  std::optional<EventKind> event{};
  std::optional<std::string> storage_class{};  // `apply` can't change it. The data follows in the background.
};

struct ListQuery {
  std::string prefix{};
  std::string delimiter{};
  std::string start_after{};  // keys greater than this (marker, start-after or a decoded token)
  // Set when start_after is a common prefix that was already returned: everything below it is skipped.
  bool start_after_is_prefix = false;
  size_t max_keys = 1000;
  std::string end_before{};  // keys less than this; empty: no bound
  bool reverse = false;      // the same range, from its end
  // Of list_versions: the older versions of start_after come first; in reverse, the newer ones of end_before.
  std::optional<VersionId> after_version{};
  RangeKeys within{};  // of list_versions: no other part of the index is read
};

struct ListResult {
  std::vector<ObjectInfo> objects{};  // without parts
  std::vector<std::string> common_prefixes{};
  bool truncated = false;
  std::string next{};  // the last key or common prefix returned
  bool next_is_prefix = false;
  // Of list_versions: the next page's after_version. It may name a null version by its place, and not as null.
  VersionId next_version = kNullVersion;

  // Makes a forward query of list_versions ask for the page after this one. False: there is none.
  bool advance(ListQuery& query) const {
    query.start_after = next;
    query.after_version = next_version;
    return truncated;
  }
};

struct UploadInfo {
  std::string key{};
  std::string upload_id{};
  int64_t initiated_unix_ns = 0;
  std::string owner{};  // empty: the bucket's
  std::string checksum_algorithm{};
  std::string checksum_type{};
  std::string storage_class{};
};

// A version that has been opened, to be copied whole.
struct CopySource {
  BucketPtr bucket;
  ObjectInfo info;
};

// Receives an object's or a part's bytes. Nothing is visible before commit; destroying without commit discards what was
// written, in the background.
class Writer {
 public:
  virtual ~Writer() = default;
  struct Contents {
    std::optional<uint64_t> size{};  // no more may be written
    std::string storage_class{};     // a part has its upload's
  };
  // Chooses the pool, and may wait for memory to encode with. Before the caller takes buffers for the first write.
  virtual Task<Result<void>> expect(Contents /*contents*/) { co_return Result<void>(); }
  // Takes the next bytes. Every chain but the last of a writer is a multiple of 4 KiB in size with 4 KiB-aligned
  // slices, so that it goes to the disk without a copy; wait for the result before the next call. Returns once the
  // pipeline has room; errors of earlier writes surface here or at commit.
  virtual Task<Result<void>> write(mem::BufChain data) = 0;
  // Instead of all writes, after encrypt(): the object gets the data of `source`, with its parts, and nothing is read
  // or written. The commit must then have the source's ETag. False: write the bytes.
  virtual Task<bool> share(CopySource /*source*/) { co_return false; }
  // The memory that it keeps between writes.
  virtual uint64_t reserved_bytes() const { return 0; }
  // Gives that up, before a long wait. A later write may take it again.
  virtual Task<Result<void>> pause() { co_return Result<void>(); }
  // Before the first write: in place of the bucket's default. A part needs it only for a customer's key. Errors:
  // Reason::no_encryption_key; Reason::wrong_customer_key, if that isn't the upload's.
  virtual Task<Result<void>> encrypt(EncryptionChoice choice) = 0;
  // Whether a commit of this many bytes would exceed a quota now. write() asks this too, now and then.
  virtual Task<Result<void>> check_quota(uint64_t size) = 0;
  struct Commit {
    std::string etag{};
    Attributes attributes{};
    std::optional<Checksum> checksum{};
    WriteConditions conditions{};
    EventKind event = EventKind::put;
    PendingVersion* version = nullptr;  // outlives the commit
  };
  // Durable and visible when it returns ok. Call once. Errors also: see is_quota_error().
  virtual Task<Result<ObjectInfo>> commit(Commit commit) = 0;
  // Gives the space back now instead of later.
  virtual Task<void> abort() = 0;
};

// Gives an object's bytes. The object it was opened on stays readable through overwrites and deletes, whole.
class Reader {
 public:
  virtual ~Reader() = default;
  virtual const ObjectInfo& info() const = 0;
  // Before next(), for an object that is encrypted with a customer's key. Errors: Reason::wrong_customer_key.
  virtual Result<void> unlock(std::string_view /*customer_key*/) { return {}; }
  // The next bytes of the range it was opened on, at most one chunk; empty at the end.
  virtual Task<Result<mem::BufChain>> next() = 0;
  // Frees all buffers, before a long wait. next() then repeats the last `unused_bytes` of the piece that it gave last.
  virtual void pause(size_t unused_bytes) = 0;
};

struct ByteRange {
  uint64_t offset = 0;
  uint64_t length = 0;
};

// Decides on the range when the object's size and attributes are known, e.g. by Range and If-* headers. An error is
// returned by open() as it is.
class RangeChooser {
 public:
  virtual ~RangeChooser() = default;
  virtual Result<ByteRange> choose(const ObjectInfo& info) = 0;
};

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;

  // The names of the pools that a bucket can be in, the one for new buckets first.
  virtual std::vector<std::string> pools() const = 0;
  // Those that a pool has, besides STANDARD.
  virtual std::vector<std::string> storage_classes() const = 0;
  // Buckets. create: already_exists, or see is_unknown_pool(); remove: not_found, or condition_failed
  // when it isn't empty (uploads in progress don't count and are aborted).
  virtual Task<Result<BucketInfo>> add_bucket(BucketInfo info, BucketConfig config, CallContext context) = 0;
  // The administrator's, with the default configuration.
  Task<Result<BucketInfo>> create_bucket(std::string name, std::string owner, CallContext context) {
    return add_bucket({.name = std::move(name), .owner = std::move(owner)}, {}, context);
  }
  // Cached, and yet with every change that was acknowledged before the call (kCacheLease).
  virtual Task<Result<BucketPtr>> find_bucket(std::string name, CallContext context) = 0;
  // Atomically; `edit` may be called more than once, and may change the user. Errors: its own; invalid_argument, as
  // make_bucket(); condition_failed, for a change that breaks an invariant of BucketConfig.
  using BucketEdit = std::function<Result<void>(BucketInfo&, BucketConfig&)>;
  virtual Task<Result<BucketPtr>> update_bucket(std::string name, BucketEdit edit, CallContext context) = 0;
  // New data goes to `pool` from now on, and what the bucket has follows in the background. Versions in a storage class
  // go to that class's pool. Errors: see is_unknown_pool().
  virtual Task<Result<BucketPtr>> convert_bucket(std::string name, std::string pool, CallContext context) = 0;
  // Of the last call of convert_bucket, if there was one.
  virtual Task<Result<std::optional<ConversionProgress>>> conversion_of(std::string name, CallContext context) = 0;
  // Exact. The first call for a bucket of the first release reads its whole index.
  virtual Task<Result<Usage>> usage(std::string name, CallContext context) = 0;
  // Into how many key ranges the bucket's index is split.
  virtual Task<Result<uint64_t>> index_ranges(std::string name, CallContext context) = 0;
  // Whether the commit of an object of this size would exceed a quota now. Errors: as Writer::commit.
  virtual Task<Result<void>> check_quota(std::string bucket, std::string key, uint64_t size, CallContext context) = 0;
  virtual Task<Result<BucketInfo>> head_bucket(std::string name, CallContext context) = 0;
  virtual Task<Result<void>> remove_bucket(std::string name, CallContext context) = 0;
  // The same, but if a part of its index is unavailable, only the name is removed, whatever the bucket holds. Should
  // the index return with objects, the bucket does too.
  virtual Task<Result<void>> remove_lost_bucket(std::string name, CallContext context) = 0;
  virtual Task<Result<std::vector<BucketInfo>>> list_buckets(CallContext context) = 0;

  // Objects. Errors: not_found, with Reason::no_bucket, no_key or no_version, or as found_delete_marker().
  virtual Task<Result<std::unique_ptr<Writer>>> put(std::string bucket, std::string key, CallContext context) = 0;
  // An id above those of the key's versions. Nothing is stored, so a commit with it fails after another write.
  virtual Task<Result<VersionId>> reserve_version(std::string bucket, std::string key, CallContext context) = 0;
  virtual Task<Result<ObjectInfo>> head(std::string bucket, ObjectName name, CallContext context) = 0;
  // Checks the data of these (bucket, key) pairs as complete_upload() checks parts. Errors also: condition_failed, with
  // a sentence that names a lost one.
  using Paths = std::vector<std::pair<std::string, std::string>>;
  virtual Task<Result<void>> check_segments(Paths segments, CallContext context) = 0;
  // `chooser` outlives the call; none: the whole object.
  virtual Task<Result<std::unique_ptr<Reader>>> open(std::string bucket, ObjectName name, RangeChooser* chooser,
                                                     CallContext context) = 0;
  // Deleting what isn't there is ok (conditions apart). With versioning and no version named, a delete marker is made.
  // Errors also: Reason::object_locked.
  virtual Task<Result<Removed>> remove(std::string bucket, ObjectName name, WriteConditions conditions,
                                       CallContext context) = 0;
  virtual Task<Result<ListResult>> list(std::string bucket, ListQuery query, CallContext context) = 0;
  // By key, and each key's newest first; with delete markers.
  virtual Task<Result<ListResult>> list_versions(std::string bucket, ListQuery query, CallContext context) = 0;
  // Errors also: Reason::object_locked, for an edit that weakens a retention in force.
  virtual Task<Result<ObjectInfo>> update_object(std::string bucket, ObjectName name, ObjectEdit edit,
                                                 CallContext context) = 0;

  // Multipart uploads. Reason::no_upload when the id is unknown for this key.
  struct UploadOptions {
    Attributes attributes{};
    std::string checksum_algorithm{};  // empty: none asked for
    std::string checksum_type{};       // "COMPOSITE", "FULL_OBJECT" or empty
    EncryptionChoice encrypt{};        // for create_upload; none: the bucket's default
    Encryption encryption{};           // from head_upload
    int64_t initiated_unix_ns = 0;     // the same
    // Of the request that created it, for the conditions of policies. None: an earlier release created it.
    std::optional<std::map<std::string, std::string>> policy_headers{};
  };
  virtual Task<Result<std::string>> create_upload(std::string bucket, std::string key, UploadOptions options,
                                                  CallContext context) = 0;
  virtual Task<Result<UploadOptions>> head_upload(std::string bucket, std::string key, std::string upload_id,
                                                  CallContext context) = 0;
  virtual Task<Result<std::unique_ptr<Writer>>> put_part(std::string bucket, std::string key, std::string upload_id,
                                                         uint32_t number, CallContext context) = 0;
  // Ascending by number, those greater than `after`, at most `limit`; `more` tells whether others follow.
  struct PartList {
    std::vector<PartInfo> parts{};
    bool more = false;
  };
  virtual Task<Result<PartList>> list_parts(std::string bucket, std::string key, std::string upload_id, uint32_t after,
                                            size_t limit, CallContext context) = 0;
  struct Completion {
    std::vector<PartInfo> parts{};  // number and etag as the client named them (checksum where it sent one)
    std::string etag{};
    std::optional<Checksum> checksum{};
    WriteConditions conditions{};
    PendingVersion* version = nullptr;  // outlives the call
  };
  // The parts named become the object, atomically; the others are discarded. A repeat of a completed upload with the
  // same parts returns the same result as long as the object stands. invalid_argument with message "part N" when a part
  // is missing or its ETag differs.
  virtual Task<Result<ObjectInfo>> complete_upload(std::string bucket, std::string key, std::string upload_id,
                                                   Completion completion, CallContext context) = 0;
  virtual Task<Result<void>> abort_upload(std::string bucket, std::string key, std::string upload_id,
                                          CallContext context) = 0;
  struct UploadQuery {
    std::string prefix{};
    std::string delimiter{};
    std::string key_marker{};
    std::string upload_id_marker{};
    size_t max_uploads = 1000;
    RangeKeys within{};
  };
  struct UploadList {
    std::vector<UploadInfo> uploads{};  // by key, then by time
    std::vector<std::string> common_prefixes{};
    bool truncated = false;
    std::string next_key_marker{};
    std::string next_upload_id_marker{};
  };
  virtual Task<Result<UploadList>> list_uploads(std::string bucket, UploadQuery query, CallContext context) = 0;

  // Access keys, kept in the system group. get_access_key is cached as find_bucket is.
  struct AccessKey {
    std::string access_key{};
    std::string secret_key{};
    int64_t created_unix_ns = 0;
    std::string note{};
    std::string user{access::kAdministrator};
    Id128 user_id{};          // so that a later user of the same name doesn't inherit the key
    bool restricted = false;  // see access::Principal
    std::string policy{};     // limits the key to a part of its user's rights
    std::shared_ptr<const access::Policy> parsed_policy{};  // derived when the key is read
    int64_t expires_unix_ns = 0;                            // 0: never

    bool has_expired(int64_t now_unix_ns) const { return expires_unix_ns != 0 && expires_unix_ns <= now_unix_ns; }
  };
  // For each request that has proven the key's secret: notes the time. Errors: Reason::access_key_expired.
  virtual Result<void> use_access_key(const AccessKey& /*key*/) { return {}; }
  virtual Task<Result<void>> put_access_key(AccessKey key, CallContext context) = 0;  // already_exists
  virtual Task<Result<AccessKey>> get_access_key(std::string access_key, CallContext context) = 0;
  virtual Task<Result<void>> remove_access_key(std::string access_key, CallContext context) = 0;
  virtual Task<Result<std::vector<AccessKey>>> list_access_keys(CallContext context) = 0;

  // Users, named encryption keys and webhooks.
  virtual Directory& directory() = 0;
  // See replication.h. Null: this store has no access to remotes.
  virtual Replication* replication() { return nullptr; }
};

}  // namespace cairn::object
