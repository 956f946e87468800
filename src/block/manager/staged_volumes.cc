#include "block/manager/staged_volumes.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/assert.h"
#include "base/decimal.h"
#include "base/internal_labels.h"
#include "base/log.h"
#include "block/edit_steps.h"
#include "block/manager/requests.h"
#include "block/pool_losses.h"
#include "control/cluster_map.h"
#include "control/pool_names.h"

namespace cairn::block {
namespace {

constexpr const char* kStagedJobLabel = "cairn/staged";
constexpr const char* kRestoredByLabel = "cairn/restored-by";
// On the volume, the backup that is being written. On its snapshot, the one that is complete.
constexpr const char* kRestoreBackupLabel = "cairn/restore-backup";
constexpr const char* kRestoreBaseLabel = "cairn/restore-base";
constexpr const char* kRestorePositionLabel = "cairn/restore-position";
constexpr const char* kCompleteSnapshot = "complete";

std::string staged_prefix(Id128 job) { return fmt::format(".job-{}-", job.to_string()); }
std::string staged_restore_name(Id128 job) { return staged_prefix(job) + "restore"; }

std::string label_or_empty(const ResourceLabels& labels, const char* name) {
  const auto found = labels.find(name);
  return found == labels.end() ? "" : found->second;
}

std::optional<VolumeRecord> find_staged(const Catalog& catalog, const std::string& name) {
  const auto found = catalog.volumes.find(name);
  return found == catalog.volumes.end() ? std::nullopt : std::optional(found->second);
}

Result<VolumeRecord> find_attempt(const Catalog& catalog, Id128 id) {
  if (const VolumeRecord* volume = catalog.find(id)) return *volume;
  return Error(Errc::not_found, "the restore's temporary volume has been removed or taken over by a later attempt");
}

// None also if it may have lost data.
std::optional<SnapshotRecord> complete_content(const Catalog& catalog, const VolumeRecord& volume,
                                               const PoolLosses& losses) {
  const auto found = catalog.snapshots.find({volume.id, kCompleteSnapshot});
  if (found == catalog.snapshots.end() || losses.affect(catalog.chain({volume.layer.family, found->second.layer})))
    return std::nullopt;
  return found->second;
}

// The record is a copy, because the catalog's own is erased.
void erase_staged(CatalogEdit& edit, VolumeRecord volume) {
  ASSERT(is_staged(volume));
  for (const SnapshotRecord* snapshot : edit.next().snapshots_of(volume.id)) edit.erase(*snapshot);
  edit.pauses.insert(volume.id);
  edit.erase(volume);
}

// Replaces `old` with `next`, which continues its work, starts from its complete content, or starts empty.
Result<RestoreAttempt> take_over_restore(CatalogEdit& edit, const VolumeRecord& old, VolumeRecord next,
                                         const StagedContent& content, const PoolLosses& losses) {
  if (old.block_bytes != content.block_bytes)
    return Error(Errc::invalid_argument, "the backup has another block size than the standby volume");
  std::optional<SnapshotRecord> complete = complete_content(edit.next(), old, losses);
  const std::string complete_backup = complete ? label_or_empty(complete->labels, kRestoreBackupLabel) : "";
  if (complete_backup == content.backup) return RestoreAttempt();

  const std::string old_base = label_or_empty(old.labels, kRestoreBaseLabel);
  uint32_t parent = 0;
  if (label_or_empty(old.labels, kRestoreBackupLabel) == content.backup &&
      (old_base.empty() || old_base == content.base) && !losses.affect(edit.next().chain(old.layer))) {
    parent = old.layer.number;
    next.bytes = old.bytes;
    next.labels = old.labels;
  } else if (complete && complete_backup == content.base) {
    parent = complete->layer;
    // The caller clears the range beyond a smaller size, which a later backup may include again.
    next.bytes = std::max(content.bytes, complete->bytes);
    next.labels[kRestoreBaseLabel] = content.base;
  }
  next.width = old.width;
  next.has_explicit_width = old.has_explicit_width;
  next.limits = old.limits;
  TRY(next.layer, add_layer(edit, old.layer.family, parent));
  erase_staged(edit, old);
  edit.put(next);
  if (complete) {
    complete->volume = next.id;
    edit.put(*complete);
  }
  return RestoreAttempt{.volume = next.id,
                        .has_base = next.labels.contains(kRestoreBaseLabel),
                        .position = parse_decimal(label_or_empty(next.labels, kRestorePositionLabel)).value_or(0)};
}

}  // namespace

Task<Result<Id128>> StagedVolumes::clone(Id128 job, SnapshotRecord snapshot, CallContext context) {
  VolumeRecord clone{.id = Id128::random(loop_.rng()),
                     .name = staged_prefix(job) + snapshot.volume.to_string().substr(0, 24),
                     .bytes = snapshot.bytes,
                     .created_unix_ns = wall_.unix_ns(),
                     .labels = {{kStagedJobLabel, job.to_string()}},
                     .source_id = snapshot.volume};
  const auto editor = [&](CatalogEdit& edit) -> Result<void> {
    const auto found = edit.next().snapshots.find({snapshot.volume, snapshot.name});
    if (found == edit.next().snapshots.end() || found->second.layer != snapshot.layer)
      return Error(Errc::not_found, fmt::format("snapshot '{}' has been removed", snapshot.name));
    const VolumeRecord source = *edit.next().find(snapshot.volume);
    clone.block_bytes = source.block_bytes;
    clone.width = source.width;
    TRY(clone.layer, add_layer(edit, source.layer.family, snapshot.layer));
    if (const auto old = find_staged(edit.next(), clone.name)) erase_staged(edit, *old);
    edit.put(clone);
    return {};
  };
  CO_TRY(co_await changes_.change(editor, context));
  co_return clone.id;
}

Task<Result<void>> StagedVolumes::remove(Id128 volume, CallContext context) {
  return changes_.change(
      [volume](CatalogEdit& edit) -> Result<void> {
        if (const VolumeRecord* found = edit.next().find(volume)) erase_staged(edit, *found);
        return {};
      },
      context);
}

Task<Result<RestoreAttempt>> StagedVolumes::begin_restore(StagedContent content, CallContext context) {
  ASSERT(!content.backup.empty());
  CO_TRY(check_size(content.bytes, content.block_bytes));
  CO_TRY(check(content.limits));
  CO_TRY(const control::PoolId pool, control::replicated_pool_named(client_.map(), content.pool));
  const NewVolume wanted{.bytes = content.bytes, .width = content.width};
  const PoolSurvey survey = co_await widths_.survey_for(&wanted, pool);
  const uint64_t random = loop_.rng().next();
  const VolumeRecord empty{
      .id = Id128::random(loop_.rng()),
      .name = staged_restore_name(content.job),
      .bytes = content.bytes,
      .block_bytes = content.block_bytes,
      .created_unix_ns = wall_.unix_ns(),
      .labels = {{kStagedJobLabel, content.job.to_string()}, {kRestoreBackupLabel, content.backup}}};
  RestoreAttempt attempt{.volume = empty.id};
  const auto editor = [&](CatalogEdit& edit) -> Result<void> {
    if (const auto old = find_staged(edit.next(), empty.name)) {
      TRY(attempt, take_over_restore(edit, *old, empty, content, PoolLosses(client_)));
      return {};
    }
    VolumeRecord volume = empty;
    TRY(widths_.place(edit, volume, content.width, pool, survey, random));
    volume.has_explicit_width = content.width.has_value();
    edit.put(std::move(volume));
    return {};
  };
  CO_TRY(co_await changes_.change(editor, context));
  widths_.announce();
  co_return attempt;
}

Task<Result<void>> StagedVolumes::save_position(Id128 volume, uint64_t position, CallContext context) {
  return changes_.change(
      [volume, position](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord record, find_attempt(edit.next(), volume));
        record.labels[kRestorePositionLabel] = std::to_string(position);
        edit.put(std::move(record));
        return {};
      },
      context);
}

Task<Result<void>> StagedVolumes::complete_restore(Id128 volume, StagedContent content, CallContext context) {
  const int64_t now = wall_.unix_ns();
  content.labels[kRestoreBackupLabel] = content.backup;
  const auto editor = [&](CatalogEdit& edit) -> Result<void> {
    TRY(VolumeRecord record, find_attempt(edit.next(), volume));
    if (PoolLosses(client_).affect(edit.next().chain(record.layer)))
      return Error(Errc::io_error, "the pool lost data during the restore: see cairn health, then restore again");
    if (!record.labels.contains(kRestoreBackupLabel)) return {};
    edit.put(SnapshotRecord{.volume = volume,
                            .name = kCompleteSnapshot,
                            .layer = record.layer.number,
                            .bytes = content.bytes,
                            .created_unix_ns = now,
                            .labels = content.labels});
    record.labels = {{kStagedJobLabel, content.job.to_string()}};
    record.limits = content.limits;
    TRY(record.layer, add_layer(edit, record.layer.family, record.layer.number));
    edit.pauses.insert(volume);
    edit.put(std::move(record));
    return {};
  };
  co_return co_await changes_.change(editor, context);
}

std::string StagedVolumes::completed_backup(Id128 job) const {
  const Catalog& catalog = changes_.catalog();
  const auto staged = find_staged(catalog, staged_restore_name(job));
  const auto complete = staged ? complete_content(catalog, *staged, PoolLosses(client_)) : std::nullopt;
  return complete ? label_or_empty(complete->labels, kRestoreBackupLabel) : "";
}

Task<Result<void>> StagedVolumes::publish(Id128 job, std::string name, bool attach, CallContext context) {
  CO_TRY(check_name("volume", name));
  const std::string target = attach ? "default" : "";
  const std::set<uint32_t> stale = co_await numbers_.prepare_attachment(target, context.cancel);
  const Id128 id = Id128::random(loop_.rng());
  const Id128 target_id = Id128::random(loop_.rng());
  const int64_t now = wall_.unix_ns();
  Result<void> attached;
  const auto editor = [&](CatalogEdit& edit) -> Result<void> {
    const auto staged = find_staged(edit.next(), staged_restore_name(job));
    if (!staged && is_published(job)) return {};
    const auto complete = staged ? complete_content(edit.next(), *staged, PoolLosses(client_)) : std::nullopt;
    if (!complete) {
      return Error(Errc::condition_failed,
                   fmt::format("the restored copy of volume '{}' is incomplete or has lost data: restore again", name));
    }
    if (edit.next().volumes.contains(name))
      return Error(Errc::already_exists, fmt::format("volume '{}' already exists: rename or remove it", name));
    VolumeRecord volume = *staged;
    volume.id = id;
    volume.name = name;
    volume.bytes = complete->bytes;
    volume.created_unix_ns = now;
    volume.labels = complete->labels;
    volume.labels["cairn/restored-from"] = label_or_empty(complete->labels, kRestoreBackupLabel);
    volume.labels.erase(kRestoreBackupLabel);
    const bool had_default_access = volume.labels.erase(kDefaultAccessLabel) > 0;
    volume.labels[kRestoredByLabel] = job.to_string();
    TRY(volume.layer, add_layer(edit, volume.layer.family, complete->layer));
    erase_staged(edit, *staged);
    edit.put(std::move(volume));
    if (!attach || !had_default_access) return {};
    const auto existing = edit.next().targets.find(target);
    const bool exists = existing != edit.next().targets.end();
    if (has_open_networks_ || (exists && !existing->second.hosts.empty())) {
      attached = Error(Errc::permission_denied, "other machines can use the target 'default'; see cairn target attach");
      return {};
    }
    if (!exists) TRY(add_target(edit, target_id, target));
    // A full target is no reason to give up the restored data.
    attached = add_member(edit, target, id, 0, stale);
    return {};
  };
  CO_TRY(co_await changes_.change(editor, context));
  if (!attached) LOG(warn, "volume {} is restored, but not attached: {}", name, attached.error().to_string());
  co_return Result<void>();
}

// Not by name, since the volume may have been renamed.
bool StagedVolumes::is_published(Id128 job) const {
  const std::string label = kRestoredByLabel;
  const std::string value = job.to_string();
  return std::ranges::any_of(changes_.catalog().volumes, [&](const auto& entry) {
    const auto found = entry.second.labels.find(label);
    return found != entry.second.labels.end() && found->second == value;
  });
}

Task<Result<void>> StagedVolumes::discard(Id128 job, CallContext context) {
  return changes_.change(
      [prefix = staged_prefix(job)](CatalogEdit& edit) -> Result<void> {
        while (true) {
          const auto next = edit.next().volumes.lower_bound(prefix);
          if (next == edit.next().volumes.end() || !next->first.starts_with(prefix)) return {};
          erase_staged(edit, next->second);
        }
      },
      context);
}

}  // namespace cairn::block
