// BackupWorld: three nodes that serve volumes and file systems and back them up, and the remote's server.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "scenarios/backups/backup_model.h"
#include "scenarios/backups/backup_node.h"
#include "scenarios/volumes/volume_world.h"

namespace cairn::scenarios {

struct BackupPlan {
  backup::Schedule schedule{};
  backup::Tuning tuning{};
  uint32_t groups = 1;
  bool versioning = false;
  bool object_lock = false;  // for one day
  bool second_cluster = false;
  Duration latency{};         // of the remote
  uint32_t fault_one_in = 0;  // of the requests to it; 0: none

  static BackupPlan draw(const RunInput& input);
  std::string to_string() const;
};

class BackupWorld {
 public:
  static constexpr const char* kRemote = "offsite";
  static std::string key() { return std::string(64, 'a'); }

  explicit BackupWorld(const RunInput& input);
  BackupWorld(const BackupWorld&) = delete;
  BackupWorld& operator=(const BackupWorld&) = delete;
  ~BackupWorld();

  // Null: it doesn't run, or is frozen.
  BackupNode* node(uint32_t number);
  BackupNode* manager();
  // Heals the network, and starts the nodes that don't run.
  void repair();

  remote::FakeBucket& bucket() { return server.bucket(kRemote); }
  backup::Environment environment(Loop& loop, backup::Executor& executor);
  // From outside the cluster, on the gateway's loop.
  Task<Result<std::unique_ptr<backup::Repository>>> open_repository(remote::FakeServer* at, bool create);
  // Lets the model check a copy of the bucket, which is what a disaster at this instant would leave.
  void audit(BackupModel::Audit which);
  // For the backup managers and the remote.
  void advance_calendar(int64_t hours);

  std::string new_name(std::string_view prefix);
  Duration up_to(Duration limit);

  const BackupPlan plan;
  VolumeWorld volumes;
  ClusterWorld& cluster = volumes.cluster;
  remote::FakeServer server{cluster.sim};
  BackupModel model{cluster.check, cluster.coverage, plan.schedule.keep.last};
  uint64_t transfers = 0;  // captures and restores that have begun

 private:
  struct Calendar final : WallClock {
    explicit Calendar(const WallClock& of_cluster) : base(of_cluster) {}
    int64_t unix_ns() const override { return base.unix_ns() + skipped_ns; }
    const WallClock& base;
    int64_t skipped_ns = 0;
  };

  Task<Result<void>> audit_copy(BackupModel::Audit which);

  Calendar calendar_{cluster.wall_clock()};
  backup::InlineExecutor executor_{cluster.gateway_loop()};
  std::vector<std::unique_ptr<BackupNode>> nodes_;
  uint64_t names_ = 0;
};

}  // namespace cairn::scenarios
