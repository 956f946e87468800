// FragmentRepair: gives the positions of one reactor the fragments that they lack, from the source of their rebuild or
// by decoding.
#pragma once

#include <deque>
#include <set>
#include <utility>
#include <vector>

#include "base/metrics.h"
#include "erasure/stripes.h"
#include "replica/group_host.h"

namespace cairn::erasure {

// By one log entry, so that it is whole or absent.
Task<Result<void>> store_fragment(replica::Group* group, engine::ChunkId fragment, mem::BufChain bytes,
                                  CancelToken cancel);

class FragmentRepair {
 public:
  // All outlive it.
  FragmentRepair(replica::GroupHost& host, Stripes& stripes, Registry& registry);

  // A rebuild yields to clients and to the map's rate. A writer waits for the others.
  enum class Pace : bool { at_once, as_rebuild };
  // ok also if it has the fragment, or has just deleted it. Errors: stale_epoch (this reactor does not own it),
  // no_space, those of gather().
  Task<Result<void>> repair(engine::ChunkId fragment, Pace pace, CancelToken cancel);
  // Computes a fragment that this reactor has from the others. False: they differ.
  Task<Result<bool>> verify(engine::ChunkId fragment, CancelToken cancel);
  // So that a repair which races with the delete of its stripe leaves nothing behind.
  void note_delete(const engine::ChunkId& fragment);
  bool was_deleted(const engine::ChunkId& fragment) const { return deleted_.contains(fragment); }

  uint64_t repaired_bytes() const { return repaired_bytes_.value(); }

 private:
  Result<replica::Group*> owner_here(const engine::ChunkId& fragment) const;
  Task<bool> may_still_exist(engine::ChunkId fragment, CancelToken cancel);
  Task<Result<mem::BufChain>> copy(engine::ChunkId fragment, CancelToken cancel);
  // Of one stripe, from one reading.
  Task<Result<std::vector<mem::BufChain>>> compute(std::vector<engine::ChunkId> fragments, CancelToken cancel);
  // The fragment, and the others of its stripe that rebuilds on this reactor would have to decode too.
  std::vector<engine::ChunkId> with_companions(const engine::ChunkId& fragment) const;
  Task<Result<void>> store(engine::ChunkId fragment, mem::BufChain bytes, CancelToken cancel);
  Task<Result<void>> pay(uint64_t read_bytes, uint64_t written_bytes, CancelToken cancel);
  uint64_t budget_for(const engine::ChunkId& fragment, size_t computed = 1) const;

  replica::GroupHost& host_;
  Stripes& stripes_;
  FragmentClient& client_;
  const uint64_t budget_bytes_;
  Semaphore budget_;
  std::set<engine::ChunkId> deleted_;
  std::deque<std::pair<Time, engine::ChunkId>> deleted_order_;
  Counter& repaired_bytes_;
};

}  // namespace cairn::erasure
