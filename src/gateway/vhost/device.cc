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
    : reactor_(context.reactor), disk_(context.pool, context.volume, context.guests, fault_) {
  reactor_.add_poller(*this);
}

Device::~Device() { reactor_.remove_poller(*this); }

uint64_t Device::offered_features() const {
  return disk_.features() | kFeatureIndirect | kFeatureEventIndex | kFeatureVersion1 | kFeatureProtocol;
}

Device::Queue& Device::queue_at(uint32_t index) {
  ASSERT(index < kMaxQueues);
  return queues_.try_emplace(index, reactor_).first->second;
}

void Device::set_inflight_log(InflightLog inflight) {
  ASSERT(!is_running());
  inflight_ = std::move(inflight);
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
  running_.push_back(&queue);
  // The last daemon may have died between a completion and its interrupt.
  signal_event(queue.call);
}

Task<uint16_t> Device::stop(uint32_t index) {
  Queue& queue = queue_at(index);
  queue.kick_watch.reset();
  co_await queue.requests.join();
  if (std::erase(running_, &queue) > 0) {
    if (queue.ring->take_interrupt()) signal_event(queue.call);
    queue.ring->enable_kicks();
    queue.layout.next_available = queue.ring->next_available();
    // The watch is edge-triggered and has never read it. The front end would take the sum for a new kick.
    eventfd_t kicks = 0;
    ::eventfd_read(queue.kick.get(), &kicks);
  }
  queue.ring.reset();
  if (running_.empty()) broken_ = false;
  co_return queue.layout.next_available;
}

void Device::cancel() {
  running_.clear();
  cancel_.cancel();
}

Task<void> Device::close() {
  cancel();
  for (auto& [index, queue] : queues_) co_await queue.requests.join();
}

bool Device::may_fetch(const Queue& queue) const {
  const bool is_enabled = queue.enabled || (features_ & kFeatureProtocol) == 0;
  return is_enabled && queue.kick_watch && !broken_ && queue.requests.running() < kMaxRequestsPerQueue &&
         queue.ring->has_requests() && !fault_.is_set();
}

size_t Device::poll() {
  size_t fetched = 0;
  for (Queue* queue : running_) {
    if (queue->ring->take_interrupt()) signal_event(queue->call);
    for (size_t i = 0; i < kMaxRequestsPerQueue && may_fetch(*queue); ++i, ++fetched) {
      if (Result<DescriptorChain> chain = queue->ring->fetch(memory_); chain) {
        queue->requests.spawn(&Device::serve, this, queue, *std::move(chain));
      } else {
        fail(*queue, chain.error());
      }
    }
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
  queue->ring->complete(chain.head, *written);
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
