// DeviceEraser: zeroes the devices that have been removed, in the background if that is slow. On reactor 0.
//
// Invariant: a device that is to be zeroed has a marker, DATA/erasing-ID, from before it leaves the map until it is
// zero. Health reports each marker whose device has left the map.
// A restart resumes only by the stamp on the disk (zero_device.h), because the path may lead to another by then.
#pragma once

#include <list>
#include <memory>
#include <set>
#include <string>

#include "admin/node_view.h"
#include "node/devices/changes/zero_device.h"
#include "node/groups/node_map.h"
#include "node/services/node_context.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::node {

class DeviceEraser {
 public:
  DeviceEraser(const NodeContext& node, const NodeMap& map) : node_(node), map_(map) {}

  // Resumes the erasures that the last stop has interrupted.
  Task<void> start();
  Task<void> close();

  // Writes the marker. One of erase(), watch() and forget() follows.
  Task<Result<void>> mark(Id128 device, std::string path);
  // For a marked device whose removal has an unknown outcome: reports it if it leaves the map after all.
  void watch(Id128 device, std::string path);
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
  Task<void> report_once_removed(Id128 device, std::string path);
  Task<void> report_unerased(std::string path, std::string marker);
  std::string marker_of(Id128 device) const;

  const NodeContext& node_;
  const NodeMap& map_;
  std::set<Id128> watched_;
  std::list<std::shared_ptr<Job>> running_;
  Scope scope_{node_.home()};
};

// For a node that has been removed, and so has no next start: finishes the erasures of devices other than `current`.
// Blocks. The outcome of each goes to the log.
void finish_erasures(const std::string& directory, const OwnDevices& current);

}  // namespace cairn::node
