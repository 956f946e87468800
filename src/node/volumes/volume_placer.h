// VolumePlacer: connects the placement of volumes to the cluster's control work. It surveys pools for the manager,
// carries the catalog's widths to the cluster map, and keeps the RoomForecast current. On reactor 0.
#pragma once

#include <memory>

#include "block/volume_manager.h"
#include "cluster/operations.h"
#include "node/services/node_context.h"
#include "node/volumes/room_forecast.h"
#include "node/volumes/space_outlook.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::node {

class VolumePlacer final : public block::PoolSurveyor {
 public:
  // Before the reactors run. All arguments outlive the placer.
  VolumePlacer(const NodeContext& node, cluster::Operations& cluster);

  void start(const block::VolumeManager& manager);
  Task<void> close() { return scope_.close(); }
  // As in cluster::NodeReport.
  uint64_t widths_epoch(const block::VolumeManager& manager) const;

  Task<block::PoolSurvey> survey_pool(control::PoolId pool) override;
  void on_width_raised() override { width_raised_.set(); }

 private:
  Task<void> refresh_outlook(Duration max_age);
  Task<void> request_widths(const block::VolumeManager* manager);
  Task<void> forecast_room();

  const NodeContext& node_;
  cluster::Operations& cluster_;
  std::unique_ptr<SpaceOutlook> outlook_;
  Time surveyed_{};
  Semaphore surveying_;
  RoomForecast forecast_;
  Errc widening_result_ = Errc::ok;  // of the last attempt
  Event width_raised_;
  Event write_refused_;
  Scope scope_;
};

}  // namespace cairn::node
