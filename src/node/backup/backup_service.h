// BackupService: the node's backup manager, with its helper threads and the drivers of volumes and file systems.
#pragma once

#include <memory>

#include "backup/backup_manager.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"

namespace cairn::node {

class ClusterAgent;
class VolumeKeeper;

class BackupService final : public NodeService {
 public:
  BackupService(const NodeContext& node, ClusterAgent& cluster, VolumeKeeper& volumes);

  backup::BackupManager& manager() { return *manager_; }
  // Before start(). The admin service makes both, and keeps them until drain() has returned.
  void set_configuration(backup::Driver& driver, backup::ClusterRestorer& restorer);

  Task<Result<void>> start() override;
  Task<void> drain() override { return manager_->stop(); }

 private:
  std::unique_ptr<backup::Executor> executor_;
  std::unique_ptr<backup::BackupManager> manager_;
  std::unique_ptr<backup::Driver> volumes_;
  std::unique_ptr<backup::Driver> files_;
  backup::Driver* configuration_ = nullptr;
  backup::ClusterRestorer* restorer_ = nullptr;
};

}  // namespace cairn::node
