// VolumeManager: an administrator's changes to volumes and snapshots. volume_manager.h describes the calls.
//
// Invariants:
// - Each call is one change of the catalog, and pauses every volume that gets another layer.
// - Ids and times are chosen outside the editors, which may run twice.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "block/direct/guest_record.h"
#include "block/edit_steps.h"
#include "block/manager/loss_acceptance.h"
#include "block/targets/member_numbers.h"
#include "block/volume_manager.h"
#include "control/cluster_map.h"
#include "control/pool_names.h"

namespace cairn::block {
namespace {

Result<SnapshotRecord> find_snapshot(const Catalog& catalog, const VolumeRecord& volume, const std::string& name) {
  const auto at = catalog.snapshots.find({volume.id, name});
  if (at == catalog.snapshots.end()) {
    return Error(Errc::not_found, fmt::format("volume '{}' has no snapshot '{}'", volume.name, name));
  }
  return at->second;
}

Result<void> check_not_held(const VolumeRecord& volume, const SnapshotRecord& snapshot) {
  for (const auto& [label, value] : snapshot.labels) {
    if (!label.starts_with(kHoldLabelPrefix)) continue;
    return Error(Errc::condition_failed,
                 fmt::format("snapshot '{}@{}' is held for incremental backups to remote '{}': make a newer backup, "
                             "or remove the snapshot's label '{}'",
                             volume.name, snapshot.name, label.substr(kHoldLabelPrefix.size()), label));
  }
  return {};
}

// Also finds a staged volume by name, since a recovery of the catalog can leave one without its job.
Result<VolumeRecord> find_removable_volume(const Catalog& catalog, const std::string& name) {
  if (const auto at = catalog.volumes.find(name); at != catalog.volumes.end()) return at->second;
  return find_volume(catalog, name);
}

// What the volume has now stays in its present layer, and it goes on in a new one.
Result<void> freeze_layer(CatalogEdit& edit, VolumeRecord volume) {
  edit.pauses.insert(volume.id);
  TRY(volume.layer, add_layer(edit, volume.layer.family, volume.layer.number));
  edit.put(std::move(volume));
  return {};
}

Result<void> make_clone(CatalogEdit& edit, const NewVolume& wanted, VolumeRecord& clone) {
  TRY(const VolumeRecord source, find_volume(edit.next(), wanted.source_volume));
  SnapshotRecord state{.layer = source.layer.number, .bytes = source.bytes};
  clone.source = source.name;
  clone.source_id = source.id;
  if (wanted.source_snapshot.empty()) {
    TRY(freeze_layer(edit, source));
  } else {
    TRY(state, find_snapshot(edit.next(), source, wanted.source_snapshot));
    clone.source += "@" + state.name;
  }
  if (wanted.bytes != 0 && wanted.bytes != state.bytes) {
    return Error(Errc::invalid_argument, "a clone is created with the size of its source: resize it afterwards");
  }
  clone.bytes = state.bytes;
  clone.width = source.width;
  clone.has_explicit_width = source.has_explicit_width;
  clone.block_bytes = source.block_bytes;
  TRY(clone.layer, add_layer(edit, source.layer.family, state.layer));
  return {};
}

}  // namespace

Task<Result<void>> VolumeManager::create(NewVolume wanted, CallContext context) {
  const std::set<uint32_t> stale = co_await numbers_.prepare_attachment(wanted.target.value_or(""), context.cancel);
  const Id128 id = Id128::random(loop_.rng());
  const Id128 target_id = Id128::random(loop_.rng());
  CO_TRY(const control::PoolId pool, control::replicated_pool_named(client_.map(), wanted.pool));
  const uint64_t random = loop_.rng().next();
  const PoolSurvey survey = co_await widths_.survey_for(&wanted, pool);
  const int64_t now = wall_.unix_ns();
  Result<void> created = co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(check_name("volume", wanted.name));
        if (edit.next().volumes.contains(wanted.name)) {
          return Error(Errc::already_exists, fmt::format("volume '{}' already exists", wanted.name));
        }
        VolumeRecord volume{.id = id,
                            .name = wanted.name,
                            .bytes = wanted.bytes,
                            .block_bytes = wanted.block_bytes,
                            .created_unix_ns = now,
                            .labels = wanted.labels};
        if (wanted.source_volume.empty()) {
          TRY(widths_.place(edit, volume, wanted.width, pool, survey, random));
        } else {
          TRY(make_clone(edit, wanted, volume));
          if (!wanted.pool.empty() && pool != volume.layer.pool()) {
            return Error(Errc::invalid_argument,
                         "a clone shares its source's data, and stays in that pool; to copy a "
                         "volume to another pool, use cairn volume export and import");
          }
        }
        if (wanted.width) TRY(VolumeWidths::set_explicit(volume, *wanted.width));
        TRY(check_size(volume.bytes, volume.block_bytes));
        edit.put(std::move(volume));
        if (!wanted.target) return {};
        if (!edit.next().targets.contains(*wanted.target)) TRY(add_target(edit, target_id, *wanted.target));
        return add_member(edit, *wanted.target, id, 0, stale);
      },
      context);
  if (created) widths_.announce();
  co_return created;
}

Task<Result<void>> VolumeManager::accept_loss(std::string name, CallContext context) {
  return changes_.change(
      [this, name = std::move(name)](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord volume, find_volume(edit.next(), name));
        return accept_loss_of(edit, volume, PoolLosses(client_, {}));
      },
      context);
}

Task<Result<void>> VolumeManager::rename(std::string name, std::string to, CallContext context) {
  return changes_.change(
      [name = std::move(name), to = std::move(to)](CatalogEdit& edit) -> Result<void> {
        TRY(check_name("volume", to));
        TRY(VolumeRecord volume, find_volume(edit.next(), name));
        if (edit.next().volumes.contains(to)) {
          return Error(Errc::already_exists, fmt::format("volume '{}' already exists", to));
        }
        edit.erase(volume);
        volume.name = to;
        edit.put(std::move(volume));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::limit(std::string name, Revise<Limits> revise, CallContext context) {
  return changes_.change(
      [name = std::move(name), revise = std::move(revise)](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord volume, find_volume(edit.next(), name));
        TRY(volume.limits, revise(volume.limits));
        TRY(check(volume.limits));
        edit.put(std::move(volume));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::label(std::string name, Revise<ResourceLabels> revise, CallContext context) {
  co_return co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord volume, find_volume(edit.next(), name));
        TRY(volume.labels, revise(volume.labels));
        edit.put(std::move(volume));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::remove(std::string name, bool with_snapshots, CallContext context) {
  return changes_.change(
      [name = std::move(name), with_snapshots](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord volume, find_removable_volume(edit.next(), name));
        const Id128 id = volume.id;
        const std::vector<const SnapshotRecord*> snapshots = edit.next().snapshots_of(id);
        if (!snapshots.empty() && !with_snapshots) {
          return Error(Errc::condition_failed,
                       fmt::format("volume '{}' has {} snapshots: remove them first, or together with the volume", name,
                                   snapshots.size()));
        }
        for (const SnapshotRecord* snapshot : snapshots) edit.erase(*snapshot);
        for (const auto& [target_name, number] : edit.next().places_of(id)) {
          TRY(TargetRecord target, find_target(edit.next(), target_name));
          detach_member(target, id);
          edit.put(std::move(target));
        }
        if (const auto at = edit.next().reservations.find(id); at != edit.next().reservations.end()) {
          edit.erase(at->second);
        }
        edit.erase(volume);
        edit.pauses.insert(id);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::snapshot(std::vector<std::string> volumes, NewSnapshot snapshot,
                                           CallContext context) {
  const int64_t now = wall_.unix_ns();
  co_return co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(check_name("snapshot", snapshot.name));
        if (volumes.empty()) return Error(Errc::invalid_argument, "a snapshot needs at least one volume");
        for (const std::string& name : volumes) {
          TRY(VolumeRecord volume, find_volume(edit.next(), name));
          if (edit.pauses.contains(volume.id) || std::ranges::count(volumes, name) > 1) {
            return Error(Errc::invalid_argument, fmt::format("volume '{}' is named twice", name));
          }
          if (edit.next().snapshots.contains({volume.id, snapshot.name})) {
            return Error(Errc::already_exists,
                         fmt::format("volume '{}' already has a snapshot '{}'", name, snapshot.name));
          }
          edit.put(SnapshotRecord{.volume = volume.id,
                                  .name = snapshot.name,
                                  .layer = volume.layer.number,
                                  .bytes = volume.bytes,
                                  .created_unix_ns = now,
                                  .labels = snapshot.labels});
          TRY(freeze_layer(edit, std::move(volume)));
        }
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::label_snapshot(std::string volume, std::string snapshot,
                                                 Revise<ResourceLabels> revise, CallContext context) {
  co_return co_await changes_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord of, find_volume(edit.next(), volume));
        TRY(SnapshotRecord record, find_snapshot(edit.next(), of, snapshot));
        TRY(record.labels, revise(record.labels));
        edit.put(std::move(record));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::remove_snapshot(std::string volume, std::string snapshot, CallContext context) {
  return changes_.change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord of, find_volume(edit.next(), volume));
        TRY(const SnapshotRecord gone, find_snapshot(edit.next(), of, snapshot));
        TRY(check_not_held(of, gone));
        edit.erase(gone);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::roll_back(std::string volume, std::string snapshot, CallContext context) {
  return changes_.change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord of, find_volume(edit.next(), volume));
        TRY(const SnapshotRecord to, find_snapshot(edit.next(), of, snapshot));
        TRY(of.layer, add_layer(edit, of.layer.family, to.layer));
        of.bytes = to.bytes;
        edit.receipt = void_offer(of.id, of.layer.number);
        edit.pauses.insert(of.id);
        edit.put(std::move(of));
        return {};
      },
      context);
}

}  // namespace cairn::block
