// DeviceEraser: zeroes the devices that have been removed, in the background if that is slow. On reactor 0.
//
// Invariant: a background erasure has a file DATA/erasing-ID until it has succeeded, and health reports each such file.
// A restart does not resume it, because the path may lead to another disk by then.
#pragma once

#include <list>
#include <memory>
#include <string>

#include "admin/node_view.h"
#include "node/devices/changes/zero_device.h"
#include "node/services/node_context.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::node {

class DeviceEraser {
 public:
  explicit DeviceEraser(const NodeContext& node) : node_(node) {}

  // Reports the erasures that the last stop has interrupted.
  Task<void> start();
  Task<void> close();

  // `device` is closed, and has left the map. It stays locked until its erasure ends.
  Task<admin::DeviceErasure> erase(std::unique_ptr<OwnDevice> device);
  // For a device that is added again. Returns when it is unlocked.
  Task<void> abandon(std::string path);

 private:
  struct Job {
    explicit Job(Loop& loop) : ended(loop) {}

    std::unique_ptr<OwnDevice> device;  // null: the job has ended
    std::string path;
    ZeroProgress progress;
    bool is_erased = false;
    bool is_abandoned = false;
    Event ended;
  };

  Task<void> run(std::shared_ptr<Job> job);
  Task<void> report_progress(std::shared_ptr<Job> job, std::string marker);
  Task<void> report_unerased(std::string path, std::string marker);
  Alarms& alarms() const { return node_.parts.first().storage().alarms(); }

  const NodeContext& node_;
  std::list<std::shared_ptr<Job>> running_;
  Scope scope_{node_.home()};
};

}  // namespace cairn::node
