// AdminView: the node as the admin API sees it. On reactor 0.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "admin/node_view.h"
#include "backup/backup_manager.h"
#include "node/cluster/agent.h"
#include "node/devices/device_keeper.h"
#include "node/monitoring/process_metrics.h"
#include "node/services/node_context.h"

namespace cairn::node {

class AdminView final : public admin::NodeView {
 public:
  // `started`: when the process began, by the SystemClock.
  AdminView(const NodeContext& node, const Settings& settings, Time started, DeviceKeeper& devices,
            ClusterAgent& cluster, block::VolumeManager& volumes, smb::Server& smb,
            const backup::BackupManager& backups, CancelToken cancel);

  Task<Result<admin::NodeStatus>> status() override;
  std::vector<admin::ConfigRow> config() const override;
  std::string metrics() override;
  Result<void> ready() const override;
  Task<Result<void>> checkpoint() override;
  Task<Result<Duration>> accept_clock() override { return cluster_.clock().accept(); }
  Task<Result<object::OrphanReport>> check_orphans(bool deletes, CancelToken cancel) override;
  Task<Result<object::LostReport>> find_lost(CancelToken cancel) override;
  Task<std::set<engine::ChunkId>> corrupt_chunks() override;
  Task<Result<admin::ScrubReport>> scrub(bool start) override;
  // Until the node stops: extends a requested scrub to devices that return, also after a restart.
  Task<void> follow_requested_scrubs();

  Task<Result<admin::DeviceAdded>> add_device(std::string path, bool format) override {
    return devices_.adder().add(std::move(path), format);
  }
  Task<Result<void>> salvage_device(std::string path) override { return devices_.salvage(std::move(path)); }
  admin::SalvageStatus salvage_status() const override { return devices_.salvage_status(); }
  Task<Result<void>> drain_device(Id128 device, bool on) override { return devices_.remover().drain(device, on); }
  Task<Result<admin::DeviceRemoved>> remove_device(Id128 device, bool lost) override {
    return cluster_.remove_device(device, lost);
  }
  Task<Result<admin::DeviceCheck>> check_device(Id128 device) override { return devices_.check(device); }

  cluster::Operations& cluster() override { return cluster_.operations(); }
  block::VolumeManager& volumes() override { return volumes_; }
  smb::Server* smb() override { return &smb_; }

 private:
  struct RequestedScrub {
    uint64_t number = 0;
    bool is_pending = false;
    std::map<std::pair<Id128, uint32_t>, uint64_t> wanted_passes;  // by device and shard; 0: done
    std::set<Id128> owed_devices{};  // missing at some time since the request, and not scrubbed yet
    bool is_restored = false;        // from before a restart: it covers only `owed_devices`

    void find_owed_devices(StorageNode& storage, std::set<Id128>& found);
  };

  uint64_t uptime_seconds() const;
  Task<admin::ScrubReport> advance_scrub(bool start, bool is_shown);

  const NodeContext& node_;
  const Settings& settings_;
  const Time started_;
  DeviceKeeper& devices_;
  ClusterAgent& cluster_;
  block::VolumeManager& volumes_;
  smb::Server& smb_;
  const backup::BackupManager& backups_;
  const CancelToken cancel_;
  SystemClock clock_;
  ProcessMetrics metrics_;
  RequestedScrub scrub_;
};

}  // namespace cairn::node
