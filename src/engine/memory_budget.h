// MemoryBudget: the memory that the shards of one reactor share (docs/design/memory.md).
//
// Dirty pages come from one budget, so a busy shard can use what the others leave. The page caches get equal parts of
// what the dirty pages leave, and the chunk maps get parts by the size of their shards.
//
// Invariant: the limits of the members add up to no more than the budget, whichever shards open or close.
#pragma once

#include <cstdint>
#include <vector>

namespace cairn::engine {

class MemoryBudget {
 public:
  // See ShardOptions.
  struct Limits {
    uint64_t cache_bytes = 0;
    uint64_t dirty_bytes = 0;
    uint64_t map_bytes = 0;
  };

  class Member {
   public:
    struct DirtyUsage {
      uint64_t bytes = 0;
      uint64_t waiting_bytes = 0;  // the part that only a future checkpoint will write back
      bool can_checkpoint = false;
    };
    virtual DirtyUsage dirty_usage() const = 0;
    virtual uint64_t extent_bytes() const = 0;
    virtual void want_checkpoint() = 0;
    // Returns the bytes freed. The pages stay in the journal.
    virtual uint64_t shed_dirty(uint64_t bytes) = 0;
    // Returns false if the cache is empty.
    virtual bool evict_cached(uint64_t bytes) = 0;
    virtual void set_cache_limit(uint64_t bytes) = 0;
    virtual void set_map_limit(uint64_t bytes) = 0;

   protected:
    ~Member() = default;
  };

  explicit MemoryBudget(const Limits& limits);
  MemoryBudget(const MemoryBudget&) = delete;
  MemoryBudget& operator=(const MemoryBudget&) = delete;
  ~MemoryBudget();

  void add(Member& member);
  void remove(Member& member);
  void set_map_bytes(uint64_t bytes);

  // A member's dirty pages have grown or shrunk by `bytes`.
  void note_dirty_change(uint64_t bytes) {
    changed_bytes_ += bytes;
    if (changed_bytes_ > slack_bytes_) rebalance();
  }
  // Evicts from the caches in turn. Returns false if all are empty.
  bool evict_cached(uint64_t bytes);

  const Limits& limits() const { return limits_; }
  bool is_under_pressure() const { return dirty_bytes_ > limits_.dirty_bytes / 2; }

 private:
  // Enforces the limits of dirty pages and caches, and starts a checkpoint if one is due.
  void rebalance();
  void divide_maps();
  void shed_excess();

  Limits limits_;
  // Kept free for the changes between two calls of rebalance(), which spares most writes a visit to every shard.
  const uint64_t slack_bytes_;
  std::vector<Member*> members_;
  uint64_t dirty_bytes_ = 0;    // at the last rebalance()
  uint64_t changed_bytes_ = 0;  // since then
  uint64_t evictions_ = 0;
};

}  // namespace cairn::engine
