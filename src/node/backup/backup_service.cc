#include "node/backup/backup_service.h"

#include <sched.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "backup/files/file_backup.h"
#include "backup/volumes/volume_backup.h"
#include "node/cluster/agent.h"
#include "node/machine/shared_arena.h"
#include "node/volumes/volume_keeper.h"
#include "reactor/background_thread.h"
#include "reactor/offload_start.h"

namespace cairn::node {
namespace {

// Its threads start with the first backup, and give way to the reactors.
class BackgroundExecutor final : public backup::Executor {
 public:
  explicit BackgroundExecutor(const NodeContext& node) : node_(node) {
    (void)sched_getaffinity(0, sizeof cpus_, &cpus_);
  }

  Task<void> run(std::function<void()> work) override {
    if (!start_offload_pool(pool_, "backup", std::clamp<size_t>(node_.machine.cores / 2, 2, 8))) {
      // The process is at its task limit.
      co_await node_.blocking(std::move(work));
      co_return;
    }
    co_await offload(*pool_, node_.home(), [&] {
      prepare_thread();
      work();
    });
  }

 private:
  void prepare_thread() {
    thread_local bool prepared = false;  // cairn-allow(global): it describes the thread itself
    if (std::exchange(prepared, true)) return;
    // The thread has inherited the CPUs of reactor 0, which may be pinned.
    (void)sched_setaffinity(0, sizeof cpus_, &cpus_);
    make_background_thread();
    arena_.add_this_thread();
  }

  const NodeContext& node_;
  cpu_set_t cpus_{};
  SharedArena arena_;
  std::optional<OffloadPool> pool_;
};

}  // namespace

BackupService::BackupService(const NodeContext& node, ClusterAgent& cluster, VolumeKeeper& volumes)
    : executor_(std::make_unique<BackgroundExecutor>(node)) {
  Part& part = node.parts.first();
  const auto tuning = backup::Tuning::for_memory(std::min(node.machine.memory_bytes, node.machine.memory_high_bytes));
  const backup::Environment environment{node.home(), node.wall_clock, part.rng(), *executor_, tuning};
  const auto lacks_votes = [&part, &wall = node.wall_clock] {
    return part.storage().client().map().nodes.size() > 1 && !wall.has_votes();
  };
  manager_ = backup::BackupManager::create({.environment = environment,
                                            .client = part.storage().client(),
                                            .remotes = part.remotes(),
                                            .leads = [&volumes] { return volumes.is_managing(); },
                                            .lacks_clock_votes = lacks_votes});
  volumes_ = backup::make_volume_driver(
      environment, {volumes.manager(), volumes.first_host(), part.storage().client(), part.pool()});
  files_ = backup::make_file_driver(environment, part.storage().files());
  cluster.add_health_source([this](cluster::NodeReport& report) {
    for (Alarm& alarm : manager_->alarms()) report.alarms.push_back(std::move(alarm));
  });
}

void BackupService::set_configuration(backup::Driver& driver, backup::ClusterRestorer& restorer) {
  configuration_ = &driver;
  restorer_ = &restorer;
}

Task<Result<void>> BackupService::start() {
  ASSERT(configuration_ != nullptr);
  manager_->start({{backup::SourceKind::volume, volumes_.get()},
                   {backup::SourceKind::file_system, files_.get()},
                   {backup::SourceKind::configuration, configuration_}},
                  restorer_);
  co_return Result<void>();
}

}  // namespace cairn::node
