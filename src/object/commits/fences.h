// Fences: the keys of one write session in the groups where it commits. They ensure that a dead session commits
// nothing, and that a commit takes effect at most once even if its response is lost.
//
//   f/ session         the fence: a condition of every commit. Placed when the session first commits in the group.
//   f/ session slot    one for each commit in flight. The commit requires the slot's last value and writes a new one.
//   e/                 the group's fence epoch: changes whenever a fence is removed.
//
// A removed fence never comes back:
//
//   placing                                      removing a dead session
//   1 read the group's epoch                     A mark the session's record as dead
//   2 check that the session's record is live    B in each group: delete the fence and change the epoch
//   3 put the fence if the epoch is unchanged
//
// Step 3 can succeed after B only if step 1 came after B. Then step 2 came after A, and failed.
//
// After a lost response the writer tries to change the slot itself. If that succeeds, the commit can never apply.
// Otherwise the slot's value tells which of the two came first. The record can't tell: another node may have replaced
// or deleted it since.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "object/commits/commit.h"
#include "object/commits/retry_budget.h"
#include "object/core.h"

namespace cairn::object {

class Fences {
 public:
  // `record`: the session's record in the system group while it is live.
  Fences(Core& core, uint32_t session, std::string record)
      : core_(core), session_(session), record_(std::move(record)) {}

  uint32_t session() const { return session_; }
  const std::string& record() const { return record_; }
  // Runs `commit` under the session's fence. Blocked by Guard::session: the session is dead. By Guard::record also
  // when the request was lost and has been cancelled, so that the caller reads again and retries.
  Task<CommitOutcome> commit(Commit commit, engine::GroupId group, RetryBudget& budget);
  // When no commit is in flight.
  Task<Result<void>> remove_all(client::CallContext context);

 private:
  struct Slot {
    std::string key;
    std::optional<std::string> value;
  };
  struct GroupState {
    bool placed = false;
    uint32_t slot_count = 0;
    std::vector<Slot> idle_slots;  // A slot whose value is unknown is never used again.
  };
  // False: the session is dead.
  Task<Result<bool>> place(engine::GroupId group, RetryBudget& budget);
  Slot take_slot(GroupState& state) const;
  // Adds the conditions, and the slot's next value, which it returns.
  std::string add_slot_change(Commit& commit, const Slot& slot);
  // Whether the commit that was to write `value` into the slot has applied. None: that can't be found out.
  Task<std::optional<bool>> resolve(engine::GroupId group, Slot slot, std::string value, RetryBudget& budget);

  Core& core_;
  uint32_t session_;
  std::string record_;
  uint64_t slot_changes_ = 0;
  std::map<engine::GroupId, GroupState> groups_;  // Entries are never erased.
};

// Step B above, for one group; also deletes the session's slots.
Task<Result<void>> remove_fence(const Base& base, engine::GroupId group, uint32_t session, client::CallContext context);

}  // namespace cairn::object
