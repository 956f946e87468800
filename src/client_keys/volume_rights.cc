#include "client_keys/volume_rights.h"

#include <algorithm>
#include <utility>

#include "block/guest_session.h"
#include "engine/geometry.h"
#include "reactor/turn.h"

namespace cairn::client_keys {
namespace {

// For this long, a node that is cut off from the manager accepts writes to the layer of a new snapshot.
constexpr Duration kTopLayerLifetime = seconds(10);
constexpr Duration kUnusedVolumeLifetime = seconds(600);
constexpr const char* kLayersChanging = "the volume's layers are changing";

}  // namespace

const std::shared_ptr<VolumeRights::Volume>& VolumeRights::entry_of(const Resource& volume) {
  std::shared_ptr<Volume>& entry = volumes_[volume.id];
  if (!entry) {
    entry = std::make_shared<Volume>(loop_);
    entry->record = {.id = volume.id, .name = volume.name};
  }
  entry->used_at = loop_.now();
  return entry;
}

void VolumeRights::expire() {
  std::erase_if(volumes_,
                [this](const auto& one) { return one.second->used_at + kUnusedVolumeLifetime < loop_.now(); });
}

bool VolumeRights::is_known_to_allow(const Volume& volume, Id128 chunk, ChunkAccess access) const {
  const auto layer = block::LayerId::of_chunk(chunk);
  if (access == ChunkAccess::read) return volume.readable.contains(layer);
  if (access == ChunkAccess::wait) return layer.family == volume.record.layer.family;
  return layer == volume.record.layer && loop_.now() < volume.writable_until &&
         volume.announced_layer == announced_layer_(volume.record.id) &&
         uint64_t{block::LayerId::number_of_chunk(chunk)} * engine::kChunkBytes < volume.record.bytes;
}

Task<Result<bool>> VolumeRights::allows(const KeyRecord& key, Id128 chunk, ChunkAccess access,
                                        client::CallContext context) {
  for (const Resource& volume : key.volumes) {
    if (is_known_to_allow(*entry_of(volume), chunk, access)) co_return true;
  }
  std::vector<std::shared_ptr<Volume>> candidates;
  for (const Resource& volume : key.volumes) {
    const bool is_likely = entry_of(volume)->record.layer == block::LayerId::of_chunk(chunk);
    candidates.insert(is_likely ? candidates.begin() : candidates.end(), entry_of(volume));
  }
  for (const auto& volume : candidates) {
    CO_TRY(const bool allowed, co_await ask_catalog(volume, chunk, access, context));
    if (allowed) co_return true;
  }
  co_return false;
}

Task<Result<bool>> VolumeRights::load_record(Volume& volume, CancelToken cancel) {
  const Time until = loop_.now() + kTopLayerLifetime;
  const uint32_t announced = announced_layer_(volume.record.id);
  auto record = co_await block::load_volume_record(client_, volume.record.id, volume.record.name, cancel);
  // A scan can miss a volume that is being renamed.
  if (record.code() == Errc::not_found)
    record = co_await block::load_volume_record(client_, volume.record.id, volume.record.name, cancel);
  if (record.code() == Errc::not_found) co_return false;
  CO_TRY(volume.record, std::move(record));
  volume.writable_until = until;
  volume.announced_layer = announced;
  if (announced != announced_layer_(volume.record.id)) co_return Error(Errc::unavailable, kLayersChanging);
  if (loop_.now() + kTopLayerLifetime / 2 > until)
    co_return Error(Errc::timed_out, "the volume catalog responded late");
  co_return true;
}

Task<Result<bool>> VolumeRights::ask_catalog(std::shared_ptr<Volume> volume, Id128 chunk, ChunkAccess access,
                                             client::CallContext context) {
  CO_TRY(co_await volume->loading.take(1, context.cancel));
  const Turn turn(volume->loading);
  if (is_known_to_allow(*volume, chunk, access)) co_return true;
  CO_TRY(const bool exists, co_await load_record(*volume, context.cancel));
  block::LayerId layer = volume->record.layer;
  if (!exists || layer.family != block::LayerId::of_chunk(chunk).family) co_return false;
  if (access == ChunkAccess::read) {
    std::set<block::LayerId> chain;
    while (layer.number != 0 && chain.insert(layer).second) {
      const std::string key = block::LayerRecord{.id = layer}.key();
      CO_TRY(const auto stored, co_await client_.kv_get(client_.system_group(), key, context));
      if (!stored) co_return Error(Errc::unavailable, kLayersChanging);
      CO_TRY(const auto record, block::LayerRecord::decode(*stored));
      layer.number = record.parent;
    }
    volume->readable = std::move(chain);
  }
  co_return is_known_to_allow(*volume, chunk, access);
}

Task<Result<std::vector<block::VolumeRecord>>> VolumeRights::records(const KeyRecord& key,
                                                                     client::CallContext context) {
  std::vector<block::VolumeRecord> found;
  for (const Resource& resource : key.volumes) {
    const std::shared_ptr<Volume> volume = entry_of(resource);
    CO_TRY(co_await volume->loading.take(1, context.cancel));
    const Turn turn(volume->loading);
    CO_TRY(const bool exists, co_await load_record(*volume, context.cancel));
    if (exists) found.push_back(volume->record);
  }
  std::ranges::sort(found, {}, &block::VolumeRecord::name);
  co_return found;
}

}  // namespace cairn::client_keys
