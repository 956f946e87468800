#include "block/layers/layer_cleaner.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <span>

#include "base/log.h"
#include "block/layers/pool_groups.h"
#include "block/pool_losses.h"
#include "client/losses.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

constexpr Duration kPauseAfterFailedCleaning = seconds(10);
// Each try pauses the layer's readers, whose requests may be waiting for an unavailable group.
constexpr Duration kPauseAfterPartialEmptying = seconds(600);
constexpr size_t kLongQueue = 16;

Result<void> unlink_layer(CatalogEdit& edit, LayerId layer) {
  const auto found = edit.next().layers.find(layer);
  if (found == edit.next().layers.end()) return {};  // an earlier try has done it, as is known now
  const LayerRecord gone = found->second;
  for (const LayerId child : edit.next().children_of(layer)) {
    LayerRecord heir = edit.next().layers.at(child);
    heir.parent = gone.parent;
    heir.since = std::min(heir.since, gone.since);  // what was missing there is missing here now
    edit.put(heir);
  }
  return {};
}

// The catalog of a diverged replica may still need the layers that this one has given up.
Result<void> check_single_catalog(const control::ClusterMap& map) {
  const control::GroupEntry* entry = map.find_group(control::kSystemGroup);
  if (entry == nullptr || entry->diverged.empty()) return {};
  return Error(Errc::busy, "a replica of the volume catalog has diverged; see cairn health");
}

// A salvage takes each chunk from the highest layer that has it. Until the loss is accepted, a merge must therefore not
// move a chunk above its forgotten version. That holds back at most one layer of a chain for each forgotten layer.
class ForgottenChunkGuard {
 public:
  ForgottenChunkGuard(const client::Client& client, CatalogChanger& changer, LayerWalker& walker, LayerId layer)
      : client_(client), changer_(changer), walker_(walker), layer_(layer), last_child_(layer) {}

  Task<Result<bool>> forbids_merge(CancelToken token) {
    for (const LayerId child : changer_.catalog().children_of(layer_)) last_child_ = std::max(last_child_, child);
    if (last_child_.number <= layer_.number + 1 || !has_unaccepted_loss()) co_return false;
    const auto visit = [&](engine::GroupId group) { return search(group, token); };
    Result<void> searched = co_await walker_.for_each_group(layer_, visit, token);
    if (is_found_) co_return true;
    CO_TRY(std::move(searched));
    co_return false;
  }

 private:
  bool has_unaccepted_loss() const {
    const PoolLosses losses(client_);
    const auto& layers = changer_.catalog().layers;
    return std::any_of(layers.lower_bound({layer_.family, 0}), layers.upper_bound({layer_.family, UINT32_MAX}),
                       [&](const auto& entry) { return losses.affect({entry.second}); });
  }

  Task<Result<void>> search(engine::GroupId group, CancelToken token) {
    if (is_found_) co_return Result<void>{};
    const LayerId last{layer_.family, last_child_.number - 1};
    CO_TRY(const auto chunks, co_await walker_.list(group, layer_, last, token));
    for (const engine::ChunkId chunk : chunks) {
      if (changer_.catalog().layers.contains(LayerId::of_chunk(chunk))) continue;
      if (std::ranges::binary_search(chunks, layer_.chunk(LayerId::number_of_chunk(chunk)))) is_found_ = true;
    }
    co_return Result<void>{};
  }

  const client::Client& client_;
  CatalogChanger& changer_;
  LayerWalker& walker_;
  const LayerId layer_;
  LayerId last_child_;
  bool is_found_ = false;
};

}  // namespace

client::CallContext LayerCleaner::call(CancelToken token) const {
  return {.deadline = loop_.now() + seconds(60), .cancel = token, .background = true};
}

std::vector<LayerId> LayerCleaner::pending_layers() const {
  std::vector<LayerId> pending;
  for (const LayerId layer : changer_.catalog().unwanted_layers()) {
    const auto retained = retained_.find(layer);
    if (retained == retained_.end() || retained->second != LayerSurvey::subtree_of(changer_.catalog(), layer)) {
      pending.push_back(layer);
    }
  }
  return pending;
}

Task<void> LayerCleaner::run(CancelToken token) {
  kept_.clear();
  retained_.clear();
  do {
    co_await clean_until_failure(token);
  } while (co_await loop_.sleep(kPauseAfterFailedCleaning, token));
}

Task<void> LayerCleaner::clean_until_failure(CancelToken token) {
  while (co_await work_.wait(token)) {
    work_.reset();
    if (pending_layers().empty() && !backup_.any_exist()) continue;
    work_.set();  // until none is left
    if (!changer_.settled()) co_return;
    if (auto cleaned = co_await clean_all(token); !cleaned) {
      if (token.cancelled()) co_return;
      LOG(warn, "can't free the space of a deleted volume or snapshot; retrying in 10 s: {}",
          cleaned.error().to_string());
      co_return;
    }
    const auto layers = pending_layers();
    const bool are_kept = std::ranges::all_of(layers, [this](LayerId layer) { return kept_.contains(layer); });
    if (!are_kept || (layers.empty() && !backup_.any_exist())) continue;
    // The rest waits for replicas, or for a loss to be accepted. New work does not.
    work_.reset();
    Deadline later(loop_, loop_.now() + kPauseAfterFailedCleaning, token);
    (void)co_await work_.wait(later.token());
    if (token.cancelled()) co_return;
    work_.set();
  }
}

Task<Result<void>> LayerCleaner::clean_all(CancelToken token) {
  CO_TRY(check_single_catalog(client_.map()));
  co_await outages_.probe_again(token);
  // Any change has the catalog read again.
  if (backup_.is_outdated()) CO_TRY(co_await changer_.change([](CatalogEdit&) { return Result<void>(); }, call(token)));
  Result<void> first_error;
  std::set<std::pair<control::PoolId, std::optional<engine::Window>>> lagging;
  const std::vector<LayerId> layers = pending_layers();
  // Snapshots that are deleted faster than the scheduler admits would fill the pool.
  yields_ = layers.size() < kLongQueue;
  // The youngest first: those without children need no clones.
  for (const LayerId layer : std::views::reverse(layers)) {
    if (token.cancelled()) co_return Error(token.reason());
    if (!changer_.settled() || !changer_.catalog().unwanted_layers().contains(layer)) continue;
    if (kept_.contains(layer) && loop_.now() < kept_.at(layer) && is_visible(layer)) {
      if (lagging.contains({layer.pool(), layer.window()}) || !co_await has_all_copies(layer, token)) {
        lagging.emplace(layer.pool(), layer.window());
        continue;
      }
    }
    kept_.erase(layer);
    retained_.erase(layer);
    Result<void> cleaned = co_await clean(layer, token);
    if (first_error) first_error = std::move(cleaned);
  }
  if (backup_.any_exist() && co_await client_.await_copies(client_.system_group(), loop_.now(), token)) {
    // What is left does no harm, and is tried again.
    (void)co_await backup_.erase_all(outages_, token);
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
  CO_TRY(co_await require_pool(client_, layer, call(token)));
  if (is_visible(layer)) {
    ForgottenChunkGuard guard(client_, changer_, walker_, layer);
    CO_TRY(const bool must_wait, co_await guard.forbids_merge(token));
    if (must_wait) {
      kept_[layer] = loop_.now();
      co_return Result<void>{};
    }
    CO_TRY(const bool retained, co_await try_to_retain(layer, token));
    if (retained) co_return Result<void>{};
    CO_TRY(const bool unlinked, co_await hand_down(layer, token));
    if (!unlinked) co_return Result<void>{};
  }
  co_return co_await erase(layer, token);
}

Task<bool> LayerCleaner::has_all_copies(LayerId layer, CancelToken token) {
  const Time began = loop_.now();
  for (engine::GroupId group; group.value < client_.group_count(); ++group) {
    if (!may_hold(client_, group, layer)) continue;
    // One flush of a single node's key copy serves all groups.
    const Time written_by =
        client_.map().is_cluster() || client_.map().groups[group.value].replicated() ? loop_.now() : began;
    if (outages_.has(group) || !co_await client_.await_copies(group, written_by, token)) co_return false;
  }
  co_return true;
}

Task<Result<bool>> LayerCleaner::try_to_retain(LayerId layer, CancelToken token) {
  const auto subtree = LayerSurvey::subtree_of(changer_.catalog(), layer);
  if (!subtree) co_return false;
  const uint64_t loss = client::last_loss(client_, layer.pool());
  LayerSurvey survey(walker_, *subtree);
  Result<void> surveyed = co_await survey.run(token);
  // Without any response there is nothing to decide on.
  if (!surveyed && !survey.found_chunks()) co_return surveyed.error();
  if (!survey.favors_retaining()) co_return false;
  if (!surveyed) kept_[layer] = loop_.now() + kPauseAfterPartialEmptying;
  if (!survey.hidden().empty()) {
    CO_TRY(co_await pause_readers(layer, loss, false, token));
    const auto is_hidden = [&](engine::GroupId /*group*/, engine::ChunkId chunk) {
      return survey.hidden().contains(LayerId::number_of_chunk(chunk));
    };
    CO_TRY(co_await delete_chunks(layer, is_hidden, loss, token));
  }
  CO_TRY(std::move(surveyed));
  retained_[layer] = *subtree;
  co_return true;
}

Task<Result<void>> LayerCleaner::pause_readers(LayerId layer, uint64_t loss, bool unlinks, CancelToken token) {
  co_return co_await changer_.change(
      [&](CatalogEdit& edit) -> Result<void> {
        if (loss != client::last_loss(client_, layer.pool())) return Error(Errc::busy, "a group has gone back");
        if (edit.next().layers.contains(layer)) edit.pauses = edit.next().readers_of(layer);
        return unlinks ? unlink_layer(edit, layer) : Result<void>();
      },
      call(token));
}

Task<Result<void>> LayerCleaner::clone_group(engine::GroupId group, LayerId layer, const std::vector<LayerId>* to,
                                             Groups* cloned, CancelToken token) {
  CO_TRY(auto chunks, co_await walker_.list(group, layer, layer, token));
  if (chunks.empty()) co_return Result<void>{};
  for (const LayerId child : *to) {
    kept_.erase(child);
    retained_.erase(child);
  }
  CO_TRY(co_await walker_.for_each_chunk(std::move(chunks),
                                         [&](engine::ChunkId chunk) { return give(chunk, to, token); }));
  cloned->insert(group);
  co_return Result<void>{};
}

Task<Result<void>> LayerCleaner::give(engine::ChunkId chunk, const std::vector<LayerId>* to, CancelToken token) {
  for (const LayerId child : *to) {
    auto given = co_await client_.chunk_clone(chunk, child.chunk(LayerId::number_of_chunk(chunk)), call(token));
    if (!given && given.code() != Errc::already_exists) co_return given;
  }
  co_return Result<void>{};
}

Task<Result<bool>> LayerCleaner::hand_down(LayerId layer, CancelToken token) {
  const std::vector<LayerId> children = changer_.catalog().children_of(layer);
  const uint64_t loss = client::last_loss(client_, layer.pool());
  Groups cloned;
  Result<void> first_error = co_await walker_.for_each_group(
      layer, [&](engine::GroupId group) { return clone_group(group, layer, &children, &cloned, token); }, token);
  if (token.cancelled()) co_return Error(token.reason());
  const bool has_chunks = !cloned.empty();
  if (!first_error && !has_chunks) co_return first_error.error();
  const bool unlinks = first_error && co_await has_all_copies(layer, token);
  if (!first_error) kept_[layer] = loop_.now() + kPauseAfterPartialEmptying;
  CO_TRY(co_await pause_readers(layer, loss, unlinks, token));
  if (unlinks) co_return true;
  const auto is_cloned = [&](engine::GroupId group, engine::ChunkId /*chunk*/) { return cloned.contains(group); };
  if (has_chunks) CO_TRY(co_await delete_chunks(layer, is_cloned, loss, token));
  CO_TRY(std::move(first_error));
  kept_[layer] = Time::never();
  co_return false;
}

Task<Result<void>> LayerCleaner::delete_chunk(engine::ChunkId chunk, uint64_t loss, CancelToken token) {
  CO_TRY(check_single_catalog(client_.map()));
  // That may have undone the chunk's clones, or the backup.
  if (backup_.is_outdated() || client::last_loss(client_, client_.group_of_chunk(chunk)) > loss)
    co_return Error(Errc::busy, "a group has gone back");
  co_return co_await client_.chunk_delete(chunk, call(token));
}

Task<Result<void>> LayerCleaner::delete_chunks(LayerId layer, ChunkFilter filter, uint64_t loss, CancelToken token) {
  // A catalog that went back to this layer would take its missing chunks for zeroes.
  const bool needs_backup = !co_await client_.await_copies(client_.system_group(), loop_.now(), token);
  // The last layer takes along the chunks of those that the catalog has lost.
  const bool all = changer_.catalog().is_last_of_family(layer);
  Deletion deletion{.first = all ? LayerId{layer.family, 1} : layer,
                    .last = all ? LayerId{layer.family, UINT32_MAX} : layer,
                    .filter = std::move(filter),
                    .loss = loss,
                    .needs_backup = needs_backup};
  co_return co_await walker_.for_each_group(
      layer, [&](engine::GroupId group) { return delete_in_group(group, &deletion, token); }, token);
}

Task<Result<void>> LayerCleaner::delete_in_group(engine::GroupId group, Deletion* deletion, CancelToken token) {
  CO_TRY(auto chunks, co_await walker_.list(group, deletion->first, deletion->last, token));
  if (deletion->filter) std::erase_if(chunks, [&](engine::ChunkId chunk) { return !deletion->filter(group, chunk); });
  if (chunks.empty()) co_return Result<void>{};
  if (deletion->needs_backup) {
    // The failure is not this group's, which must not be taken for unavailable.
    const Result<void> taken = co_await take_backup_once(deletion, token);
    if (!taken) co_return Error(Errc::busy, "can't back up the volume catalog: " + taken.error().to_string());
    CO_TRY(co_await backup_.write(deletion->backup, group, call(token)));
  }
  const auto visit = [&](engine::ChunkId chunk) { return delete_chunk(chunk, deletion->loss, token); };
  if (!yields_) co_return co_await walker_.for_each_chunk(std::move(chunks), visit);
  // With a turn each, the deletes would not share commits.
  constexpr uint64_t kCost = client::Client::kDeleteBytes;
  for (std::span<const engine::ChunkId> left = chunks; !left.empty();) {
    const auto piece = left.first(std::min<size_t>(left.size(), client_.background_piece_bytes() / kCost));
    left = left.subspan(piece.size());
    CO_TRY(co_await client_.await_turn(piece.size() * kCost, token));
    CO_TRY(co_await walker_.for_each_chunk(std::vector(piece.begin(), piece.end()), visit));
  }
  co_return Result<void>{};
}

Task<Result<void>> LayerCleaner::take_backup_once(Deletion* deletion, CancelToken token) {
  CO_TRY(co_await backup_lock_.take(1, token));
  const Turn turn(backup_lock_);
  if (deletion->backup.version == 0 && deletion->backup_status) {
    auto taken = co_await changer_.take_backup(deletion->first.family, call(token));
    if (taken) {
      deletion->backup = *std::move(taken);
    } else {
      deletion->backup_status = taken.error();
    }
  }
  co_return deletion->backup_status;
}

Task<Result<void>> LayerCleaner::erase(LayerId layer, CancelToken token) {
  CO_TRY(co_await delete_chunks(layer, nullptr, client::last_loss(client_, layer.pool()), token));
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
