// IndexRouter: finds the range of a bucket's index that has a key.
//
// It tries the ranges that it has seen before, then the table of range starts in the bucket's group (i/), and from
// there follows the ranges' links. Cache and table may be outdated for any time: see the invariants in index_range.h.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "object/buckets/buckets.h"

namespace cairn::object {

class IndexRouter {
 public:
  using Ref = Buckets::Ref;

  IndexRouter(Core& core, Buckets& buckets) : core_(core), buckets_(buckets) {}

  // Possibly outdated. Errors: Reason::no_bucket; unavailable, if the key's move takes too long.
  Task<Result<Ref>> locate(std::string bucket, std::string key, CallContext context);
  // The same, given the bucket's first range.
  Task<Result<Ref>> route(Ref first, IndexPosition at, CallContext context) {
    return search(std::move(first), std::move(at), false, context);
  }
  // Reads the bucket and the key's range anew. True: it is another range than `ref` was, perhaps of another bucket.
  Task<Result<bool>> relocate(std::string key, Ref& ref, CallContext context);
  // After a commit was blocked by Guard::bucket: as relocate(), and then waits until Ref::takes_writes(key).
  Task<Result<void>> prepare_write(std::string key, Ref& ref, CallContext context);
  // Then the index may need a repair, which prepare_write() waits for.
  bool predates_loss(const Ref& ref) { return ref.state->loss != buckets_.repair().loss_of(ref.id); }
  // Reads the record of a range of the bucket that `known` belongs to.
  Task<Result<Ref>> load(Ref known, Id128 id, CallContext context);

 private:
  using StatePtr = std::shared_ptr<const Buckets::State>;
  using Starts = std::map<std::string, StatePtr, std::less<>>;

  Task<Result<Ref>> search(Ref first, IndexPosition at, bool fresh, CallContext context);
  // The last cached range that begins at or before the position; otherwise `first`.
  Ref cached(const Ref& first, const IndexPosition& at);
  void remember(const StatePtr& state);
  // The next range to try after `passed`, which ends before the position.
  Task<Result<Id128>> look_up(Ref passed, IndexPosition at, CallContext context);
  // For keys that are being moved.
  Task<Result<void>> wait(Time since, CallContext context);

  Core& core_;
  Buckets& buckets_;
  std::map<Id128, Starts> cache_;  // by bucket, without the first ranges
  size_t cached_ranges_ = 0;
  std::map<control::PoolId, uint64_t> losses_;  // after which the cache was cleared
};

}  // namespace cairn::object
