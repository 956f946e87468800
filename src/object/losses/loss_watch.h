// LossWatch: names lost objects and files in health, without an operator having to search. One on each reactor.
//
//   a reactor sees a sign of loss ──▶ L/suspected ──┐
//   the cluster map records a loss ─────────────────┴─▶ the system group's leader searches ──▶ L/searched, alarm()
//
// A search reads all indexes, so there is none without a cause. Names are kept in memory only: a new leader searches
// again if L/searched says that something is lost.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/alarms.h"
#include "object/cleanup/reaper.h"
#include "object/lost_objects.h"
#include "reactor/sync.h"

namespace cairn::object {

// A loss is recorded or suspected, and no search has shown since that all objects and parts are whole.
Task<Result<bool>> may_have_lost_objects(const Base& base, client::CallContext context);
// Makes the leader search again.
Task<Result<void>> request_loss_search(const Base& base);

class LossWatch {
 public:
  // Any number that changes when data of this reactor may have become unreadable, or readable again. 0 at first.
  using Signs = std::function<uint64_t()>;
  // A record of something that is lost. The search is repeated when it changes.
  struct Record {
    engine::GroupId group{};
    std::string key{};
    uint32_t crc = 0;
  };
  struct Findings {
    std::vector<Alarm> alarms{};
    std::vector<Record> records{};
    bool has_unavailable = false;  // some data could not be checked
  };
  using FileSearch = std::function<Task<Result<Findings>>(CancelToken)>;

  // `base` outlives it.
  LossWatch(const Base& base, Signs signs, Reaper::KeyVersion key_version);

  // Before run().
  void set_file_search(FileSearch search) { file_search_ = std::move(search); }
  // Until the base's background is cancelled.
  Task<void> run();
  void request_search() { is_requested_ = true; }
  // Before alarm(): has a new leader read the marks at once, and waits briefly for that.
  Task<void> refresh();
  std::optional<Alarm> alarm() const;
  // For lost files, file systems and parts of bucket indexes.
  const std::vector<Alarm>& other_alarms() const { return state_.others.alarms; }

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
    Findings others{};
    Time earliest_search{};
    Time routine_search{};
    Duration routine_pause{};
  };

  Task<void> announce();
  Task<Result<void>> lead();
  // Whether anything that is named has been deleted or replaced.
  Task<Result<bool>> has_any_changed();
  Task<Result<void>> search(Marks marks);
  Task<Result<Findings>> search_others();

  const Base& base_;
  const Signs signs_;
  const Reaper::KeyVersion key_version_;
  FileSearch file_search_;
  uint64_t last_signs_ = 0;
  uint64_t announced_signs_ = 0;
  bool is_requested_ = false;
  Time heeds_requests_from_{};
  State state_;
  Event wake_{base_.loop};
  Event marks_read_{base_.loop};
};

}  // namespace cairn::object
