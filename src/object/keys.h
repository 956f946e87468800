// Where the object layer's records stand in the ordered maps.
//
//   system group
//     B/ name                               BucketRecord: the directory of buckets
//     G/                                    more than the number of any group with an index, in decimal (groups.h)
//     K/ access key                         access key
//     L/lost/ name                          the bucket's index was missing after a loss
//     L/searched, L/suspected               the last search for lost objects; another is due (losses/loss_watch.h)
//     L/sessions                            the loss after which session numbers were skipped (client/losses.h)
//     L/unnamed/ bucket                     BucketRecord: it was removed as lost, and may return
//     M/ name                               named encryption key; the managed key's name is empty
//     MS/transit                            KeyServer
//     N/                                    the last session number
//     N/ session                            the session's settled data (commits/settled_data.h)
//     P/ pool                               an index in another pool may refer to its chunks (sweep_gaps.h)
//     S/ session                            SessionRecord
//     U/ name                               User
//     W/ name                               Webhook
//   a bucket's group
//     b/ bucket                             BucketRecord: the bucket exists (every commit's condition)
//     c/ bucket                             ConfigRecord
//     i/ bucket key                         the id of the index range that begins at this key, or before it
//     l/ bucket                             the loss after which the index was repaired (index/repair.h)
//     s/ bucket                             the splitter is to look at this range
//     n/ bucket unique                      UsageRecord: a summand of the bucket's usage
//     z/ bucket or upload                   frozen: about to be removed or completed (commits wait)
//     o/ bucket key                         ObjectRecord: the current version, unless that is a delete marker
//     h/ bucket key                         HistoryRecord: the key has been changed under versioning
//     r/ bucket escaped-key 00 01 ~sequence ObjectRecord: all versions of such a key, the newest first
//     x/ time bucket key                    the bucket's name: the current version is to be deleted then
//     w/ webhook 00 time unique             EventRecord: not delivered yet
//     m/b bucket                            ConversionRecord: the bucket's data is being moved to another pool
//     m/o unique                            ConversionRecord: this version's data is to be moved
//     m/i bucket                            empty: the range has taken in replicas, which no rule sends on
//     m/p bucket                            ReplicationJob: the last pull, once it has finished
//     yl bucket, ys bucket                  ReplicationJob: a pull; a scan that marks existing versions
//     yp bucket escaped-key 00 01 sequence  ReplicationMark: the version is pending (replication/marks.h)
//     yf, yr, with the same components      ReplicationMark: it has failed; its replica is to be checked again
//     d/ bucket data                        the bytes of a small object, as they are
//     t/ bucket data                        PartTable
//     u/ bucket escaped-key 00 01 upload    UploadRecord
//     p/ bucket upload number               PartRecord
//   every group
//     a/ range data                         SharedDataRecord: copies share this data (copies/holds.h)
//     j/ hold                               the key of that record
//     e/                                    the fence epoch (fences.h)
//     f/ session                            the session lives (every commit's condition)
//     f/ session slot                       the last commit in this slot
//     q/ time unique                        GarbageRecord: the delete queue
//
// Each further range of a split index (index/index_range.h) has all of these but c/, i/, l/, m/b, m/p, yl and ys,
// with its own id in place of the bucket's, in the group of that id.
//
// A bucket's group may be the system group, in which the block layer has all keys that begin with "v" or "gw/".
//
// Identifiers have 16 bytes (bucket, upload, unique) or 12 (data, hold), numbers are big-endian: 4 bytes (session,
// slot, number) or 8 (time, sequence). Keys of objects are the last component or escaped, so that byte order is key
// order.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/id.h"
#include "kv/ordered_store.h"
#include "kv/prefix_store.h"
#include "object/records/data_id.h"

namespace cairn::object::keys {

inline constexpr std::string_view kBuckets = "B/";
inline constexpr std::string_view kGroupBound = "G/";
inline constexpr std::string_view kAccessKeys = "K/";
inline constexpr std::string_view kSessionCounter = "N/";
inline constexpr std::string_view kSessionLoss = "L/sessions";
inline constexpr std::string_view kLossSearched = "L/searched";
inline constexpr std::string_view kLossSuspected = "L/suspected";
inline constexpr std::string_view kLostBuckets = "L/lost/";
inline constexpr std::string_view kUnnamedBuckets = "L/unnamed/";
inline constexpr std::string_view kRepairMarks = "l/";
inline constexpr std::string_view kSessions = "S/";
inline constexpr std::string_view kBucketStates = "b/";
inline constexpr std::string_view kObjects = "o/";
inline constexpr std::string_view kSmallData = "d/";
inline constexpr std::string_view kTables = "t/";
inline constexpr std::string_view kParts = "p/";
inline constexpr std::string_view kSharedData = "a/";
inline constexpr std::string_view kHolds = "j/";
inline constexpr std::string_view kFenceEpoch = "e/";
inline constexpr std::string_view kGarbage = "q/";
inline constexpr std::string_view kEncryptionKeys = "M/";
inline constexpr std::string_view kKeyServers = "MS/";
inline constexpr std::string_view kKeyServerName = "transit";
inline constexpr std::string_view kUsers = "U/";
inline constexpr std::string_view kWebhooks = "W/";
inline constexpr std::string_view kVersions = "r/";
inline constexpr std::string_view kHistories = "h/";
inline constexpr std::string_view kUploads = "u/";
inline constexpr std::string_view kRangeStarts = "i/";
inline constexpr std::string_view kSplitRequests = "s/";
inline constexpr std::string_view kExpiries = "x/";
inline constexpr std::string_view kEvents = "w/";
inline constexpr std::string_view kBucketConversions = "m/b";
inline constexpr std::string_view kVersionConversions = "m/o";
inline constexpr std::string_view kFinishedPulls = "m/p";
inline constexpr std::string_view kHasReplicas = "m/i";
inline constexpr std::string_view kReplicaAudits = "m/a";
inline constexpr std::string_view kLostReplicas = "m/l";
// The prefix of the next five, so that one scan tells whether a group has work for replication.
inline constexpr std::string_view kReplicationWork = "y";
inline constexpr std::string_view kFailedMarks = "yf";
inline constexpr std::string_view kPulls = "yl";
inline constexpr std::string_view kPendingMarks = "yp";
inline constexpr std::string_view kRecheckMarks = "yr";
inline constexpr std::string_view kReplicationScans = "ys";

// The longest key of an object: with its escaped form and an upload's id it must fit client::Client::kMaxKeyBytes for
// all keys that hold no zero bytes.
inline constexpr size_t kMaxObjectKey = 1'800;

std::string bucket_entry(std::string_view name);
std::string access_key(std::string_view id);
std::string session(uint32_t number);
std::string settled(uint32_t session);
inline std::string shared_pool(control::PoolId pool) { return std::string("P/") + static_cast<char>(pool.value); }
std::optional<uint32_t> session_of(std::string_view key);

std::string bucket_state(Id128 bucket);
std::string frozen(Id128 id);
std::string fence(uint32_t session);
std::string commit_slot(uint32_t session, uint32_t slot);
// With an empty key: the prefix of all of the bucket's.
std::string object(Id128 bucket, std::string_view key);
std::string small_data(Id128 bucket, DataId data);
std::string table(Id128 bucket, DataId data);
std::string shared_data(Id128 range, DataId data);
std::string hold(DataId id);
std::optional<DataId> hold_of(std::string_view key);
// All uploads of the bucket whose key begins with `key_prefix`.
std::string upload_prefix(Id128 bucket, std::string_view key_prefix);
// All uploads of exactly this key.
std::string upload_key_prefix(Id128 bucket, std::string_view key);
std::string upload(Id128 bucket, std::string_view key, Id128 upload);
std::string part_prefix(Id128 bucket, Id128 upload);
std::string part(Id128 bucket, Id128 upload, uint32_t number);
std::string garbage(int64_t unix_ns, Id128 unique);
std::string config(Id128 bucket);
std::string usage_prefix(Id128 bucket);
std::string usage(Id128 bucket, Id128 unique);
std::string history(Id128 bucket, std::string_view key);
// All versions of the bucket whose key begins with `key_prefix`.
std::string version_prefix(Id128 bucket, std::string_view key_prefix);
// All versions of exactly this key.
std::string version_key_prefix(Id128 bucket, std::string_view key);
std::string version(Id128 bucket, std::string_view key, uint64_t sequence);
// With no bucket and no key: less than all entries of that second.
std::string expiry(int64_t unix_s, Id128 bucket, std::string_view key);
std::string event_prefix(std::string_view webhook);
std::string event(std::string_view webhook, int64_t unix_ns, Id128 unique);
std::string split_request(Id128 range);
std::string replication_mark(std::string_view tag, Id128 bucket, std::string_view key, uint64_t sequence);
uint64_t sequence_of_mark(std::string_view stored);

// For the spaces whose keys begin with a tag and a bucket's id.
std::string space_prefix(std::string_view tag, Id128 bucket);
Id128 bucket_of(std::string_view stored);
void set_bucket(std::string& stored, Id128 bucket);
// For those in which an object's key follows: separates the records of lesser keys from the others.
std::string bound(std::string_view tag, Id128 bucket, std::string_view key);
// The greatest key whose bound() is not above `stored`, which may be any bytes after its tag and bucket.
std::string key_at(std::string_view stored);
// For a listing's scan of the keys that begin with `stored_prefix`. Empty if the scan can't find that delimiter.
kv::Delimiter delimiter_behind(std::string_view stored_prefix, std::string delimiter);
// An equivalent limit of a scan that is short enough for the client.
std::string fit(std::string limit);
inline kv::ScanOptions starting_with(std::string_view prefix) {
  return {.begin = std::string(prefix), .end = kv::prefix_end(prefix)};
}

// What comes after the bucket in an object's key.
std::string_view key_of_object(std::string_view stored);
struct UploadKey {
  std::string key;
  Id128 upload;
};
// None: not the key of an upload.
std::optional<UploadKey> parse_upload(std::string_view stored);
// None: not the key of a version.
std::optional<std::string> key_of_version(std::string_view stored);
struct ExpiryKey {
  Id128 bucket;
  std::string key;
};
std::optional<ExpiryKey> parse_expiry(std::string_view stored);
std::string_view webhook_of_event(std::string_view stored);
std::optional<uint32_t> part_number(std::string_view stored);

}  // namespace cairn::object::keys
