// Device: the queues of one front end's disk. The reactor polls them while it is awake, so a busy guest needs no kicks,
// and gets one interrupt for the completions of a round.
//
//   a queue:  configured ── start() ──▶ running ── stop(): its requests complete ──▶ configured
//
// Invariants:
// - A device that the guest has broken fetches nothing until all its queues have stopped, as they do in a reset.
// - After cancel(), nothing is written to the guest. Requests stay in the in-flight log for the next connection.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "gateway/vhost/disk.h"
#include "gateway/vhost/queue/virtqueue.h"
#include "reactor/fd_watch.h"
#include "reactor/reactor.h"

namespace cairn::vhost {

class Device final : private Poller {
 public:
  // All outlive the device.
  struct Context {
    Reactor& reactor;
    mem::Pool& pool;
    block::HeldVolume& volume;
    block::GuestOrder* guests = nullptr;  // null: any guest is served
  };
  explicit Device(const Context& context);
  Device(const Device&) = delete;
  Device& operator=(const Device&) = delete;
  // After close().
  ~Device() override;

  Disk& disk() { return disk_; }
  BusFault& fault() { return fault_; }
  bool is_running() const { return !running_.empty(); }

  uint64_t offered_features() const;
  void set_features(uint64_t features) { features_ = features; }
  void set_memory(std::shared_ptr<const GuestMemory> memory) { memory_ = std::move(memory); }
  // While no queue runs.
  void set_inflight_log(InflightLog inflight);

  // Indexes are below kMaxQueues. A layout takes effect at the next start.
  Virtqueue::Layout& layout(uint32_t index) { return queue_at(index).layout; }
  void set_enabled(uint32_t index, bool enabled) { queue_at(index).enabled = enabled; }
  void set_error_fd(uint32_t index, Fd error) { queue_at(index).error = std::move(error); }
  void set_call_fd(uint32_t index, Fd call);
  void start(uint32_t index, Fd kick);
  // Returns the index of the next available request.
  Task<uint16_t> stop(uint32_t index);

  void cancel();
  // Returns when no write can take effect any more.
  Task<void> close();

 private:
  struct Queue {
    explicit Queue(Loop& loop) : requests(loop) {}
    Virtqueue::Layout layout;
    bool enabled = false;
    Fd kick;
    Fd call;
    Fd error;
    std::optional<FdWatch> kick_watch;  // only wakes the reactor; none: the queue is stopping or stopped
    std::optional<Virtqueue> ring;
    Scope requests;
  };

  size_t poll() override;
  bool arm() override;
  void disarm() override;

  Queue& queue_at(uint32_t index);
  Result<Virtqueue> open_ring(uint32_t index);
  bool may_fetch(const Queue& queue) const;
  Task<void> serve(Queue* queue, DescriptorChain chain);
  void fail(const Queue& queue, const Error& error);

  Reactor& reactor_;
  BusFault fault_;
  Disk disk_;
  uint64_t features_ = 0;
  std::shared_ptr<const GuestMemory> memory_ = std::make_shared<GuestMemory>();
  std::optional<InflightLog> inflight_;
  std::map<uint32_t, Queue> queues_;
  std::vector<Queue*> running_;  // Invariant: each has a ring
  bool broken_ = false;
  LogGate failures_;
  CancelSource cancel_;
};

}  // namespace cairn::vhost
