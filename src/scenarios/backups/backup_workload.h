// BackupWorkload: clients that change the sources, and an operator who starts and cancels jobs. Any request may fail.
#pragma once

#include <map>
#include <string>

#include "scenarios/backups/backup_world.h"

namespace cairn::scenarios {

class BackupWorkload {
 public:
  explicit BackupWorkload(BackupWorld& world)
      : world_(world), rng_(world.cluster.rng), sources_(world.plan.schedule.selection) {}

  // Creates the remote, the sources and the schedule.
  Task<Result<void>> set_up(BackupNode* node);
  // Starts a few requests. The workload must outlive them, or their nodes.
  void proceed();
  bool is_idle() const { return in_flight_ == 0; }

  // To a new name, which it adds to `restores`.
  backup::JobRequest plan_restore(const backup::BackupInfo& from, bool standby);
  std::map<std::string, backup::BackupInfo> restores;

 private:
  using Step = Task<Result<void>> (BackupWorkload::*)(BackupNode* node);

  void start(Step step, BackupNode* node);
  Task<void> run(Step step, BackupNode* node);
  Task<Result<void>> write_volume(BackupNode* node);
  Task<Result<void>> edit_volume(BackupNode* node);
  Task<Result<void>> change_file(BackupNode* node);
  Task<Result<void>> start_job(BackupNode* node);
  Task<Result<void>> disturb_job(BackupNode* node);

  uint64_t draw_offset(uint64_t chunks);
  std::string draw_data(size_t bytes);
  std::string draw_file_name();
  file::Operation draw_name_change(file::Node file);
  file::Operation draw_inode_change();
  backup::JobRequest draw_job();

  BackupWorld& world_;
  Rng& rng_;
  const backup::Selection& sources_;
  Id128 file_system_{};
  std::vector<file::Node> directories_{file::Node()};
  uint32_t in_flight_ = 0;
};

}  // namespace cairn::scenarios
