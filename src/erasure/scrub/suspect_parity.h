// SuspectParity: one reactor's copy of all recorded parity mismatches, and the reads that respect them. It reloads the
// copy in the background, so no read makes a call for it. docs/design/erasure.md has the reasons.
//
//   recorded parity fragments   what is read
//   none                        any k fragments
//   some                        any k others: a parity fragment has confirmed the data
//   all                         all fragments, of which more than k must agree
//   unknown                     the same, but k suffice if no more respond
#pragma once

#include <set>

#include "erasure/decoding.h"
#include "reactor/sync.h"

namespace cairn::erasure {

class SuspectParity {
 public:
  // It grows with the cluster, because one reactor serves the reloads of all others.
  static Duration reload_interval(const control::ClusterMap& map);

  explicit SuspectParity(FragmentClient& client) : client_(client), tried_(client.loop()), scope_(client.loop()) {}

  // Call this once the map has a coded pool. Further calls do nothing.
  void start();
  Task<void> close();
  // Waits until the first load has ended, even in failure: the faults that make a stripe degraded may have cost the
  // system group its quorum. Errors: the token's reason.
  Task<Result<void>> wait_for_first_load(CancelToken cancel);
  bool has_loaded() const { return has_loaded_; }

  const std::set<engine::ChunkId>& fragments() const { return fragments_; }
  // These take the id of a stripe, or of any of its fragments.
  Positions in_stripe(const engine::ChunkId& stripe) const;
  // All its parity fragments are recorded, so nothing has confirmed its data.
  bool is_disputed(const engine::ChunkId& stripe) const;
  // Even its data fragments may be wrong. Gathering it takes memory for k+m+1 ranges.
  bool needs_cross_check(const engine::ChunkId& stripe) const;
  // It is recorded, or the list may lack it.
  bool may_mismatch(const engine::ChunkId& stripe) const { return in_stripe(stripe) != 0 || needs_cross_check(stripe); }

  // As gather(). It also fails with corrupt if too few fragments can be trusted, or with unavailable if a holder that
  // does not respond may change that.
  Task<Result<Gathered>> gather_trusted(engine::ChunkId stripe, engine::Extent range, Positions excluded,
                                        Positions preferred, Use use, CallContext context);

 private:
  Task<Result<void>> reload();
  Task<void> run();
  bool is_full() const;

  FragmentClient& client_;
  std::set<engine::ChunkId> fragments_;
  bool has_loaded_ = false;
  Event tried_;
  Scope scope_;
};

}  // namespace cairn::erasure
