// LogWriter: brings what Raft wants persisted to the shard: the group's state (votes), entries, and entries that are
// taken back.
//
// A state goes to the journal at once, in front of entries that come after it, and waits for none: a vote must not
// stand behind a write that finds no room. Entries go in their order. What is given in one round shares a journal
// write.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "engine/shard.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::replica {

class LogWriter {
 public:
  class Listener {
   public:
    // Durable, in the order of append(), and not taken back.
    virtual void on_written(engine::Index index, engine::Term term) = 0;
    virtual void on_saved(uint64_t number) = 0;
    // The outcome is unknown, and nothing is written any more.
    virtual void on_write_failed(const Error& why) = 0;
    // A quorum has it, with or without this replica.
    virtual bool is_committed(engine::Index index) const = 0;

   protected:
    ~Listener() = default;
  };

  LogWriter(Loop& loop, engine::Shard& shard, engine::GroupId group, Listener& listener);

  // With the shard's index and term. Without a permit it is admitted here; it can't be refused, so that may take time.
  void append(engine::Entry&& entry, engine::Permit&& permit);
  // Entries from `from` on, which were appended before, will never be applied. Those that still wait are dropped.
  void cut(engine::Index from);
  // The group's state from now on. Returns its number, from 1.
  uint64_t save(std::string state);

  // Shard::rewrite_pending(), while no cut is made.
  Task<Result<void>> rewrite_pending();

  // Since when the first entry has been waiting for admission; never: it doesn't.
  Time waiting_since() const { return admission_ == nullptr ? Time::never() : admitting_since_; }

  // Until all of it is done.
  Task<void> settle();
  // Ends what waits for the shard's admission, and waits for what is under way.
  Task<void> close();

 private:
  struct Item {
    engine::Entry entry;
    engine::Permit permit;
    std::optional<engine::Index> cut;  // nothing else is in it
  };
  struct InFlight {
    LogWriter& writer;
    engine::Index index;
    engine::Term term;
  };
  void add(Item item);
  bool is_cut(engine::Index index) const;
  Task<void> run();
  Task<Result<void>> admit(Item* item);
  Task<Result<void>> admit_once(Item* item, CancelToken taken_back);
  bool must_leave_reserve(const engine::Entry& entry) const;
  void write(engine::Entry&& entry, engine::Permit&& permit);
  static void on_appended(Result<void>&& result, void* in_flight);
  Task<void> write_states();
  void count(int change);
  void fail(const Error& why);

  Loop& loop_;
  engine::Shard& shard_;
  const engine::GroupId group_;
  Listener& listener_;
  std::deque<Item> queue_;  // a cut stays in front until it is done
  // The entry that waits for admission, and how it is told that it needn't.
  engine::Index admitting_{};
  Time admitting_since_{};
  CancelSource* admission_ = nullptr;
  std::deque<std::string> states_;
  uint64_t state_number_ = 0;  // of the last one that was given
  bool running_ = false;
  bool failed_ = false;
  size_t under_way_ = 0;  // at the shard
  Event changed_;         // set and reset
  Scope scope_;
};

}  // namespace cairn::replica
