// Quotas: whether a bucket, and its owner, may grow. Commits that are in flight together don't see each other, so
// together they may exceed a quota.
//
// The parts of incomplete uploads count against the limit on bytes. The uploads themselves may be as many as the limit
// on objects, beside the objects, because each may replace one.
#pragma once

#include <map>
#include <string>

#include "object/accounts/usage.h"
#include "object/directory.h"

namespace cairn::object {

struct Growth {
  Usage change{};
  // Of a part: the bytes of versions that it need not fit beside, because completing its upload frees them.
  int64_t credit_bytes = 0;
};

class Quotas {
 public:
  Quotas(Core& core, Buckets& buckets, UsageCounters& usage, Directory& directory)
      : core_(core), buckets_(buckets), usage_(usage), directory_(directory) {}

  // False where admit() has nothing to look up.
  static bool may_apply(const Bucket& bucket);
  // The limits of the bucket's owner.
  Task<Result<Quota>> of_owner(const Bucket& bucket, CallContext context);
  // Whether the bucket or its owner has a limit.
  Task<Result<bool>> applies(const Bucket& bucket, CallContext context);
  // `commits`: the growth is about to be committed. Errors: Reason::quota_exceeded.
  Task<Result<void>> admit(Buckets::Ref bucket, Growth growth, bool commits, CallContext context);

 private:
  // Of the owner of `written`. Another pool that is unavailable is left out, or it would stop the writes to this one.
  Task<Result<Usage>> usage_of_user(BucketInfo written, CallContext context);
  Task<Result<Usage>> usage_of_bucket(std::string name, CallContext context);
  Task<Result<void>> admit_to_bucket(Buckets::Ref bucket, Growth growth, bool commits, CallContext context);

  // Adding up a user's buckets, or the ranges of a split index, is too slow for each write. So the sum is kept for a
  // moment, with what this reactor adds.
  struct KeptUsage {
    Usage usage;
    Time until;
  };

  Core& core_;
  Buckets& buckets_;
  UsageCounters& usage_;
  Directory& directory_;
  std::map<std::string, KeptUsage> users_;
  std::map<Id128, KeptUsage> split_buckets_;
  std::map<std::string, Time> left_out_until_;  // by pool
};

}  // namespace cairn::object
