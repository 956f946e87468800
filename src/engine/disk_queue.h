// DiskQueue: what all reactors and the metadata store share of one disk. Only the requests of a slow disk pass through
// it; that completes too few of them for the lock to matter. docs/design/devices.md has the
// design.
#pragma once

#include <mutex>
#include <optional>

#include "engine/device/io_scheduler.h"
#include "engine/device/speed_watch.h"
#include "engine/scrub_turns.h"

namespace cairn::engine {

class DiskQueue {
 public:
  explicit DiskQueue(bool rotational) : speed_(rotational) {}

  DiskSpeed& speed() { return speed_; }
  ScrubTurns& scrub_turns() { return scrub_turns_; }

  // On the thread of `owner`, which is told when to start the request.
  void submit(IoRequest& request, UringDevice& owner, Time now);
  // These are as in IoScheduler. `caller` is null on a thread that is no reactor.
  void add_in_flight(const IoRequest& request, Time now);
  std::optional<Duration> complete(const IoRequest& request, const UringDevice* caller, Time now);
  bool has_read_backlog() const;
  DeviceProgress progress() const;

 private:
  // cairn-allow(lock): only slow disks take it, and never across a system call
  using Lock = std::unique_lock<std::mutex>;

  void dispatch(Lock& lock, const UringDevice* caller, Time now);

  DiskSpeed speed_;
  ScrubTurns scrub_turns_;
  mutable Lock::mutex_type mutex_;
  IoScheduler scheduler_;
};

}  // namespace cairn::engine
