// LoadMonitor: records the node's history, keeps it in the data directory, and takes samples. On reactor 0.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "admin/monitoring/monitor.h"
#include "reactor/offload.h"
#include "reactor/scope.h"

namespace cairn::node {

class Part;
class VolumeKeeper;

class LoadMonitor final : public admin::Monitor {
 public:
  // All outlive it.
  LoadMonitor(const std::vector<std::unique_ptr<Part>>& parts, VolumeKeeper& volumes, const WallClock& wall_clock)
      : parts_(parts), volumes_(volumes), wall_clock_(wall_clock) {}

  // Before start(), on any thread. A history that can't be read is no reason not to start.
  void load(const std::string& data_directory);
  // While all parts are open and the volume manager exists.
  Task<Result<void>> start();
  // Fine without start().
  Task<Result<void>> stop();

  const admin::History& history() const override { return history_; }
  Task<Result<admin::Sample>> sample(std::vector<engine::ChunkId> layers) override;

 private:
  Reactor& home() const;
  Task<void> keep_recording();
  Task<admin::Load> read_reactors();
  // Has a task of its own, since a hypervisor that hangs delays its response.
  Task<void> keep_polling_external_hosts();
  Task<void> keep_saving();
  Task<void> save();
  Task<void> add_sample(Part* part, const std::vector<engine::ChunkId>* layers, admin::Sample* sum);

  const std::vector<std::unique_ptr<Part>>& parts_;
  VolumeKeeper& volumes_;
  const WallClock& wall_clock_;
  std::string path_;
  admin::History history_;
  admin::Flow external_;  // what gateway processes and hypervisors have done since the last record
  size_t sampling_ = 0;
  bool save_has_failed_ = false;
  // Its own: a data directory that hangs must not hold up the metadata stores.
  std::optional<OffloadPool> file_thread_;
  std::optional<Scope> scope_;
};

}  // namespace cairn::node
