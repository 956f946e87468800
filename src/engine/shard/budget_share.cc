#include "engine/shard/budget_share.h"

namespace cairn::engine {

BudgetShare::BudgetShare(ShardState& state, const Journal& journal, Listener& listener)
    : state_(state), journal_(journal), listener_(listener) {
  state_.budget.add(*this);
}

BudgetShare::DirtyUsage BudgetShare::dirty_usage() const {
  const uint64_t bytes = state_.dirty.memory_bytes();
  if (scope_ == nullptr || journal_.fenced() || state_.damage) return {.bytes = bytes};
  return {.bytes = bytes,
          .waiting_bytes = bytes - state_.dirty.flush_layer().memory_bytes(),
          .can_checkpoint = !listener_.has_checkpoint_pending()};
}

uint64_t BudgetShare::shed_dirty(uint64_t bytes) {
  const uint64_t freed_bytes = state_.dirty.shed(bytes);
  state_.reported_dirty_bytes = state_.dirty.memory_bytes();
  state_.metrics.dirty_bytes.set(static_cast<int64_t>(state_.reported_dirty_bytes));
  return freed_bytes;
}

void BudgetShare::set_map_limit(uint64_t bytes) {
  state_.slots.set_limit(ShardState::map_limit({.map_bytes = bytes}, state_.extent));
  if (scope_ != nullptr) scope_->spawn(&SlotCache::trim, &state_.slots);
}

}  // namespace cairn::engine
