#include "block/volume_salvage.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>

#include "block/edit_steps.h"
#include "block/layers/layer_walker.h"
#include "block/layers/pool_groups.h"
#include "client/outages.h"
#include "client/pagers.h"

namespace cairn::block {
namespace {

uint64_t volume_offset_of(engine::ChunkId chunk) {
  return uint64_t{LayerId::number_of_chunk(chunk)} * engine::kChunkBytes;
}

Error salvage_source_changed() { return {Errc::busy, "the volume's layers or groups have changed: try again"}; }

}  // namespace

Result<VolumeRecord> VolumeSalvage::find(const std::string& name) const {
  // In an outdated catalog, the layers of other volumes would seem forgotten.
  if (!manager_.known() || !manager_.settled())
    return Error(Errc::unavailable, "the volume catalog is being read again");
  return find_volume(manager_.catalog(), name);
}

bool VolumeSalvage::is_selected(LayerId layer) const {
  return request_.layers.empty() || request_.layers.contains(layer.number);
}

bool VolumeSalvage::is_forgotten(LayerId layer) const { return !manager_.catalog().layers.contains(layer); }

Task<Result<void>> VolumeSalvage::survey(engine::GroupId group, uint64_t family, Plan* plan) {
  for (client::ChunkPager pages(client_, group, LayerId{family, 1}.before_chunk(0), kChunksPerStep); pages.more();) {
    CO_TRY(const auto chunks, co_await pages.next(context_));
    CO_TRY(find(request_.source));  // The manager may have lost its catalog meanwhile.
    for (const engine::ChunkId chunk : chunks) {
      const LayerId layer = LayerId::of_chunk(chunk);
      if (layer.family != family) co_return Result<void>();
      if (!is_forgotten(layer) || !is_selected(layer)) {
        pages.skip_past(layer.chunk(UINT32_MAX));
        continue;
      }
      Layer& found = plan->layers[layer.number];
      found.is_forgotten = true;
      ++found.chunks;
      // The catalog may have forgotten a resize too.
      if (volume_offset_of(chunk) >= plan->bytes) plan->bytes = volume_offset_of(chunk) + engine::kChunkBytes;
    }
  }
  co_return Result<void>();
}

Task<Result<VolumeSalvage::Plan>> VolumeSalvage::plan() {
  CO_TRY(VolumeRecord source, find(request_.source));
  const uint64_t family = source.layer.family;
  CO_TRY(co_await require_pool(client_, source.layer, context_));
  Plan plan{.bytes = source.bytes};
  client::Outages outages(loop_, client_);
  LayerWalker walker(loop_, client_, outages);
  const auto visit = [&](engine::GroupId group) { return survey(group, family, &plan); };
  CO_TRY(co_await walker.for_each_group(source.layer, visit, context_.cancel));
  CO_TRY(source, find(request_.source));
  if (source.layer.family != family) co_return salvage_source_changed();
  for (const auto& [name, other] : manager_.catalog().volumes) {
    if (other.layer.family == family && other.id != source.id && !is_staged(other)) plan.relatives.push_back(name);
  }
  for (auto& [number, layer] : plan.layers)
    layer.is_doubtful = !plan.relatives.empty() || !source.source.empty() || number > source.layer.number;
  for (const LayerRecord& layer : manager_.catalog().chain(source.layer)) {
    if (is_selected(layer.id)) plan.layers[layer.id.number] = Layer();
  }
  for (const uint32_t number : request_.layers) {
    if (!plan.layers.contains(number))
      co_return Error(Errc::not_found, fmt::format("volume '{}' has no layer {}", source.name, number));
  }
  co_return plan;
}

Task<Result<VolumeSalvage::Position>> VolumeSalvage::begin() {
  CO_TRY(const Plan planned, co_await plan());
  CO_TRY(const VolumeRecord source, find(request_.source));
  NewVolume wanted{.name = request_.destination,
                   .bytes = planned.bytes,
                   .block_bytes = source.block_bytes,
                   .target = std::nullopt,
                   .pool = std::string(manager_.pool_of(source)),
                   // It joins the source's family next, and needs no groups of its own.
                   .width = source.layer.window() ? 1 : kWidthAll};
  CO_TRY(co_await manager_.create(std::move(wanted), context_));
  CO_TRY(const VolumeRecord created, find(request_.destination));
  CO_TRY(co_await manager_.join_family(created.id, source.id, context_));
  CO_TRY(const VolumeRecord joined, find(request_.destination));
  co_return Position{.chunk = joined.layer.chunk(0)};
}

// The layers are listed from the oldest on, because the cleaner moves chunks in that direction.
Task<Result<VolumeSalvage::Versions>> VolumeSalvage::newest_versions(Position from, std::vector<LayerRecord> chain) {
  const uint32_t first = LayerId::number_of_chunk(from.chunk);
  Versions versions;
  for (LayerId layer{chain.front().id.family, 1}; layer.number != 0;) {
    CO_TRY(const auto chunks,
           co_await client_.chunk_list(from.group, layer.before_chunk(first), kChunksPerStep, context_));
    CO_TRY(find(request_.source));  // The manager may have lost its catalog meanwhile.
    if (chunks.empty() || LayerId::of_chunk(chunks.front()).family != layer.family) break;
    if (const LayerId found = LayerId::of_chunk(chunks.front()); found != layer) {
      layer = found;
      continue;
    }
    if (is_selected(layer) && (is_forgotten(layer) || std::ranges::count(chain, layer, &LayerRecord::id) > 0)) {
      for (const engine::ChunkId chunk : chunks) {
        if (LayerId::of_chunk(chunk) == layer) versions[LayerId::number_of_chunk(chunk)] = layer;
      }
      while (versions.size() > kChunksPerStep) versions.erase(std::prev(versions.end()));
    }
    ++layer.number;
  }
  co_return versions;
}

Task<Result<void>> VolumeSalvage::clone(engine::ChunkId chunk, LayerId to, Step* step) {
  Result<void> cloned = co_await client_.chunk_clone(chunk, to.chunk(LayerId::number_of_chunk(chunk)), context_);
  if (cloned.code() == Errc::not_found) co_return salvage_source_changed();
  if (cloned.code() == Errc::corrupt) {
    step->corrupt_offsets.insert(volume_offset_of(chunk));
  } else if (cloned || cloned.code() == Errc::already_exists) {
    ++step->chunks;
  } else {
    co_return cloned;
  }
  co_return Result<void>();
}

Task<Result<VolumeSalvage::Step>> VolumeSalvage::copy(Position from) {
  CO_TRY(const VolumeRecord source, find(request_.source));
  CO_TRY(const VolumeRecord destination, find(request_.destination));
  const Catalog& catalog = manager_.catalog();
  const LayerId to = destination.layer;
  const uint32_t groups = client_.group_count();
  if (from.group.value >= groups || LayerId::of_chunk(from.chunk) != to || to.family != source.layer.family ||
      to == source.layer || catalog.layers.at(to).parent != 0 || !catalog.places_of(destination.id).empty()) {
    co_return Error(Errc::condition_failed,
                    fmt::format("volume '{}' is not the unused destination of this salvage", destination.name));
  }
  const std::vector<LayerRecord> chain = catalog.chain(source.layer);
  CO_TRY(co_await require_pool(client_, to, context_));
  Versions versions;
  if (may_hold(client_, from.group, to)) {
    CO_TRY(versions, co_await newest_versions(from, chain));
  }
  // A merge or a split between two listings can hide the newest version of a chunk.
  CO_TRY(const VolumeRecord current, find(request_.source));
  if (catalog.chain(current.layer) != chain || client_.group_count() != groups) co_return salvage_source_changed();

  std::vector<engine::ChunkId> chunks;
  chunks.reserve(versions.size());
  for (const auto& [number, layer] : versions) chunks.push_back(layer.chunk(number));
  Step step;
  client::Outages outages(loop_, client_);
  LayerWalker walker(loop_, client_, outages);
  const auto visit = [&](engine::ChunkId chunk) { return clone(chunk, to, &step); };
  CO_TRY(co_await walker.for_each_chunk(std::move(chunks), visit));
  if (versions.size() == kChunksPerStep) step.next = Position{from.group, to.chunk(versions.rbegin()->first + 1)};
  for (++from.group; !step.next && from.group.value < client_.group_count(); ++from.group) {
    if (may_hold(client_, from.group, to)) step.next = Position{from.group, to.chunk(0)};
  }
  co_return step;
}

}  // namespace cairn::block
