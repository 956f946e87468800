// DeviceEraser: zeroes the devices that have been removed, in the background if that is slow. On reactor 0.
//
// Invariant: a background erasure has a file DATA/erasing-ID until it has succeeded, and health reports each such file.
// A restart resumes it only by the stamp on the disk (zero_device.h), because the path may lead to another by then.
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

  // Resumes the erasures that the last stop has interrupted.
  Task<void> start();
  Task<void> close();

  // `device` is closed, and has left the map. It stays locked until its erasure ends.
  Task<admin::DeviceErasure> erase(std::unique_ptr<OwnDevice> device);
  // For a device that is about to be added again. Returns its old id when it is unlocked; zero: it was not being
  // erased.
  Task<Id128> interrupt(std::string path);
  // Ends the report of an erasure.
  Task<void> forget(Id128 device);

 private:
  struct Job {
    explicit Job(Loop& loop) : ended(loop) {}

    std::unique_ptr<OwnDevice> device;  // null if the job was resumed, or has ended
    Id128 id;
    std::string path;
    ZeroProgress progress;
    bool is_erased = false;
    bool has_ended = false;
    Event ended;
  };

  std::shared_ptr<Job> begin(Id128 id, std::string path, std::unique_ptr<OwnDevice> device);
  Task<void> run(std::shared_ptr<Job> job);
  Task<void> report_progress(std::shared_ptr<Job> job);
  Task<void> report_unerased(std::string path, std::string marker);
  std::string marker_of(Id128 device) const;
  Alarms& alarms() const { return node_.parts.first().storage().alarms(); }

  const NodeContext& node_;
  std::list<std::shared_ptr<Job>> running_;
  Scope scope_{node_.home()};
};

}  // namespace cairn::node
