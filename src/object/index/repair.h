// IndexRepair: makes one chain of a bucket's ranges again, after groups have gone back to different moments of a split.
//
//   found                                             repair
//   a linked range is missing                         it is created, empty
//   a range begins behind its predecessor's end       it begins there; it has whatever was copied to it
//   a range overlaps one that begins later            the later one has the newer keys, and is linked
//   a split is in progress                            it ends, and records outside a range's bounds are erased
//   a range has a revision that the bucket has lost   it gets the bucket's
//   any range has gone back                           the splitter counts the usage of all ranges again
//
// Invariant: after a loss in its pool, nobody uses or splits a bucket's index until its l/ record has that loss. Any
// number of nodes may repair it at once.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "object/core.h"
#include "object/index/ranges.h"

namespace cairn::object {

class IndexRepair {
 public:
  explicit IndexRepair(Core& core) : core_(core) {}

  // The last loss in the pool of this bucket or range; 0: none.
  uint64_t loss_of(Id128 id);
  // Costs no call unless there was a loss. Errors: the client's, of any group of the pool.
  Task<Result<void>> ensure(Id128 bucket, CallContext context);

 private:
  using Ranges = std::map<Id128, StoredRange>;
  struct PoolState {
    uint64_t epoch = 0;  // of the map in which `loss` was looked up
    uint64_t loss = 0;
    std::set<Id128> repaired{};
    // Those behind the first, by bucket, as found after the loss.
    std::optional<std::multimap<Id128, Id128>> ranges{};
  };

  PoolState& state_of(Id128 id);
  Task<Result<uint64_t>> read_mark(Id128 bucket, CallContext context);
  // False: somebody else has changed a range meanwhile.
  Task<Result<bool>> repair(Id128 bucket, uint64_t loss, CallContext context);
  // Adds the range and those that it links. Missing ones get no `bytes`.
  Task<Result<void>> follow_links(Id128 first, Ranges& ranges, CallContext context);
  Task<Result<std::vector<Id128>>> search_pool(Id128 bucket, CallContext context);
  Task<Result<bool>> store(const StoredRange& range, CallContext context);
  Task<Result<void>> erase_outside(const StoredRange& range);
  Task<Result<void>> correct_starts(Id128 bucket, const Ranges& ranges, CallContext context);

  Core& core_;
  std::map<control::PoolId, PoolState> pools_;
};

}  // namespace cairn::object
