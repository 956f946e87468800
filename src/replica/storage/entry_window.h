// EntryWindow: the last entries of a group's log in memory, for members that lack them, and until they are applied
// here. Payload is held by reference: it is the memory that it arrived in.
//
// Invariant: holds the entries (base, base + size()], as raft::Outline does.
#pragma once

#include <cstdint>
#include <deque>
#include <utility>

#include "base/assert.h"
#include "engine/types.h"
#include "mem/buf_chain.h"
#include "raft/types.h"
#include "replica/storage/log_budget.h"
#include "replica/write_tag.h"

namespace cairn::replica {

struct KeptEntry {
  engine::Entry entry;     // without payload
  mem::BufChain pages;     // the payload in whole pages
  bool on_device = false;  // the payload must be read from the shard, as long as the entry isn't applied
  WriteId id = {};
  bool id_lost = false;   // the entry came from a journal, which doesn't store ids
  bool borrowed = false;  // the pages belong to another reactor's pool, which can't reclaim them from here
  uint64_t position = 0;  // LogBudget::Usage::position when it entered the window

  uint64_t heap_bytes() const { return entry.body.size() + sizeof(KeptEntry); }
  uint64_t memory() const { return pages.size() + heap_bytes(); }
};

class EntryWindow {
 public:
  // `shared` counts for all windows of the reactor, and outlives this one.
  explicit EntryWindow(LogBudget::Usage& shared) : shared_(shared) {}
  EntryWindow(const EntryWindow&) = delete;
  EntryWindow& operator=(const EntryWindow&) = delete;
  ~EntryWindow() { reset({}); }

  raft::Index base() const { return base_; }
  raft::Index last() const { return base_ + entries_.size(); }
  bool has(raft::Index index) const { return index > base_ && index <= last(); }
  KeptEntry& at(raft::Index index) {
    ASSERT(has(index));
    return entries_[index - base_ - 1];
  }
  const KeptEntry& at(raft::Index index) const {
    ASSERT(has(index));
    return entries_[index - base_ - 1];
  }
  uint64_t memory() const { return memory_; }
  uint64_t borrowed() const { return borrowed_; }
  // The last entry up to `applied` whose payload nobody has any more; `base()` if there is none.
  raft::Index last_without_payload(raft::Index applied) const {
    raft::Index at = on_device_ == 0 ? base_ : applied;
    while (at > base_ && !entries_[at - base_ - 1].on_device) at = at - 1;
    return at;
  }

  void push(KeptEntry&& entry) {
    memory_ += entry.memory();
    entry.position = shared_.position;
    shared_.position += entry.heap_bytes();
    shared_.entries += entry.heap_bytes();
    on_device_ += entry.on_device ? 1 : 0;
    if (entry.borrowed) {
      borrowed_ += entry.pages.size();
      shared_.borrowed += entry.pages.size();
    }
    entries_.push_back(std::move(entry));
  }
  // Its payload has been read from the device.
  void fill(raft::Index index, mem::BufChain pages) {
    KeptEntry& kept = at(index);
    if (!std::exchange(kept.on_device, false)) return;
    --on_device_;
    memory_ += pages.size();
    kept.pages = std::move(pages);
  }
  // The shard can give the payload again as long as the entry isn't applied.
  void leave_on_device(raft::Index index) {
    KeptEntry& kept = at(index);
    if (kept.pages.empty() || kept.on_device) return;
    memory_ -= kept.pages.size();
    give_back(kept);
    kept.pages.clear();
    kept.on_device = true;
    ++on_device_;
  }
  void cut(raft::Index from) {
    while (last() >= from) {
      memory_ -= entries_.back().memory();
      on_device_ -= entries_.back().on_device ? 1 : 0;
      shared_.entries -= entries_.back().heap_bytes();
      give_back(entries_.back());
      entries_.pop_back();
    }
  }
  void forget(raft::Index upto) {
    while (base_ < upto) {
      memory_ -= entries_.front().memory();
      on_device_ -= entries_.front().on_device ? 1 : 0;
      shared_.entries -= entries_.front().heap_bytes();
      give_back(entries_.front());
      entries_.pop_front();
      base_ = base_ + 1;
    }
  }
  void reset(raft::Index base) {
    for (const KeptEntry& kept : entries_) shared_.entries -= kept.heap_bytes();
    entries_.clear();
    shared_.borrowed -= std::exchange(borrowed_, 0);
    memory_ = on_device_ = 0;
    base_ = base;
  }

 private:
  void give_back(KeptEntry& kept) {
    if (!std::exchange(kept.borrowed, false)) return;
    borrowed_ -= kept.pages.size();
    shared_.borrowed -= kept.pages.size();
  }

  LogBudget::Usage& shared_;
  uint64_t borrowed_ = 0;
  raft::Index base_{};
  std::deque<KeptEntry> entries_;
  uint64_t memory_ = 0;
  size_t on_device_ = 0;
};

}  // namespace cairn::replica
