// Bucket: a bucket as it was at one moment, parsed for the requests that it serves. Immutable and shared.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "access/authorize.h"
#include "base/id.h"
#include "base/time.h"
#include "control/placement.h"
#include "object/bucket_config.h"

namespace cairn::object {

// A gateway may use a bucket's configuration, a user or a key for this long after it began to read them. Whoever
// changes one waits kSettleTime before it reports success, so that no later request anywhere sees the old state. The
// difference allows for clocks that run at different rates.
inline constexpr Duration kCacheLease = milliseconds(100);
inline constexpr Duration kSettleTime = milliseconds(112);

struct BucketInfo {
  std::string name{};
  std::string owner{};  // the access key that made it
  int64_t created_unix_ns = 0;
  std::string user{access::kAdministrator};  // who owns it
  // Of its data. Empty for a new bucket: the cluster's pool for new buckets.
  std::string pool{};
  // Of its index and its small objects, for life. Not stored: the bucket's id names a group of the pool.
  std::string index_pool{};
  // What is stored of `pool`. None: it is the index pool.
  std::optional<control::PoolId> data_pool{};
  // The pools that it was converted from. They hold data until the last conversion has finished.
  std::set<control::PoolId> earlier_pools{};
};

struct Bucket {
  Id128 id{};
  BucketInfo info{};
  BucketConfig config{};
  access::BucketRules rules{};
  Quota container_quota{};  // the owner's, set through Swift
};
using BucketPtr = std::shared_ptr<const Bucket>;

// Derives the rest. Errors: invalid_argument, for a policy, an ACL or a quota that can't be parsed.
Result<Bucket> make_bucket(Id128 id, BucketInfo info, BucketConfig config);

// Swift gives each account its own names. A container whose name another user's bucket has is stored under this one.
inline std::string qualified_name(std::string_view user, std::string_view container) {
  return std::string(user).append(":").append(container);
}
inline std::string_view container_name(std::string_view bucket) { return bucket.substr(bucket.find(':') + 1); }

// How far a bucket's versions have been moved to the pools that they belong in.
struct ConversionProgress {
  uint64_t visited = 0;  // versions
  uint64_t moved = 0;
  uint64_t moved_bytes = 0;
  uint64_t unreadable = 0;  // they stay where they are
  bool finished = false;
  std::string obstacle{};  // why it waits
};

// What a bucket or a user stores. Delete markers don't count.
struct Usage {
  int64_t objects = 0;  // current versions
  int64_t bytes = 0;
  int64_t versions = 0;  // all versions
  int64_t version_bytes = 0;
  int64_t uploads = 0;  // incomplete ones, as far as they are counted (UploadRecord::counted)
  int64_t upload_bytes = 0;

  bool operator==(const Usage&) const = default;
  Usage& operator+=(const Usage& other) {
    objects += other.objects;
    bytes += other.bytes;
    versions += other.versions;
    version_bytes += other.version_bytes;
    uploads += other.uploads;
    upload_bytes += other.upload_bytes;
    return *this;
  }
  Usage operator-() const { return {-objects, -bytes, -versions, -version_bytes, -uploads, -upload_bytes}; }
};

}  // namespace cairn::object
