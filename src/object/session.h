// Session: a writer's licence to create data. docs/decisions has why.
//
// Chunks are written before the record that refers to them, so a crash leaves chunks that nobody refers to. To find
// them without guessing, each life of each writer has a session: its number is the first part of every data id it gives
// out. When the session is known to be dead, it is fenced (fences.h), and then what nobody refers to can be deleted,
// whatever the dead writer may still try.
//
//   system group   S/ session -> owner, life      written first, deleted last; a life of zero marks it as dead
//
// Opening a session needs only the system group. The session avoids groups that take no writes, because their device
// is missing or they have no leader: it gives out names whose data goes elsewhere as far as possible, until a probe
// finds them back.
#pragma once

#include <cstdint>
#include <memory>
#include <set>

#include "object/commit.h"
#include "object/core.h"
#include "object/data_id.h"
#include "object/fences.h"
#include "object/retry_budget.h"
#include "reactor/sync.h"

namespace cairn::object {

class Session {
 public:
  explicit Session(Core& core) : core_(core), opening_(core.loop, 1), probes_ended_(core.loop) {}

  // A name for new data; opens the session when it is the first one. Errors: the client's.
  Task<Result<DataId>> new_data(CallContext context);
  // For every commit that refers to `data` for the first time; see Fences::commit. Once one finds its session fenced,
  // the next data gets another session.
  Task<CommitOutcome> commit(Commit commit, DataId data, engine::GroupId group, RetryBudget& budget);
  // The group takes no writes.
  void avoid(engine::GroupId group) { avoided_.insert(group); }
  // Something was left behind that only a sweep will find.
  void leaked() { clean_ = false; }

  // Ends the session. When nothing was left behind, nothing of it remains; otherwise the owner's next life sweeps.
  Task<void> close();

 private:
  Task<Result<void>> open(CallContext context);
  Task<Result<std::shared_ptr<Fences>>> reserve_number(CallContext context);
  DataId next_id();
  void probe_avoided();
  Task<void> probe(engine::GroupId group);

  Core& core_;
  Semaphore opening_;               // one at a time
  std::shared_ptr<Fences> fences_;  // null: no session is open. Shared with the commits in flight.
  uint64_t counter_ = 0;
  bool clean_ = true;
  std::set<engine::GroupId> avoided_;
  std::set<engine::GroupId> probing_;
  Event probes_ended_;  // set when probing_ becomes empty
};

// Marks the session as dead and removes its fences in all groups. From then on none of its commits succeeds.
Task<Result<void>> fence_session(const Base& base, uint32_t number, Id128 owner, client::CallContext context);

}  // namespace cairn::object
