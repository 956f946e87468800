// The driver of volumes: their snapshots and holds. Captures and restores have their own files.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "backup/volumes/volume_access.h"
#include "backup/volumes/volume_backup.h"
#include "backup/volumes/volume_capture.h"
#include "backup/volumes/volume_format.h"
#include "backup/volumes/volume_restore.h"
#include "base/internal_labels.h"
#include "block/changed_chunks.h"
#include "block/edit_steps.h"
#include "block/volume_manager.h"

namespace cairn::backup {
namespace {

std::string volume_reference(const Source& source) {
  return fmt::format("{}{}", block::kVolumeIdPrefix, source.id.to_string());
}

class VolumeDriver final : public Driver {
 public:
  VolumeDriver(const Environment& environment, const VolumeServices& services)
      : environment_(environment), services_(services), manager_(services.manager) {}

  Task<Result<std::vector<Source>>> list(CancelToken /*cancel*/) override {
    CO_TRY(manager_.known());
    std::vector<Source> sources;
    for (const auto& [name, volume] : manager_.catalog().volumes) {
      const bool is_being_exported = name.contains(kImageCopyInfix) && volume.labels.contains(kImageCopyLabel);
      if (!block::is_staged(volume) && !is_being_exported)
        sources.push_back({SourceKind::volume, volume.id, name, volume.labels});
    }
    co_return sources;
  }

  Task<Result<std::vector<Snapshot>>> snapshots(Source source, CancelToken /*cancel*/) override {
    co_return snapshots_of(source);
  }

  Task<Result<std::vector<Snapshot>>> snapshot(std::vector<Source> sources, std::string name, ResourceLabels labels,
                                               CancelToken cancel) override {
    std::vector<Snapshot> taken;
    if (sources.empty()) co_return taken;
    std::vector<std::string> volumes(sources.size());
    std::ranges::transform(sources, volumes.begin(), volume_reference);
    block::NewSnapshot wanted(name);
    wanted.labels = labels;
    // No retries: each would pause the volumes again, and delay the snapshots of others.
    const Result<void> created = co_await manager_.snapshot(std::move(volumes), wanted, access(cancel).context());
    if (!created && created.code() != Errc::already_exists) co_return created.error();
    for (const Source& source : sources) {
      CO_TRY(const std::vector<Snapshot> all, snapshots_of(source));
      const auto found = std::ranges::find(all, name, &Snapshot::name);
      if (found == all.end() || (!taken.empty() && found->created_unix_ns != taken.front().created_unix_ns)) {
        co_return Error(Errc::already_exists,
                        fmt::format("the group's snapshot '{}' was taken without volume '{}'", name, source.name));
      }
      if (found->labels != labels) {
        co_return Error(Errc::already_exists,
                        fmt::format("volume '{}' already has another snapshot '{}'", source.name, name));
      }
      taken.push_back(*found);
    }
    co_return taken;
  }

  Task<Result<void>> remove_snapshot(Source source, std::string name, CancelToken cancel) override {
    const auto removed = co_await manager_.remove_snapshot(volume_reference(source), name, access(cancel).context());
    co_return removed.code() == Errc::not_found ? Result<void>() : removed;
  }

  Task<Result<void>> hold(Source source, std::string holder, std::set<std::string> names, CancelToken cancel) override {
    CO_TRY(manager_.known());
    const std::string label = fmt::format("{}{}", block::kHoldLabelPrefix, holder);
    std::vector<std::string> to_change;
    for (const block::SnapshotRecord* snapshot : manager_.catalog().snapshots_of(source.id)) {
      if (!manager_.settled() || snapshot->labels.contains(label) != names.contains(snapshot->name))
        to_change.push_back(snapshot->name);
    }
    const VolumeAccess calls = access(cancel);
    for (const std::string& name : to_change) {
      const auto revise = [&](ResourceLabels labels) -> Result<ResourceLabels> {
        labels.erase(label);
        if (names.contains(name)) labels[label] = "true";
        return labels;
      };
      Result<void> changed = co_await calls.retry([&](client::CallContext context) {
        return manager_.label_snapshot(volume_reference(source), name, revise, context);
      });
      if (!changed && changed.code() != Errc::not_found) co_return changed;
    }
    co_return Result<void>();
  }

  Task<Result<Captured>> capture(Source source, Snapshot snapshot, Upload upload, Work work) override {
    return capture_volume(access(work.cancel), std::move(source), std::move(snapshot), std::move(upload), work);
  }

  Task<Result<void>> restore(Restore restore, Work work) override {
    return restore_volume(access(work.cancel), std::move(restore), work);
  }

  Task<Result<bool>> has_lost_copy(RestoreTarget /*target*/, Work work) override {
    CO_TRY(manager_.known());
    const std::string job = work.job.to_string();
    for (const auto& [name, volume] : manager_.catalog().volumes) {
      if (block::is_staged(volume) && name.contains(job)) co_return manager_.may_have_lost(volume);
    }
    co_return !manager_.staged().is_published(work.job);
  }

  Task<Result<std::string>> completed_backup(RestoreTarget /*target*/, Work work) override {
    CO_TRY(manager_.known());
    co_return manager_.staged().completed_backup(work.job);
  }

  Task<Result<void>> publish(RestoreTarget target, Work work) override {
    const VolumeAccess calls = access(work.cancel);
    co_return co_await calls.retry([&](client::CallContext context) {
      return manager_.staged().publish(work.job, target.name, target.attach, context);
    });
  }

  Task<Result<void>> discard(RestoreTarget /*target*/, Work work) override {
    const VolumeAccess calls = access(work.cancel);
    co_return co_await calls.retry(
        [&](client::CallContext context) { return manager_.staged().discard(work.job, context); });
  }

 private:
  VolumeAccess access(CancelToken cancel) const { return {services_, environment_, cancel}; }

  // Oldest first.
  Result<std::vector<Snapshot>> snapshots_of(const Source& source) const {
    TRY(manager_.known());
    const block::VolumeRecord* volume = manager_.catalog().find(source.id);
    if (volume == nullptr) return Error(Errc::not_found, fmt::format("volume '{}' has been removed", source.name));
    const uint64_t last_loss = block::last_data_loss(services_.client, volume->layer.pool());
    std::vector<Snapshot> found;
    auto records = manager_.catalog().snapshots_of(source.id);
    std::ranges::sort(records, {}, [](const auto* one) { return std::pair(one->layer, one->created_unix_ns); });
    for (const block::SnapshotRecord* record : records) {
      const VolumeSnapshotIdentity identity{volume->layer.family, record->layer, record->created_unix_ns, last_loss};
      found.push_back({record->name, identity.encode(), record->created_unix_ns, record->labels, last_loss});
      std::erase_if(found.back().labels,
                    [](const auto& label) { return label.first.starts_with(block::kHoldLabelPrefix); });
    }
    return found;
  }

  const Environment environment_;
  const VolumeServices services_;
  block::VolumeManager& manager_;
};

}  // namespace

std::unique_ptr<Driver> make_volume_driver(const Environment& environment, const VolumeServices& services) {
  return std::make_unique<VolumeDriver>(environment, services);
}

}  // namespace cairn::backup
