// Device: the queues of one front end's disk. The reactor polls them while it is awake, so a busy guest needs no kicks,
// and gets one interrupt for the completions of a round.
//
//   a queue:  configured ── start() ──▶ running ── stop(): its requests complete ──▶ configured
//
// Invariants:
// - A device that the guest has broken fetches nothing until all its queues have stopped, as they do in a reset.
// - After cancel(), nothing is written to the guest. Requests stay in the in-flight log for the next connection.
// - While the front end logs, a request's buffers are marked dirty before it completes, whenever it has begun.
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
    // One of the two is null.
    block::HeldVolume* volume = nullptr;    // any guest is served
    block::GuestSession* guests = nullptr;  // only the current guest is served
    bool allows_migration = true;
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
  // It is dropped when the last queue stops.
  void set_dirty_log(DirtyLog log);
  // While no queue runs.
  void set_inflight_log(InflightLog inflight);

  // Indexes are below kMaxQueues. A layout takes effect at the next start.
  Virtqueue::Layout& layout(uint32_t index) { return queue_at(index).layout; }
  Task<void> set_enabled(uint32_t index, bool enabled);
  void set_error_fd(uint32_t index, Fd error) { queue_at(index).error = std::move(error); }
  void set_call_fd(uint32_t index, Fd call);
  void start(uint32_t index, Fd kick);
  // Returns the index of the next available request.
  Task<uint16_t> stop(uint32_t index);

  // Marks a running ring that looks as if the driver had just set it up, and returns whether it did. No copy of the
  // guest can then pass for a new guest, even if no daemon sees the queue stop.
  bool stamp_if_unused(uint32_t index);
  // Before start(): whether the ring has been used without this in-flight log, so its memory was migrated or restored.
  bool is_restored(uint32_t index);
  // Of the queues, each as it was when it last started or stopped.
  block::GuestTicket migration_ticket() const;
  // Ends a handover without waiting for the guest's next request. This queue's stop waits for that.
  void claim_volume(uint32_t index);
  // If the last queue has just stopped, lets a migrated copy of the guest take the volume.
  void offer_volume();

  void cancel();
  // Returns when no write can take effect any more.
  Task<void> close();

 private:
  struct Queue {
    explicit Queue(Loop& loop) : requests(loop) {}
    Virtqueue::Layout layout;
    bool enabled = false;
    bool is_draining = false;
    Fd kick;
    Fd call;
    Fd error;
    std::optional<FdWatch> kick_watch;  // only wakes the reactor; none: the queue is stopping or stopped
    std::optional<Virtqueue> ring;
    uint32_t digest = 0;  // 0: it has not run since the device started
    Scope requests;
  };

  size_t poll() override;
  bool arm() override;
  void disarm() override;

  Queue& queue_at(uint32_t index);
  Result<Virtqueue> open_ring(uint32_t index);
  bool has_work(const Queue& queue) const;
  bool may_fetch(const Queue& queue) const;
  void fetch(Queue& queue);
  Task<void> fetch_remaining(Queue* queue);
  Task<void> drain(Queue* queue);
  Task<void> await_claim();
  bool is_logging() const { return (features_ & kFeatureLogAll) != 0; }
  void mark_used_ring(const Queue& queue);
  Task<void> serve(Queue* queue, DescriptorChain chain);
  void fail(const Queue& queue, const Error& error);

  Reactor& reactor_;
  BusFault fault_;
  Disk disk_;
  const bool allows_migration_;
  uint64_t features_ = 0;
  std::shared_ptr<const GuestMemory> memory_ = std::make_shared<GuestMemory>();
  std::optional<InflightLog> inflight_;
  std::optional<DirtyLog> dirty_log_;
  bool has_had_dirty_log_ = false;
  bool must_offer_ = false;
  std::map<uint32_t, Queue> queues_;
  std::vector<Queue*> running_;  // Invariant: each has a ring
  bool broken_ = false;
  LogGate failures_;
  CancelSource cancel_;
};

}  // namespace cairn::vhost
