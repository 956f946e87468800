// IndexSplitter: splits the index ranges that have grown too large, in the groups that this reactor leads.
//
// A split makes an empty range, the target, and moves keys to it from the end of the source, a few hundred in a step,
// until the target has half of the limit. Only the keys of the current step wait.
//
//   source's b/                          target
//   1 name the target                    2 create it, covering nothing
//   3 mark the step's keys as moving     4 copy their records
//   5 end before them, link the target
//   6 erase their records                7 begin at them
//   8 go on at 3, or forget the target
//
// Each change of a b/ record requires it to be unchanged, and what is to be done next follows from the source's record
// alone. So any node can resume a split at any time, and two that work at once do no harm. A split may end between
// two steps, and a target that has got no keys by then deletes itself.
//
// A group can be recovered from any one replica, so 5 needs the copies on all replicas of the target. Otherwise the
// step is cancelled: the source keeps its keys, the target is closed, the copies are erased, and the split ends.
//
// Ranges to look at are named by s/ records, so that idle buckets cost nothing. Some of the commits that add a version
// write one, and it stays while a split is in progress.
#pragma once

#include <deque>
#include <set>

#include "object/accounts/usage.h"
#include "object/index/ranges.h"

namespace cairn::object {

void sometimes_request_split(const Core& core, Commit& commit, Id128 range);

class IndexSplitter {
 public:
  IndexSplitter(Core& core, Buckets& buckets, UsageCounters& usage) : core_(core), buckets_(buckets), usage_(usage) {}

  // Looks at the group's requests, and starts or resumes splits in the core's background.
  Task<Result<void>> poll(engine::GroupId group);
  // For ranges that nobody writes to.
  Task<Result<void>> request_if_large(BucketRecord record);

 private:
  Task<Result<void>> look_at(Id128 id);
  Task<Result<void>> drop_request(Id128 id, const std::optional<StoredRange>& range);
  Task<Result<void>> drop_if_abandoned(StoredRange target);
  // How many versions a split is to move; 0: the range is small enough.
  Task<Result<int64_t>> excess(const BucketRecord& record);

  Task<void> run(Id128 id);
  // These return false when there is nothing more to do for now.
  Task<Result<bool>> advance(Id128 id);
  Task<Result<bool>> begin_split(StoredRange source);
  Task<Result<bool>> begin_step(StoredRange source);
  Task<Result<bool>> hand_over(StoredRange source);
  Task<Result<bool>> cancel_step(StoredRange source);
  Task<bool> has_all_copies(Id128 range);
  Task<Result<void>> close_target(const StoredRange& source);
  Task<Result<void>> prepare_target(const StoredRange& source);
  Task<Result<void>> extend_target(const StoredRange& source);
  Task<Result<void>> end_split(StoredRange source);

  CallContext context() const { return {.cancel = core_.background.token()}; }
  Time deadline() const { return core_.background_call().deadline; }

  Core& core_;
  Buckets& buckets_;
  UsageCounters& usage_;
  // For their turn. Otherwise ranges that can't be split would take it in each poll.
  std::deque<Id128> waiting_;
  std::set<Id128> running_;
  size_t failing_ = 0;  // of those, the ones that retry: they may wait for a group that never returns
};

}  // namespace cairn::object
