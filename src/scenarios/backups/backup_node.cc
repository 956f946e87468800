#include "scenarios/backups/backup_node.h"

#include <utility>

#include "backup/files/file_backup.h"
#include "backup/volumes/volume_backup.h"
#include "file/catalog.h"
#include "scenarios/backups/backup_world.h"

namespace cairn::scenarios {

class BackupNode::ObservedDriver final : public backup::Driver {
 public:
  using Source = backup::Source;
  using Snapshot = backup::Snapshot;

  ObservedDriver(BackupNode& node, std::unique_ptr<Driver> real)
      : node_(node), world_(node.world_), coverage_(world_.cluster.coverage), real_(std::move(real)) {}

  Task<Result<backup::Captured>> capture(Source source, Snapshot snapshot, backup::Upload upload,
                                         backup::Work work) override {
    if (!world_.model.knows(source, snapshot)) {
      CO_TRY(BackupContent content, co_await node_.read_snapshot(source, snapshot));
      world_.model.record(source, snapshot, std::move(content));
    }
    ++world_.transfers;
    if (upload.base) coverage_.hit("backups.incremental");
    if (!upload.position.empty()) coverage_.hit("backups.resumed");
    auto captured = co_await real_->capture(source, snapshot, upload, work);
    if (is_deposed()) coverage_.hit("backups.deposed_in_backup");
    co_return captured;
  }
  Task<Result<void>> restore(backup::Restore restore, backup::Work work) override {
    ++world_.transfers;
    auto restored = co_await real_->restore(std::move(restore), work);
    if (is_deposed()) coverage_.hit("backups.deposed_in_restore");
    co_return restored;
  }

  Task<Result<std::vector<Source>>> list(CancelToken cancel) override { return real_->list(cancel); }
  Task<Result<std::vector<Snapshot>>> snapshots(Source source, CancelToken cancel) override {
    return real_->snapshots(std::move(source), cancel);
  }
  Task<Result<std::vector<Snapshot>>> snapshot(std::vector<Source> sources, std::string name, ResourceLabels labels,
                                               CancelToken cancel) override {
    return real_->snapshot(std::move(sources), std::move(name), std::move(labels), cancel);
  }
  Task<Result<void>> remove_snapshot(Source source, std::string name, CancelToken cancel) override {
    return real_->remove_snapshot(std::move(source), std::move(name), cancel);
  }
  Task<Result<void>> hold(Source source, std::string holder, std::set<std::string> names, CancelToken cancel) override {
    return real_->hold(std::move(source), std::move(holder), std::move(names), cancel);
  }
  Task<Result<bool>> has_lost_copy(backup::RestoreTarget target, backup::Work work) override {
    return real_->has_lost_copy(std::move(target), work);
  }
  Task<Result<std::string>> completed_backup(backup::RestoreTarget target, backup::Work work) override {
    return real_->completed_backup(std::move(target), work);
  }
  Task<Result<void>> publish(backup::RestoreTarget target, backup::Work work) override {
    return real_->publish(std::move(target), work);
  }
  Task<Result<void>> discard(backup::RestoreTarget target, backup::Work work) override {
    return real_->discard(std::move(target), work);
  }

 private:
  bool is_deposed() const {
    return !node_.context().cancel.cancelled() && world_.volumes.manager() != node_.machine.number();
  }

  BackupNode& node_;
  BackupWorld& world_;
  Coverage& coverage_;
  std::unique_ptr<Driver> real_;
};

BackupNode::BackupNode(BackupWorld& world, uint32_t number)
    : machine(*world.cluster.machines.at(number)),
      volumes(*world.volumes.node(number)),
      world_(world),
      executor_(machine.loop()),
      remotes_(world.server, machine.loop()) {
  const backup::Environment environment = world.environment(machine.loop(), executor_);
  volume_driver_ = std::make_unique<ObservedDriver>(
      *this,
      backup::make_volume_driver(environment, {volumes.manager(), volumes.host(), machine.client(), machine.pool()}));
  file_driver_ = std::make_unique<ObservedDriver>(*this, backup::make_file_driver(environment, files()));
  manager_ =
      backup::BackupManager::create({environment, machine.client(), remotes_, [this] { return volumes.manages(); }});
  volumes.users().spawn(&BackupNode::serve, this);
}

Task<void> BackupNode::serve() {
  manager_->start(
      {{backup::SourceKind::volume, volume_driver_.get()}, {backup::SourceKind::file_system, file_driver_.get()}},
      nullptr);
  Event never(machine.loop());
  (void)co_await never.wait(volumes.users().token());
  co_await manager_->stop();
}

client::CallContext BackupNode::context() {
  return {.deadline = machine.loop().now() + seconds(30), .cancel = volumes.users().token()};
}

Task<Result<BackupContent>> BackupNode::read(backup::SourceKind kind, std::string name) {
  if (kind == backup::SourceKind::file_system) {
    CO_TRY(const file::FileSystem found, co_await file::Catalog(files()).find(name, context()));
    co_return co_await content_of_files(&files(), found.id, "", context());
  }
  CO_TRY(volumes.manager().known());
  const auto& all = volumes.manager().catalog().volumes;
  if (!all.contains(name)) co_return Error(Errc::not_found, "there is no volume " + name);
  co_return co_await content_of_volume(volumes.host().find(all.at(name).id), context());
}

Task<Result<BackupContent>> BackupNode::read_snapshot(backup::Source source, backup::Snapshot snapshot) {
  if (source.kind == backup::SourceKind::file_system) {
    co_return co_await content_of_files(&files(), source.id, snapshot.name, context());
  }
  // A clone that an error leaves behind stays, as one of a user would.
  const block::NewVolume clone{.name = world_.new_name("clone"),
                               .source_volume = source.name,
                               .source_snapshot = snapshot.name,
                               .target = std::nullopt};
  CO_TRY(co_await volumes.manager().create(clone, context()));
  auto content = co_await read(source.kind, clone.name);
  CO_TRY(co_await volumes.manager().remove(clone.name, false, context()));
  co_return content;
}

}  // namespace cairn::scenarios
