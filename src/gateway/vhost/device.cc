#include "gateway/vhost/device.h"

#include <sys/eventfd.h>

#include <utility>

#include "base/log.h"

namespace cairn::vhost {
namespace {

// Bounds the memory that a guest can take with long chains, and the work of one round.
constexpr size_t kMaxRequestsPerQueue = 128;

void signal_event(const Fd& event) {
  if (event) ::eventfd_write(event.get(), 1);
}

}  // namespace

Device::Device(const Context& context)
    : reactor_(context.reactor),
      disk_(context.pool, context.volume, context.guests, fault_),
      allows_migration_(context.allows_migration) {
  reactor_.add_poller(*this);
}

Device::~Device() { reactor_.remove_poller(*this); }

uint64_t Device::offered_features() const {
  return disk_.features() | kFeatureIndirect | kFeatureEventIndex | kFeatureVersion1 | kFeatureProtocol |
         (allows_migration_ && disk_.can_migrate() ? kFeatureLogAll : 0);
}

Device::Queue& Device::queue_at(uint32_t index) {
  ASSERT(index < kMaxQueues);
  return queues_.try_emplace(index, reactor_).first->second;
}

void Device::set_inflight_log(InflightLog inflight) {
  ASSERT(!is_running());
  inflight_ = std::move(inflight);
}

void Device::set_dirty_log(DirtyLog log) {
  dirty_log_ = std::move(log);
  // The log precedes the feature, unless the front end has reconnected during a migration. QEMU has then
  // discarded the last daemon's marks unread.
  if (!std::exchange(has_had_dirty_log_, true) && is_logging()) memory_->mark_all_dirty(*dirty_log_);
}

void Device::mark_used_ring(const Queue& queue) {
  const VringAddresses& addresses = queue.layout.addresses;
  if (!dirty_log_ || (addresses.flags & VringAddresses::kLogUsedRing) == 0) return;
  dirty_log_->mark(addresses.log, queue.ring->used_ring_bytes());
}

Task<void> Device::set_enabled(uint32_t index, bool enabled) {
  Queue& queue = queue_at(index);
  if (!enabled) co_await fetch_remaining(&queue);
  queue.enabled = enabled;
}

void Device::set_call_fd(uint32_t index, Fd call) {
  Queue& queue = queue_at(index);
  queue.call = std::move(call);
  // The front end may no longer listen where the last interrupt went.
  if (queue.ring) signal_event(queue.call);
}

Result<Virtqueue> Device::open_ring(uint32_t index) {
  TRY(InflightQueue* const inflight, inflight_ ? inflight_->queue(index, disk_.id()) : Result<InflightQueue*>(nullptr));
  return Virtqueue::open(layout(index), memory_, inflight, (features_ & kFeatureEventIndex) != 0);
}

void Device::start(uint32_t index, Fd kick) {
  ASSERT(!cancel_.cancelled());
  Queue& queue = queue_at(index);
  queue.kick_watch.reset();
  queue.kick = std::move(kick);
  queue.kick_watch.emplace(reactor_, queue.kick.get());
  if (queue.ring) return;
  Result<Virtqueue> ring = open_ring(index);
  if (!ring) return fail(queue, ring.error());
  queue.ring = *std::move(ring);
  if (running_.empty()) {
    for (auto& [number, other] : queues_) other.digest = 0;
  }
  queue.digest = queue.ring->digest();
  running_.push_back(&queue);
  // The last daemon may have died between a completion and its interrupt.
  signal_event(queue.call);
}

Task<uint16_t> Device::stop(uint32_t index) {
  Queue& queue = queue_at(index);
  co_await fetch_remaining(&queue);
  queue.kick_watch.reset();
  co_await drain(&queue);
  if (std::erase(running_, &queue) > 0) {
    if (queue.ring->take_interrupt()) signal_event(queue.call);
    queue.ring->enable_kicks();
    const bool can_offer = disk_.can_offer() && !broken_;
    // Any other ring keeps its digest, which may match an earlier offer.
    const bool has_wrapped = disk_.guests() != nullptr && !queue.ring->has_been_used();
    if (can_offer || has_wrapped) queue.ring->stamp(static_cast<uint32_t>(reactor_.rng().next()));
    queue.digest = queue.ring->digest();
    mark_used_ring(queue);
    must_offer_ = can_offer && running_.empty();
    // QEMU frees it now, and sends the next one only after it has started the queues.
    if (running_.empty()) dirty_log_.reset();
    queue.layout.next_available = queue.ring->next_available();
    // The watch is edge-triggered and has never read it. The front end would take the sum for a new kick.
    eventfd_t kicks = 0;
    ::eventfd_read(queue.kick.get(), &kicks);
  }
  queue.ring.reset();
  if (running_.empty()) broken_ = false;
  co_return queue.layout.next_available;
}

// QEMU also starts the queues of a paused guest, when it reconnects. If a stop leaves no request behind, then a request
// proves that this copy of a migrated guest is the one that runs.
Task<void> Device::fetch_remaining(Queue* queue) {
  for (size_t i = 0; queue->ring && i < queue->ring->size() && !cancel_.cancelled() && has_work(*queue); ++i) {
    if (queue->requests.running() >= kMaxRequestsPerQueue) {
      // Without poll(), or a guest that keeps adding requests would never let this end.
      queue->is_draining = true;
      co_await drain(queue);
      queue->is_draining = false;
    }
    if (!cancel_.cancelled() && may_fetch(*queue)) fetch(*queue);
  }
}

Task<void> Device::drain(Queue* queue) {
  if (queue->requests.running() == 0) co_return;
  disk_.begin_drain();
  co_await queue->requests.join();
  disk_.end_drain();
}

bool Device::stamp_if_unused(uint32_t index) {
  Queue& queue = queue_at(index);
  if (!queue.ring || queue.ring->has_been_used()) return false;
  queue.ring->stamp(static_cast<uint32_t>(reactor_.rng().next()));
  mark_used_ring(queue);
  return true;
}

bool Device::is_restored(uint32_t index) {
  if (!inflight_ || queue_at(index).ring) return false;
  const Result<InflightQueue*> log = inflight_->queue(index, disk_.id());
  const Result<Virtqueue> ring = Virtqueue::open(layout(index), memory_, nullptr, false);
  return log && ring && ring->has_been_used() && !(*log)->matches(ring->next_used());
}

block::GuestTicket Device::migration_ticket() const {
  uint32_t digest = 0;
  for (const auto& [index, queue] : queues_) digest += queue.digest * (2 * index + 1);
  return block::GuestTicket::migrated(digest);
}

void Device::claim_volume(uint32_t index) {
  Queue& queue = queue_at(index);
  if (!queue.ring || !disk_.is_in_handover()) return;
  if (queue.requests.running() == 0) queue.requests.spawn(&Device::await_claim, this);
}

Task<void> Device::await_claim() {
  const Result<void> claimed = co_await disk_.claim(cancel_);
  if (claimed || cancel_.cancelled()) co_return;
  if (const auto more = failures_.open(reactor_.now())) {
    LOG(error, "the guest's requests will fail: {}{}", claimed.error().message(), *more);
  }
}

void Device::offer_volume() {
  if (std::exchange(must_offer_, false) && disk_.can_offer()) disk_.guests()->offer(disk_.ticket(), migration_ticket());
}

void Device::cancel() {
  running_.clear();
  cancel_.cancel();
}

Task<void> Device::close() {
  cancel();
  for (auto& [index, queue] : queues_) co_await queue.requests.join();
}

bool Device::has_work(const Queue& queue) const {
  const bool is_enabled = queue.enabled || (features_ & kFeatureProtocol) == 0;
  const bool awaits_log = !dirty_log_ && (queue.layout.addresses.flags & VringAddresses::kLogUsedRing) != 0;
  return is_enabled && queue.kick_watch && !broken_ && !awaits_log && queue.ring->has_requests() && !fault_.is_set();
}

bool Device::may_fetch(const Queue& queue) const {
  return !queue.is_draining && queue.requests.running() < kMaxRequestsPerQueue && has_work(queue);
}

void Device::fetch(Queue& queue) {
  Result<DescriptorChain> chain = queue.ring->fetch(memory_);
  if (!chain) return fail(queue, chain.error());
  queue.requests.spawn(&Device::serve, this, &queue, *std::move(chain));
}

size_t Device::poll() {
  size_t fetched = 0;
  for (Queue* queue : running_) {
    if (queue->ring->take_interrupt()) signal_event(queue->call);
    for (size_t i = 0; i < kMaxRequestsPerQueue && may_fetch(*queue); ++i, ++fetched) fetch(*queue);
  }
  return fetched;
}

bool Device::arm() {
  for (Queue* queue : running_) {
    if (queue->ring->take_interrupt()) signal_event(queue->call);
    queue->ring->enable_kicks();
    if (!may_fetch(*queue)) continue;
    disarm();
    return false;
  }
  return true;
}

void Device::disarm() {
  for (Queue* queue : running_) queue->ring->disable_kicks();
}

Task<void> Device::serve(Queue* queue, DescriptorChain chain) {
  const Result<uint32_t> written = co_await disk_.execute(&chain, cancel_);
  if (cancel_.cancelled()) co_return;
  if (!written) co_return fail(*queue, written.error());
  if (dirty_log_ && is_logging()) chain.memory->mark_dirty(chain.writable, *dirty_log_);
  queue->ring->complete(chain.head, *written);
  mark_used_ring(*queue);
}

// The connection stays. The front end would reconnect at once, and offer the same request again.
void Device::fail(const Queue& queue, const Error& error) {
  if (fault_.is_set() || std::exchange(broken_, true)) return;
  if (const auto more = failures_.open(reactor_.now())) {
    LOG(error, "the disk is stopped until the guest resets it: {}{}", error.message(), *more);
  }
  signal_event(queue.error);
}

}  // namespace cairn::vhost
