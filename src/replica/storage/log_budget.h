// LogBudget: the heap that all groups of a reactor may use for replicas that are behind. Payload is not part of it,
// because the pool reclaims that.
//
// The reactor's oldest entries go first, whatever their group. So those that wait for an absent replica make room for
// those of a replica that is only a little behind.
#pragma once

#include <cstdint>
#include <vector>

namespace cairn::replica {

class LogBudget {
 public:
  class User {
   public:
    // Forgets the applied entries that came before this Usage::position. Unless `is_urgent`, it may keep those that a
    // state copy is about to need.
    virtual void forget_entries_before(uint64_t position, bool is_urgent) = 0;
    virtual void halve_change_log() = 0;

   protected:
    ~User() = default;
  };
  // In bytes. The groups keep it up to date.
  struct Usage {
    uint64_t entries = 0;
    uint64_t changes = 0;
    uint64_t position = 0;  // the sum of all entries so far
    uint64_t borrowed = 0;  // payload in the pools of other reactors
  };

  explicit LogBudget(uint64_t pool_bytes);

  void add(User& user) { users_.push_back(&user); }
  void remove(User& user) { std::erase(users_, &user); }
  Usage& usage() { return usage_; }
  uint64_t limit_bytes() const { return entry_limit_ + change_limit_; }
  // Called after entries were applied.
  void enforce() {
    if (usage_.entries > entry_limit_ && usage_.position >= next_sweep_) forget_entries();
    if (usage_.changes > change_limit_) forget_changes();
  }

 private:
  void forget_entries();
  void forget_changes();

  const uint64_t entry_limit_;
  const uint64_t change_limit_;
  Usage usage_;
  uint64_t next_sweep_ = 0;  // a position
  std::vector<User*> users_;
};

}  // namespace cairn::replica
