#include "gateway/vhost/queue/virtqueue.h"

#include <fmt/core.h>

#include <bit>
#include <utility>

#include "base/crc32c.h"

namespace cairn::vhost {
namespace {

constexpr uint32_t kStampMask = 0xff000000;
constexpr uint32_t kStampMark = 0xca000000;

}  // namespace

Result<Virtqueue> Virtqueue::open(const Layout& layout, std::shared_ptr<const GuestMemory> memory,
                                  InflightQueue* inflight, bool event_index) {
  const size_t size = layout.size;
  if (!std::has_single_bit(size) || size > kMaxQueueSize) {
    return Error(Errc::protocol_error,
                 fmt::format("the queue size is {}, and must be a power of two up to {}", size, kMaxQueueSize));
  }
  const size_t frame = sizeof(RingHeader) + (event_index ? sizeof(uint16_t) : 0);
  TRY(const std::byte* table, memory->find_ring(layout.addresses.descriptors, size * sizeof(Descriptor), 16));
  TRY(const std::byte* available, memory->find_ring(layout.addresses.available, frame + size * sizeof(uint16_t), 2));
  const size_t used_bytes = sizeof(RingHeader) + size * sizeof(UsedEntry) + sizeof(uint16_t);
  TRY(std::byte* const used, memory->find_ring(layout.addresses.used, used_bytes, 4));
  Virtqueue queue;
  queue.memory_ = std::move(memory);
  queue.table_ = {reinterpret_cast<const Descriptor*>(table), size};
  queue.available_ = reinterpret_cast<const RingHeader*>(available);
  queue.used_ = reinterpret_cast<RingHeader*>(used);
  queue.inflight_ = inflight;
  queue.event_index_ = event_index;
  queue.next_available_ = layout.next_available;
  queue.next_used_ = queue.announced_used_ = load_shared(queue.used_->index);
  if (inflight != nullptr) {
    queue.recovered_ = inflight->recover(queue.next_used_, static_cast<uint16_t>(size));
    queue.next_available_ = static_cast<uint16_t>(queue.next_used_ + queue.recovered_.size());
  }
  return queue;
}

Result<DescriptorChain> Virtqueue::fetch(std::shared_ptr<const GuestMemory> memory) {
  if (static_cast<uint16_t>(load_shared(available_->index) - next_available_) > table_.size()) {
    return Error(Errc::protocol_error, "the available ring has more requests than entries");
  }
  const bool is_new = recovered_.empty();
  const uint16_t head =
      is_new ? load_shared(available_entries()[next_available_ & (table_.size() - 1)]) : recovered_.back();
  Result<DescriptorChain> chain = DescriptorChain::walk(table_, head, std::move(memory));
  if (!chain) return chain;
  if (in_flight_.test(head)) return Error(Errc::protocol_error, "a descriptor is offered while it is in flight");
  in_flight_.set(head);
  if (is_new) {
    ++next_available_;
    if (inflight_ != nullptr) inflight_->fetched(head);
  } else {
    recovered_.pop_back();
  }
  return chain;
}

void Virtqueue::complete(uint16_t head, uint32_t written_bytes) {
  ASSERT(in_flight_.test(head));
  in_flight_.reset(head);
  next_used_entry() = {head, written_bytes};
  if (inflight_ != nullptr) inflight_->completing(head);
  store_shared(used_->index, ++next_used_);
  if (inflight_ != nullptr) inflight_->completed(head, next_used_);
}

bool Virtqueue::take_interrupt() {
  const uint16_t before = std::exchange(announced_used_, next_used_);
  if (before == next_used_) return false;
  full_barrier();
  if (!event_index_) return (load_shared(available_->flags) & RingHeader::kNoNotifications) == 0;
  const uint16_t wanted = load_shared(available_entries()[table_.size()]);
  return static_cast<uint16_t>(wanted - before) < static_cast<uint16_t>(next_used_ - before);
}

void Virtqueue::enable_kicks() {
  if (event_index_) {
    store_shared(*reinterpret_cast<uint16_t*>(used_entries() + table_.size()), next_available_);
  } else {
    store_shared<uint16_t>(used_->flags, 0);
  }
  full_barrier();
}

// An event index asks for one kick only.
void Virtqueue::disable_kicks() {
  if (!event_index_) store_shared(used_->flags, RingHeader::kNoNotifications);
}

uint32_t Virtqueue::digest() const {
  if (!has_been_used()) return 0;
  const uint32_t stamps = load_shared(spare_word());
  return crc32c(std::as_bytes(std::span(used_entries(), size()))) + 2U * next_used_ + (stamps << 16);
}

// A driver decides on a kick by either the flags or the event index, and never reads the other. SeaBIOS keeps a
// constant of its own there, but never fills a ring.
uint16_t& Virtqueue::spare_word() const {
  return event_index_ ? used_->flags : *reinterpret_cast<uint16_t*>(used_entries() + size());
}

// The driver reads entries in order, and reuses a head only after it has read its entry. So if a head appears twice,
// the oldest entry has been read, or was never written.
bool Virtqueue::may_be_full() const {
  std::bitset<kMaxQueueSize> heads;
  for (const UsedEntry& entry : std::span(used_entries(), size())) heads.set(load_shared(entry.head) & (size() - 1));
  return heads.count() == size();
}

void Virtqueue::stamp(uint32_t random) {
  if (may_be_full()) {
    // Random, because each boot begins at zero, and even, to leave kNoNotifications clear.
    const uint32_t step = 2 * (1 + random % INT16_MAX);
    store_shared(spare_word(), static_cast<uint16_t>(load_shared(spare_word()) + step));
  } else {
    store_shared(next_used_entry().written_bytes, kStampMark | (random & ~kStampMask));
  }
}

bool Virtqueue::has_been_used() const {
  // The index wraps around.
  return next_used_ != 0 || (load_shared(next_used_entry().written_bytes) & kStampMask) == kStampMark ||
         (size() > 1 && may_be_full());
}

}  // namespace cairn::vhost
