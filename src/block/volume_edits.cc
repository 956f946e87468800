// What users do to volumes, snapshots and targets, as edits of the catalog.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/typed_text.h"
#include "block/mapped_chunks.h"
#include "block/member_numbers.h"
#include "block/pool_losses.h"
#include "block/target_names.h"
#include "block/volume_manager.h"
#include "control/pool_names.h"

namespace cairn::block {
namespace {

constexpr size_t kMaxName = 64;
// Each lengthens the way to what was written before them all.
constexpr size_t kMaxLayers = 1000;

Result<void> check_name(std::string_view what, std::string_view name) {
  const auto fits = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '.' ||
           c == '_';
  };
  if (name.empty() || name.size() > kMaxName || !std::ranges::all_of(name, fits) || name.front() == '-' ||
      name.front() == '.') {
    return Error(Errc::invalid_argument, fmt::format("'{}' is not a valid {} name: use 1 to {} of A-Z, a-z, 0-9, '-', "
                                                     "'.' and '_', and don't begin with '-' or '.'",
                                                     name, what, kMaxName));
  }
  return {};
}

// It becomes part of an NQN and an IQN, which are compared without regard to case.
Result<void> check_target_name(std::string_view name) {
  TRY(check_name("target", name));
  const auto fits = [](char c) { return (c < 'A' || c > 'Z') && c != '_'; };
  if (!std::ranges::all_of(name, fits)) {
    return Error(Errc::invalid_argument,
                 fmt::format("'{}' is not a valid target name: upper-case letters and '_' are not allowed", name));
  }
  return {};
}

Result<void> check_size(uint64_t bytes, uint32_t block_bytes) {
  if (block_bytes != 512 && block_bytes != 4096) {
    return Error(Errc::invalid_argument, "the block size must be 512 or 4096 bytes");
  }
  if (bytes == 0) return Error(Errc::invalid_argument, "a volume's size can't be 0");
  if (bytes > kMaxVolumeBytes) return Error(Errc::invalid_argument, "the maximum volume size is 1 PiB");
  if (bytes % block_bytes != 0) {
    return Error(Errc::invalid_argument,
                 fmt::format("the size must be a multiple of {} bytes, and {} is not; the next multiple is {}",
                             block_bytes, bytes, (bytes / block_bytes + 1) * block_bytes));
  }
  return {};
}

Result<VolumeRecord> find_volume(const Catalog& catalog, std::string_view name) {
  const auto at = catalog.volumes.find(name);
  if (at == catalog.volumes.end()) return Error(Errc::not_found, fmt::format("there is no volume '{}'", name));
  return at->second;
}

Result<TargetRecord> find_target(const Catalog& catalog, std::string_view name) {
  const auto at = catalog.targets.find(name);
  if (at == catalog.targets.end()) return Error(Errc::not_found, fmt::format("there is no target '{}'", name));
  return at->second;
}

Result<SnapshotRecord> find_snapshot(const Catalog& catalog, const VolumeRecord& volume, const std::string& name) {
  const auto at = catalog.snapshots.find({volume.id, name});
  if (at == catalog.snapshots.end()) {
    return Error(Errc::not_found, fmt::format("volume '{}' has no snapshot '{}'", volume.name, name));
  }
  return at->second;
}

Result<LayerId> add_layer(CatalogEdit& edit, uint64_t family, uint32_t parent) {
  if (parent != 0 && edit.next().chain({family, parent}).size() >= kMaxLayers) {
    return Error(Errc::too_large, fmt::format("a volume can have at most {} snapshots: remove some first", kMaxLayers));
  }
  const LayerId id{family, std::max(edit.next().next_layer(family), edit.used_layers[family] + 1)};
  edit.put(LayerRecord{.id = id, .parent = parent, .since = edit.epoch});
  return id;
}

Result<void> add_member(CatalogEdit& edit, const std::string& name, Id128 volume, uint32_t number,
                        const std::set<uint32_t>& stale) {
  TRY(TargetRecord target, find_target(edit.next(), name));
  TRY(attach_member(target, volume, number, stale));
  edit.put(std::move(target));
  return {};
}

// Drains the volume also if it is not a member.
Result<void> remove_member(CatalogEdit& edit, const std::string& target, const std::string& volume) {
  const Result<VolumeRecord> member = find_volume(edit.next(), volume);
  if (member) edit.drains.insert(member->id);
  TRY(TargetRecord from, find_target(edit.next(), target));
  if (!member) return member.error();
  if (!detach_member(from, member->id)) {
    return Error(Errc::not_found, fmt::format("volume '{1}' is not attached to target '{0}'", target, volume));
  }
  edit.put(std::move(from));
  return {};
}

void drain_members(CatalogEdit& edit, const TargetRecord& target) {
  for (const auto& [number, volume] : target.members) edit.drains.insert(volume);
}

Result<void> add_target(CatalogEdit& edit, Id128 id, const std::string& name) {
  TRY(check_target_name(name));
  if (edit.next().targets.contains(name)) {
    return Error(Errc::already_exists, fmt::format("target '{}' already exists", name));
  }
  edit.put(TargetRecord{.id = id, .name = name, .name_tag = name_tag_of(id)});
  return {};
}

}  // namespace

Task<std::set<uint32_t>> VolumeManager::stale_numbers(std::string target) {
  std::set<uint32_t> stale;
  const auto found = catalog_.targets.find(target);
  if (found == catalog_.targets.end() || !may_reuse_numbers(found->second)) co_return stale;
  const Activities activities = co_await activity();
  for (const HostSession& session : activities.sessions) {
    if (session.target == target) stale.insert(session.stale_numbers.begin(), session.stale_numbers.end());
  }
  co_return stale;
}

Task<Result<void>> VolumeManager::create(NewVolume wanted, CallContext context) {
  co_await limit_forgettable_numbers(context.cancel);
  const std::set<uint32_t> stale = co_await stale_numbers(wanted.target.value_or(""));
  const Id128 id = Id128::random(context_.loop.rng());
  const Id128 target_id = Id128::random(context_.loop.rng());
  CO_TRY(const control::PoolId pool, control::replicated_pool_named(context_.client.map(), wanted.pool));
  const uint64_t family = family_in(pool, context_.loop.rng().next());
  const int64_t now = context_.wall.unix_ns();
  co_return co_await change(
      [=, wanted = std::move(wanted)](CatalogEdit& edit) -> Result<void> {
        TRY(check_name("volume", wanted.name));
        if (edit.next().volumes.contains(wanted.name)) {
          return Error(Errc::already_exists, fmt::format("volume '{}' already exists", wanted.name));
        }
        VolumeRecord volume{.id = id,
                            .name = wanted.name,
                            .bytes = wanted.bytes,
                            .block_bytes = wanted.block_bytes,
                            .created_unix_ns = now};
        if (wanted.source_volume.empty()) {
          TRY(volume.layer, add_layer(edit, family, 0));
        } else {
          TRY(const VolumeRecord source, find_volume(edit.next(), wanted.source_volume));
          TRY(const SnapshotRecord snapshot, find_snapshot(edit.next(), source, wanted.source_snapshot));
          if (!wanted.pool.empty() && pool != source.layer.pool()) {
            return Error(Errc::invalid_argument,
                         "a clone shares its source's data, and stays in that pool; to copy a "
                         "volume to another pool, use cairn volume export and import");
          }
          if (volume.bytes == 0) volume.bytes = snapshot.bytes;
          if (volume.bytes != snapshot.bytes) {
            return Error(Errc::invalid_argument,
                         "a clone is created with the size of its source: resize it afterwards");
          }
          volume.block_bytes = source.block_bytes;
          volume.source = wanted.source_volume + "@" + wanted.source_snapshot;
          TRY(volume.layer, add_layer(edit, source.layer.family, snapshot.layer));
        }
        TRY(check_size(volume.bytes, volume.block_bytes));
        edit.put(std::move(volume));
        if (!wanted.target) return {};
        if (!edit.next().targets.contains(*wanted.target)) TRY(add_target(edit, target_id, *wanted.target));
        return add_member(edit, *wanted.target, id, 0, stale);
      },
      context);
}

std::string_view VolumeManager::pool_of(const VolumeRecord& volume) const {
  return control::name_of(context_.client.map(), volume.layer.pool());
}

Task<Result<void>> VolumeManager::resize(std::string name, uint64_t bytes, bool may_shrink, CallContext context) {
  CO_TRY(co_await wait_for_turn(context_.loop, &resizing_, context));
  auto done = co_await resize_alone(std::move(name), bytes, may_shrink, context);
  resizing_.give();
  co_return done;
}

Task<Result<void>> VolumeManager::resize_alone(std::string name, uint64_t bytes, bool may_shrink, CallContext context) {
  // What is beyond the size in an old catalog may be in use.
  if (!settled_ || clustered_) CO_TRY(co_await change([](CatalogEdit&) -> Result<void> { return {}; }, context));
  CO_TRY(const VolumeRecord before, find_volume(catalog_, name));
  const std::vector<LayerRecord> layers = catalog_.chain(before.layer);
  CO_TRY(check_size(bytes, before.block_bytes));
  if (bytes < before.bytes && !may_shrink) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("shrinking volume '{}' discards all data beyond {} bytes and must be requested explicitly", name,
                    bytes));
  }
  // What an earlier, larger size has left there must not come back.
  if (bytes > before.bytes) CO_TRY(co_await clear(before, layers, {before.bytes, bytes - before.bytes}, context));
  CO_TRY(co_await change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord volume, find_volume(edit.next(), name));
        if (volume != before) return Error(Errc::busy, "the volume was changed concurrently: try again");
        volume.bytes = bytes;
        edit.put(std::move(volume));
        return {};
      },
      context));
  // The size counts: that the space isn't free yet is no reason to call it failed.
  if (bytes < before.bytes) (void)co_await clear(before, layers, {bytes, before.bytes - bytes}, context);
  co_return Result<void>{};
}

Task<Result<void>> VolumeManager::clear(VolumeRecord volume, std::vector<LayerRecord> layers, Range range,
                                        CallContext context) {
  VolumeInfo info{.id = volume.id, .bytes = range.end(), .block_bytes = volume.block_bytes};
  StoredVolume whole({context_.loop, context_.client, context_.pool, *this}, std::move(info), std::move(layers));
  co_return co_await whole.discard(range, context);
}

Task<Result<uint64_t>> VolumeManager::mapped_bytes(std::string name, CallContext context) {
  CO_TRY(const VolumeRecord volume, find_volume(catalog_, name));
  const uint64_t bytes = volume.bytes;
  CO_TRY(const auto chunks, co_await mapped_chunks(context_.client, catalog_.chain(volume.layer), {}, context));
  uint64_t mapped = 0;
  for (const uint32_t chunk : chunks) {
    const uint64_t begin = std::min(bytes, uint64_t{chunk} * engine::kChunkBytes);
    mapped += std::min<uint64_t>(bytes - begin, engine::kChunkBytes);
  }
  co_return mapped;
}

bool VolumeManager::may_have_lost(const VolumeRecord& volume) const {
  return PoolLosses(context_.client).affect(catalog_.chain(volume.layer));
}

Task<Result<std::vector<std::string>>> VolumeManager::find_lost(std::set<engine::GroupId> unavailable,
                                                                CallContext context) {
  CO_TRY(const Catalog stored, co_await Catalog::load(context_.client, context));
  const PoolLosses losses(context_.client, unavailable);
  std::vector<std::string> names;
  for (const auto& [name, volume] : stored.volumes) {
    if (losses.affect(stored.chain(volume.layer))) names.push_back(name);
  }
  co_return names;
}

Task<Result<void>> VolumeManager::accept_loss(std::string name, CallContext context) {
  return change(
      [name = std::move(name)](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord volume, find_volume(edit.next(), name));
        const std::vector<LayerRecord> layers = edit.next().chain(volume.layer);
        for (LayerRecord layer : layers) {
          layer.since = edit.epoch;
          edit.put(layer);
        }
        edit.pauses = edit.next().readers_of(layers.back().id);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::rename(std::string name, std::string to, CallContext context) {
  return change(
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
  return change(
      [name = std::move(name), revise = std::move(revise)](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord volume, find_volume(edit.next(), name));
        TRY(volume.limits, revise(volume.limits));
        TRY(check(volume.limits));
        edit.put(std::move(volume));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::remove(std::string name, bool with_snapshots, CallContext context) {
  return change(
      [name = std::move(name), with_snapshots](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord volume, find_volume(edit.next(), name));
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

Task<Result<void>> VolumeManager::snapshot(std::vector<std::string> volumes, std::string snapshot,
                                           CallContext context) {
  const int64_t now = context_.wall.unix_ns();
  return change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(check_name("snapshot", snapshot));
        if (volumes.empty()) return Error(Errc::invalid_argument, "a snapshot needs at least one volume");
        for (const std::string& name : volumes) {
          TRY(VolumeRecord volume, find_volume(edit.next(), name));
          if (std::ranges::count(volumes, name) > 1) {
            return Error(Errc::invalid_argument, fmt::format("volume '{}' is named twice", name));
          }
          if (edit.next().snapshots.contains({volume.id, snapshot})) {
            return Error(Errc::already_exists, fmt::format("volume '{}' already has a snapshot '{}'", name, snapshot));
          }
          edit.put(SnapshotRecord{.volume = volume.id,
                                  .name = snapshot,
                                  .layer = volume.layer.number,
                                  .bytes = volume.bytes,
                                  .created_unix_ns = now});
          edit.pauses.insert(volume.id);
          TRY(volume.layer, add_layer(edit, volume.layer.family, volume.layer.number));
          edit.put(std::move(volume));
        }
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::remove_snapshot(std::string volume, std::string snapshot, CallContext context) {
  return change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord of, find_volume(edit.next(), volume));
        TRY(const SnapshotRecord gone, find_snapshot(edit.next(), of, snapshot));
        edit.erase(gone);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::roll_back(std::string volume, std::string snapshot, CallContext context) {
  return change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord of, find_volume(edit.next(), volume));
        TRY(const SnapshotRecord to, find_snapshot(edit.next(), of, snapshot));
        TRY(of.layer, add_layer(edit, of.layer.family, to.layer));
        of.bytes = to.bytes;
        edit.pauses.insert(of.id);
        edit.put(std::move(of));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::join_family(Id128 volume, Id128 relative, CallContext context) {
  return change(
      [=](CatalogEdit& edit) -> Result<void> {
        const VolumeRecord* found = edit.next().find(volume);
        const VolumeRecord* other = edit.next().find(relative);
        if (found == nullptr || other == nullptr) return Error(Errc::not_found, "the volume has been deleted");
        if (found->layer.family == other->layer.family) return {};
        if (found->layer.pool() != other->layer.pool()) {
          return Error(Errc::condition_failed, "the volumes are in different pools");
        }
        edit.if_empty = edit.next().layers.at(found->layer);
        if (edit.if_empty->parent != 0 || !edit.next().snapshots_of(volume).empty()) {
          return Error(Errc::condition_failed, "the volume has snapshots, or is a clone");
        }
        VolumeRecord joined = *found;
        TRY(joined.layer, add_layer(edit, other->layer.family, 0));
        edit.pauses.insert(volume);
        edit.put(std::move(joined));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::create_target(std::string name, CallContext context) {
  const Id128 id = Id128::random(context_.loop.rng());
  return change([=](CatalogEdit& edit) { return add_target(edit, id, name); }, context);
}

Task<Result<void>> VolumeManager::remove_target(std::string name, CallContext context) {
  return change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(const TargetRecord target, find_target(edit.next(), name));
        drain_members(edit, target);
        edit.erase(target);
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::attach(std::string target, std::string volume, uint32_t number, CallContext context) {
  co_await limit_forgettable_numbers(context.cancel);
  const std::set<uint32_t> stale = co_await stale_numbers(target);
  co_return co_await change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(const VolumeRecord member, find_volume(edit.next(), volume));
        return add_member(edit, target, member.id, number, stale);
      },
      context);
}

Task<Result<void>> VolumeManager::detach(std::string target, std::string volume, CallContext context) {
  Result<void> found;
  CO_TRY(co_await change(
      [&](CatalogEdit& edit) -> Result<void> {
        found = remove_member(edit, target, volume);
        return {};
      },
      context));
  co_return found;
}

Task<Result<void>> VolumeManager::admit_host(std::string target, std::string name, Revise<HostEntry> revise,
                                             CallContext context) {
  return change(
      [=](CatalogEdit& edit) -> Result<void> {
        TRY(TargetRecord of, find_target(edit.next(), target));
        const auto known =
            std::ranges::find_if(of.hosts, [&](const HostEntry& one) { return is_same_name(one.name, name); });
        HostEntry before = known == of.hosts.end() ? HostEntry{} : *known;
        before.name = name;
        TRY(const HostEntry host, revise(std::move(before)));
        const auto is_printable = [](char c) { return c > ' ' && c < 0x7f; };
        if (!std::ranges::all_of(host.name, is_printable)) {
          return Error(Errc::invalid_argument, "a host name must not contain spaces or special characters");
        }
        const std::string kind = lower_case(host.name.substr(0, 4));
        if (!host.name.starts_with("nqn.") && kind != "iqn." && kind != "eui." && kind != "naa.") {
          return Error(Errc::invalid_argument,
                       "the host name must be an NQN (/etc/nvme/hostnqn) or an IQN (/etc/iscsi/initiatorname.iscsi)");
        }
        const std::vector<HostEntry> earlier = of.hosts;
        std::erase_if(of.hosts, [&](const HostEntry& entry) { return is_same_name(entry.name, host.name); });
        of.hosts.push_back(host);
        if (may_shut_out_hosts(earlier, of.hosts)) drain_members(edit, of);
        edit.put(std::move(of));
        return {};
      },
      context);
}

Task<Result<void>> VolumeManager::expel_host(std::string target, std::string host, CallContext context) {
  bool found = false;
  CO_TRY(co_await change(
      [&](CatalogEdit& edit) -> Result<void> {
        TRY(TargetRecord of, find_target(edit.next(), target));
        found = std::erase_if(of.hosts, [&](const HostEntry& entry) { return is_same_name(entry.name, host); }) > 0;
        drain_members(edit, of);
        edit.put(std::move(of));
        return {};
      },
      context));
  if (found) co_return Result<void>{};
  co_return Error(Errc::not_found, fmt::format("host '{1}' is not on the access list of target '{0}'", target, host));
}

}  // namespace cairn::block
