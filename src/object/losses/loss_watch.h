// LossWatch: names lost objects in health, without an operator having to search for them. One on each reactor.
//
//   a reactor sees a sign of loss ──▶ L/suspected ──┐
//   the cluster map records a loss ─────────────────┴─▶ the system group's leader searches ──▶ L/searched, alarm()
//
// A search reads all indexes, so there is none without a cause. Names are kept in memory only: a new leader searches
// again if L/searched says that objects are lost.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/alarms.h"
#include "object/cleanup/reaper.h"
#include "object/lost_objects.h"
#include "reactor/sync.h"

namespace cairn::object {

// A loss is recorded or suspected, and no search has shown since that all objects and parts are whole.
Task<Result<bool>> may_have_lost_objects(const Base& base, client::CallContext context);

class LossWatch {
 public:
  // Any number that changes when data of this reactor may have become unreadable, or readable again. 0 at first.
  using Signs = std::function<uint64_t()>;

  // `base` outlives it.
  LossWatch(const Base& base, Signs signs, Reaper::KeyVersion key_version);

  // Until the base's background is cancelled.
  Task<void> run();
  void request_search() { is_requested_ = true; }
  // Before alarm(): has a new leader read the marks at once, and waits briefly for that.
  Task<void> refresh();
  std::optional<Alarm> alarm() const;

 private:
  struct Marks {
    std::optional<std::string> searched{};
    std::optional<std::string> suspected{};
  };
  // Of the system group's leader.
  struct State {
    std::optional<Marks> marks{};  // none: not read yet
    std::optional<uint64_t> key_version{};
    LostReport found{};
    Time earliest_search{};
    Time routine_search{};
    Duration routine_pause{};
  };

  Task<void> announce();
  Task<Result<void>> lead();
  // Whether one of the named objects has been deleted or replaced.
  Task<Result<bool>> has_any_changed();
  Task<Result<void>> search(Marks marks);

  const Base& base_;
  const Signs signs_;
  const Reaper::KeyVersion key_version_;
  uint64_t last_signs_ = 0;
  uint64_t announced_signs_ = 0;
  bool is_requested_ = false;
  Time heeds_requests_from_{};
  State state_;
  Event wake_{base_.loop};
  Event marks_read_{base_.loop};
};

}  // namespace cairn::object
