#include "block/layer_cleaner.h"

#include <algorithm>
#include <ranges>
#include <set>

#include "base/log.h"
#include "block/pool_groups.h"

namespace cairn::block {
namespace {

constexpr size_t kChunksCleanedPerList = 1000;
constexpr Duration kCleanerListTimeout = seconds(10);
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
    if (auto cleaned = co_await clean_all(token); !cleaned) {
      if (token.cancelled()) co_return;
      LOG(warn, "can't free the space of a deleted volume or snapshot; retrying in 10 s: {}",
          cleaned.error().to_string());
      (void)co_await loop_.sleep(kPauseAfterFailedCleaning, token);
    }
  }
}

Task<Result<void>> LayerCleaner::clean_all(CancelToken token) {
  co_await outages_.probe_again(token);
  Result<void> first_error;
  const std::set<LayerId> layers = changer_.catalog().unwanted_layers();
  // The youngest first: those without children need no clones.
  for (const LayerId layer : std::views::reverse(layers)) {
    if (token.cancelled()) co_return Error(token.reason());
    if (!changer_.settled() || !changer_.catalog().unwanted_layers().contains(layer)) continue;
    Result<void> cleaned = co_await clean(layer, token);
    if (first_error) first_error = std::move(cleaned);
  }
  co_return first_error;
}

bool LayerCleaner::is_visible(LayerId layer) const {
  const Catalog& catalog = changer_.catalog();
  for (std::vector<LayerId> left{layer}; !left.empty();) {
    const LayerId next = left.back();
    left.pop_back();
    if (!catalog.unwanted_layers().contains(next)) return true;
    for (const LayerId child : catalog.children_of(next)) left.push_back(child);
  }
  return false;
}

Task<Result<void>> LayerCleaner::clean(LayerId layer, CancelToken token) {
  if (is_visible(layer)) CO_TRY(co_await hand_down(layer, changer_.catalog().children_of(layer), token));
  co_return co_await erase(layer, token);
}

template <typename F>
Task<Result<void>> LayerCleaner::for_each_chunk(LayerId first, LayerId last, CancelToken token, F what) {
  CO_TRY(co_await require_pool(client_, first, call(token)));
  Result<void> first_error;
  for (engine::GroupId group; group.value < client_.group_count(); ++group) {
    if (token.cancelled()) co_return Error(token.reason());
    if (!may_hold(client_, group, first)) continue;
    Result<void> done = co_await for_each_chunk_in(group, first, last, token, what);
    co_await outages_.note(group, done.code(), token);
    if (first_error) first_error = std::move(done);
  }
  co_return first_error;
}

template <typename F>
Task<Result<void>> LayerCleaner::for_each_chunk_in(engine::GroupId group, LayerId first, LayerId last,
                                                   CancelToken token, F what) {
  CO_TRY(outages_.check(group));
  for (engine::ChunkId after = LayerId{first.family, first.number - 1}.chunk(UINT32_MAX);;) {
    const client::CallContext listing{.deadline = loop_.now() + kCleanerListTimeout, .cancel = token};
    CO_TRY(const auto chunks, co_await client_.chunk_list(group, after, kChunksCleanedPerList, listing));
    for (const engine::ChunkId& chunk : chunks) {
      if (chunk > last.chunk(UINT32_MAX)) co_return Result<void>{};
      CO_TRY(co_await what(chunk));
    }
    if (chunks.size() < kChunksCleanedPerList) co_return Result<void>{};
    after = chunks.back();
  }
}

Task<Result<void>> LayerCleaner::give(engine::ChunkId chunk, const std::vector<LayerId>* to, CancelToken token) {
  for (const LayerId child : *to) {
    auto given = co_await client_.chunk_clone(chunk, child.chunk(LayerId::number_of_chunk(chunk)), call(token));
    if (!given && given.code() != Errc::already_exists) co_return given;
  }
  co_return Result<void>{};
}

Task<Result<void>> LayerCleaner::hand_down(LayerId layer, std::vector<LayerId> children, CancelToken token) {
  for (const engine::GroupId group : outages_.groups()) {
    if (may_hold(client_, group, layer)) co_return outages_.check(group);
  }
  CO_TRY(co_await for_each_chunk(
      layer, layer, token, [this, &children, token](engine::ChunkId chunk) { return give(chunk, &children, token); }));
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
  // A catalog that went back to this layer would take its missing chunks for zeroes.
  co_await client_.await_copies(client_.system_group(), loop_.now(), token);
  // The last layer takes along the chunks of those that the catalog has lost.
  const bool all = changer_.catalog().is_last_of_family(layer);
  CO_TRY(co_await for_each_chunk(all ? LayerId{layer.family, 1} : layer,
                                 all ? LayerId{layer.family, UINT32_MAX} : layer, token, remove));
  co_return co_await changer_.change(
      [layer](CatalogEdit& edit) -> Result<void> {
        const auto found = edit.next().layers.find(layer);
        if (!edit.next().children_of(layer).empty()) return Error(Errc::busy, "a later layer is not cleaned yet");
        if (found != edit.next().layers.end()) edit.erase(LayerRecord(found->second));
        return {};
      },
      call(token));
}

}  // namespace cairn::block
