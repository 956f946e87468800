// UringDevice: a DiskFile on one reactor's ring. Requests of a round reach the kernel in one system call, at its end.
//
// Short transfers go on where they ended. Requests beyond the queue depth wait here, in order: more in the kernel would
// only make it use threads of its own. Flushes run on the kernel's threads in any case (fdatasync sleeps).
//
// The requests of a slow disk wait in its DiskQueue instead. A disk that nobody knows to be slow yet must not get
// seconds of work at once, so the depth starts low after a pause, and grows with each quick completion.
//
// A file in memory (tmpfs) is read and written at once, through its mapping or by plain calls: the ring would wake a
// thread of the kernel's for each request, which takes longer than the copy.
#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "base/metrics.h"
#include "base/status.h"
#include "engine/block_device.h"
#include "engine/device/speed_watch.h"
#include "engine/disk_file.h"
#include "reactor/reactor.h"

namespace cairn::engine {

class UringDevice final : public BlockDevice {
 public:
  static constexpr uint32_t kQueueDepth = 256;

  // Before the reactor runs, or on its thread; destroyed likewise, with nothing under way. `file` outlives it.
  UringDevice(Reactor& reactor, const DiskFile& file, Registry& registry);
  ~UringDevice() override;

  void submit(IoRequest& request) override;
  uint64_t size_bytes() const override { return file_.size_bytes(); }
  bool supports_discard() const override { return file_.supports_discard() && !discard_refused_; }
  bool is_solid_state() const override { return file_.is_solid_state(); }
  bool is_rotational() const override { return file_.is_rotational(); }
  bool is_slow() const override { return speed_.is_slow(); }
  bool has_read_backlog() const override;
  ScrubTurns* scrub_turns() override;
  Loop& loop() override { return reactor_; }
  DeviceProgress progress() const override;

  // Latency without what the load explains, by which the disk's health is judged. Any thread may read it.
  struct ServiceTime {
    Counter requests;
    Counter us;
  };
  struct ServiceTimes {
    ServiceTime reads;
    ServiceTime writes;  // all of them
    ServiceTime durable_writes;
    ServiceTime flushes;
  };
  const ServiceTimes& service_times() const { return service_times_; }

  // For DiskQueue, on any thread: it is the request's turn.
  void start_scheduled(IoRequest& request, bool on_own_thread);

 private:
  class Slot;
  static constexpr uint32_t kFirstDepth = 32;

  // False: it has to wait here.
  bool try_start(IoRequest& request);
  void start_waiting();
  void start(IoRequest& request, bool scheduled);
  void account(const IoRequest& request, Duration at_disk, bool scheduled);
  void finish(Slot& slot, Errc result);
  Errc map_error(const IoRequest& request, int error);

  Reactor& reactor_;
  const DiskFile& file_;
  int fixed_file_;  // index in the ring's table, or -1

  std::unique_ptr<Slot[]> slots_;
  Slot* free_slots_ = nullptr;
  uint32_t under_way_ = 0;
  uint32_t discarding_ = 0;  // of those
  uint32_t scheduled_ = 0;   // given to the DiskQueue, and not completed
  uint32_t depth_ = kFirstDepth;
  Time completed_at_{};
  DiskSpeed& speed_;
  SpeedWatch speed_watch_;
  ServiceTimes service_times_;
  bool discard_refused_ = false;
  // Requests that wait for a slot, linked by scratch[0].
  IoRequest* waiting_head_ = nullptr;
  IoRequest* waiting_tail_ = nullptr;
  uint32_t waiting_ = 0;
  uint32_t waiting_reads_ = 0;  // of clients

  Counter& reads_;
  Counter& writes_;
  Counter& flushes_;
  Counter& discards_;
  Counter& read_bytes_;
  Counter& written_bytes_;
  Counter& errors_;
  Gauge& in_flight_;
  Histogram& read_time_;
  Histogram& write_time_;
  Histogram& durable_write_time_;
  Histogram& flush_time_;
};

}  // namespace cairn::engine
