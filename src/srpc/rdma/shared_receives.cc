#include "srpc/rdma/shared_receives.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::srpc::rdma {

SharedReceives::SharedReceives(const Device& device, RdmaMetrics& metrics, uint16_t number, uint32_t slots,
                               uint32_t slot_bytes)
    : metrics_(metrics),
      number_(number),
      slots_(slots),
      slot_bytes_(slot_bytes),
      slot_memory_(device.domain(Role::server), metrics, size_t{slots} * slot_bytes) {}

VerbResult<std::unique_ptr<SharedReceives>> SharedReceives::make(const Device& device, RdmaMetrics& metrics,
                                                                 uint16_t number, uint32_t slots, uint32_t slot_bytes) {
  ASSERT(slots <= kMost);
  std::unique_ptr<SharedReceives> self(new SharedReceives(device, metrics, number, slots, slot_bytes));
  // First what costs nothing when it fails.
  TRY(auto queue, device.verbs().make_srq(device.domain(Role::server), slots));
  TRY(self->memory_, self->slot_memory_.take());
  self->queue_ = std::move(queue);
  self->change_free(slots);
  metrics.shared_slots.add(slots);
  for (uint32_t slot = 0; slot < slots; ++slot) TRY(self->post(slot));
  return self;
}

SharedReceives::~SharedReceives() {
  if (queue_ == nullptr) return;
  ASSERT(members_.empty() && free_ == slots_);
  change_free(-int64_t{slots_});
  metrics_.shared_slots.add(-int64_t{slots_});
  queue_.reset();
  slot_memory_.give_back(memory_);
}

void SharedReceives::change_free(int64_t by) {
  free_ = static_cast<uint32_t>(free_ + by);
  ASSERT(free_ <= slots_);
}

void SharedReceives::join(uint32_t queue_pair, Member& member) {
  ASSERT(has_room() && !worn_out_);
  members_.emplace(queue_pair, &member);
  change_free(-int64_t{kMinSlots});
  metrics_.shared_slots_granted.add(kMinSlots);
}

void SharedReceives::leave(uint32_t queue_pair, uint16_t share) {
  members_.erase(queue_pair);
  change_free(share);
  metrics_.shared_slots_granted.add(-int64_t{share});
}

uint16_t SharedReceives::resize(uint16_t has, uint16_t promised, uint16_t wanted) {
  // Half of what is free with it: then no less is left for others than it has.
  const uint32_t fair = std::max<uint32_t>(kMinSlots, (free_ + has) / 2);
  const auto share = static_cast<uint16_t>(std::max<uint32_t>(promised, std::clamp<uint32_t>(wanted, kMinSlots, fair)));
  change_free(int64_t{has} - share);
  metrics_.shared_slots_granted.add(int64_t{share} - has);
  return share;
}

VerbResult<void> SharedReceives::post(uint32_t slot) {
  unposted_.push_back(slot);
  while (!unposted_.empty()) {
    const uint32_t next = unposted_.back();
    const uint64_t id = uint64_t{number_} << 16 | next;
    auto posted = queue_->post({.id = id, .local = this->slot(next), .local_key = memory_.key});
    if (!posted) return posted;
    unposted_.pop_back();
  }
  return {};
}

void SharedReceives::on_completion(const WorkCompletion& completion) {
  const auto slot = static_cast<uint16_t>(completion.id);
  if (completion.id >> 16 != number_ || slot >= slots_) return;
  const auto member = members_.find(completion.queue_pair);
  if (member != members_.end()) return member->second->on_shared_receive(slot, completion);
  // Of one that was destroyed before all was told. (Some devices forget such completions, soft-RoCE doesn't.)
  (void)post(slot);
}

}  // namespace cairn::srpc::rdma
