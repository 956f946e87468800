// BudgetShare: a shard's membership in its MemoryBudget, from construction to destruction.
#pragma once

#include <cstdint>

#include "engine/journal/journal.h"
#include "engine/memory_budget.h"
#include "engine/shard/shard_state.h"
#include "reactor/scope.h"

namespace cairn::engine {

class BudgetShare final : private MemoryBudget::Member {
 public:
  class Listener {
   public:
    virtual void want_write_back() = 0;
    // Whether a checkpoint or a write-back has been requested or is running.
    virtual bool has_checkpoint_pending() const = 0;

   protected:
    ~Listener() = default;
  };

  BudgetShare(ShardState& state, const Journal& journal, Listener& listener);
  BudgetShare(const BudgetShare&) = delete;
  BudgetShare& operator=(const BudgetShare&) = delete;
  ~BudgetShare() { state_.budget.remove(*this); }

  // Only between these two does it start checkpoints or unload maps.
  void start(Scope& scope) { scope_ = &scope; }
  void stop() { scope_ = nullptr; }

 private:
  DirtyUsage dirty_usage() const override;
  uint64_t extent_bytes() const override { return state_.extent.length; }
  void want_checkpoint() override { listener_.want_write_back(); }
  uint64_t shed_dirty(uint64_t bytes) override;
  bool evict_cached(uint64_t bytes) override { return state_.cache.evict(bytes); }
  void set_cache_limit(uint64_t bytes) override { state_.cache.set_limit(bytes); }
  void set_map_limit(uint64_t bytes) override;

  ShardState& state_;
  const Journal& journal_;
  Listener& listener_;
  Scope* scope_ = nullptr;
};

}  // namespace cairn::engine
