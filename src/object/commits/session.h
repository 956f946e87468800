// Session: a writer's licence to create data. docs/design/objects.md has the reasons.
//
// Chunks are written before the record that refers to them, so a crash leaves chunks that nobody refers to. To find
// them without guessing, each life of each writer has a session: its number is the first part of every data id it gives
// out. When the session is known to be dead, it is fenced (fences.h), and then what nobody refers to can be deleted,
// whatever the dead writer may still try.
//
//   system group   S/ session -> owner, life      written first, deleted last; a life of zero marks it as dead
//                  N/ session -> settled ids      renewed while the session writes, and deleted with its record
//
// Opening a session needs only the system group. The session avoids groups that take no writes, because their device
// is missing or they have no leader: it gives out names whose data goes elsewhere as far as possible, until a probe
// finds them back. It probes a bounded number of groups for each request: a sample when it opens, and while it avoids
// any group, those that new data is about to use for the first time.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <vector>

#include "control/placement.h"
#include "object/commits/commit.h"
#include "object/commits/fences.h"
#include "object/commits/retry_budget.h"
#include "object/commits/settled_data.h"
#include "object/core.h"
#include "object/records/data_id.h"
#include "reactor/sync.h"

namespace cairn::object {

class Session {
 public:
  static constexpr Duration kSettleInterval = seconds(300);

  explicit Session(Core& core) : core_(core), opening_(core.loop, 1) {}

  // A name for new data; opens the session when it is the first one. Errors: the client's.
  Task<Result<DataId>> new_data(control::PoolId pool, CallContext context);
  // For every commit that refers to `data` for the first time; see Fences::commit. Once one finds its session fenced,
  // the next data gets another session.
  Task<CommitOutcome> commit(Commit commit, DataId data, engine::GroupId group, RetryBudget& budget);
  // Before an index in another pool refers to data in this replicated one: see SweepGaps.
  Task<Result<void>> share_pool(control::PoolId pool, CallContext context);
  // The group takes no writes.
  void avoid(engine::GroupId group) { avoided_.insert(group); }
  // Something was left behind that only a sweep will find.
  void leaked(DataId data);
  // For a SettledData::Hold, which whoever writes chunks takes as soon as it has their id.
  std::shared_ptr<SettledData> settled_data(DataId data) const {
    return fences_ && fences_->session() == data.session() ? settled_ : nullptr;
  }

  // Ends the session. When nothing was left behind, nothing of it remains; otherwise the owner's next life sweeps.
  Task<void> close();

 private:
  // Probes that somebody waits for.
  struct Probes {
    explicit Probes(Loop& loop) : ended(loop) {}
    size_t running = 0;
    Event ended;
  };
  Task<Result<void>> open(control::PoolId pool, CallContext context);
  Task<Result<std::shared_ptr<Fences>>> reserve_number(CallContext context);
  DataId next_id(control::PoolId pool);
  // Runs until the stored record covers all that can be settled.
  Task<void> record_settled();
  // Avoids the groups until they have responded, and waits briefly for that. Skips those that were probed before.
  Task<void> probe_new(std::vector<engine::GroupId> groups, CancelToken cancel);
  void probe_avoided();
  Task<void> probe(engine::GroupId group, std::shared_ptr<Probes> probes);

  Core& core_;
  Semaphore opening_;               // one at a time
  std::shared_ptr<Fences> fences_;  // null: no session is open. Shared with the commits in flight.
  uint64_t counter_ = 0;
  bool clean_ = true;
  std::shared_ptr<SettledData> settled_;  // of the session of fences_
  bool is_recording_ = false;
  std::set<engine::GroupId> avoided_;
  std::set<engine::GroupId> probing_;
  std::set<engine::GroupId> probed_;  // at least once
  std::set<control::PoolId> shared_pools_;
  engine::GroupId last_retried_{};  // avoided groups are probed again in turns
};

// Marks the session as dead and removes its fences in all groups. From then on none of its commits succeeds.
// Errors also: as require_index_groups().
Task<Result<void>> fence_session(const Base& base, uint32_t number, Id128 owner, client::CallContext context);
// Deletes its records in the system group.
Task<Result<void>> forget_session(const Base& base, uint32_t number, client::CallContext context);

}  // namespace cairn::object
