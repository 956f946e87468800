// BackupNode: the backup manager and drivers of one incarnation of a VolumeNode, wired as node::BackupService wires
// them. Before a driver captures a snapshot, the node reads it for the model.
#pragma once

#include <memory>
#include <string>

#include "backup/backup_manager.h"
#include "remote/testing/fake_server.h"
#include "scenarios/backups/backup_content.h"
#include "scenarios/volumes/volume_node.h"

namespace cairn::scenarios {

class BackupWorld;

class BackupNode {
 public:
  // It runs until the VolumeNode closes, and must exist until then.
  BackupNode(BackupWorld& world, uint32_t number);

  backup::BackupManager& manager() { return *manager_; }
  file::FileClient& files() { return machine.node().files(); }
  // Ends with the node.
  client::CallContext context();
  // Of a volume or a file system, on the manager's node. Errors: not_found.
  Task<Result<BackupContent>> read(backup::SourceKind kind, std::string name);

  ClusterMachine& machine;
  VolumeNode& volumes;

 private:
  class ObservedDriver;

  Task<void> serve();
  Task<Result<BackupContent>> read_snapshot(backup::Source source, backup::Snapshot snapshot);

  BackupWorld& world_;
  backup::InlineExecutor executor_;
  remote::FakeFactory remotes_;
  std::unique_ptr<backup::Driver> volume_driver_;
  std::unique_ptr<backup::Driver> file_driver_;
  std::unique_ptr<backup::BackupManager> manager_;
};

}  // namespace cairn::scenarios
