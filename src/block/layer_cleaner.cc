#include "block/layer_cleaner.h"

#include <algorithm>
#include <set>

#include "base/log.h"
#include "block/pool_groups.h"

namespace cairn::block {
namespace {

constexpr size_t kChunksCleanedPerList = 1000;
constexpr Duration kPauseAfterFailedCleaning = seconds(10);

}  // namespace

client::CallContext LayerCleaner::call(CancelToken token) const {
  return {.deadline = loop_.now() + seconds(60), .cancel = token};
}

Task<void> LayerCleaner::run(CancelToken token) {
  while (co_await work_.wait(token)) {
    work_.reset();
    const std::set<LayerId>& layers = changer_.catalog().unwanted_layers();
    if (layers.empty()) continue;
    work_.set();  // until none is left
    if (!changer_.settled()) {
      if (!co_await loop_.sleep(kPauseAfterFailedCleaning, token)) co_return;
      continue;
    }
    // The youngest first: those without children need no clones.
    if (auto cleaned = co_await clean(*layers.rbegin(), token); !cleaned) {
      if (token.cancelled()) co_return;
      LOG(warn, "can't free the space of a deleted volume or snapshot; retrying in 10 s: {}",
          cleaned.error().to_string());
      (void)co_await loop_.sleep(kPauseAfterFailedCleaning, token);
    }
  }
}

Task<Result<void>> LayerCleaner::clean(LayerId layer, CancelToken token) {
  auto children = changer_.catalog().children_of(layer);
  if (!children.empty()) CO_TRY(co_await hand_down(layer, std::move(children), token));
  co_return co_await erase(layer, token);
}

template <typename F>
Task<Result<void>> LayerCleaner::for_each_chunk(LayerId layer, CancelToken token, F what) {
  const engine::ChunkId before = LayerId{layer.family, layer.number - 1}.chunk(UINT32_MAX);
  CO_TRY(co_await require_pool(client_, layer, call(token)));
  for (engine::GroupId group; group.value < client_.group_count(); ++group) {
    if (!may_hold(client_, group, layer)) continue;
    for (engine::ChunkId after = before;;) {
      CO_TRY(const auto chunks, co_await client_.chunk_list(group, after, kChunksCleanedPerList, call(token)));
      for (const engine::ChunkId& chunk : chunks) {
        if (!control::VersionedChunk::is(chunk) || LayerId::of_chunk(chunk) != layer) break;
        CO_TRY(co_await what(chunk));
      }
      if (chunks.size() < kChunksCleanedPerList || LayerId::of_chunk(chunks.back()) != layer) break;
      after = chunks.back();
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> LayerCleaner::give(engine::ChunkId chunk, const std::vector<LayerId>* to, CancelToken token) {
  for (const LayerId child : *to) {
    auto given = co_await client_.chunk_clone(chunk, child.chunk(LayerId::number_of_chunk(chunk)), call(token));
    if (!given && given.code() != Errc::already_exists) co_return given;
  }
  co_return Result<void>{};
}

Task<Result<void>> LayerCleaner::hand_down(LayerId layer, std::vector<LayerId> children, CancelToken token) {
  CO_TRY(co_await for_each_chunk(
      layer, token, [this, &children, token](engine::ChunkId chunk) { return give(chunk, &children, token); }));
  co_return co_await changer_.change(
      [layer](CatalogEdit& edit) -> Result<void> {
        const auto found = edit.next().layers.find(layer);
        if (found == edit.next().layers.end()) return {};  // an earlier try has done it, as is known now
        // Those who read through this layer must have ended before its chunks go.
        edit.pauses = edit.next().readers_of(layer);
        const LayerRecord gone = found->second;
        for (const LayerId child : edit.next().children_of(layer)) {
          LayerRecord heir = edit.next().layers.at(child);
          heir.parent = gone.parent;
          heir.since = std::min(heir.since, gone.since);  // what was missing there is missing here now
          edit.put(heir);
        }
        return {};
      },
      call(token));
}

Task<Result<void>> LayerCleaner::erase(LayerId layer, CancelToken token) {
  const auto remove = [this, token](engine::ChunkId chunk) { return client_.chunk_delete(chunk, call(token)); };
  CO_TRY(co_await for_each_chunk(layer, token, remove));
  co_return co_await changer_.change(
      [layer](CatalogEdit& edit) -> Result<void> {
        const auto found = edit.next().layers.find(layer);
        if (found != edit.next().layers.end()) edit.erase(LayerRecord(found->second));
        return {};
      },
      call(token));
}

}  // namespace cairn::block
