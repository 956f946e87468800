// The part of a catch-up that follows the leader's change log: it copies the pages and keys that entries have changed.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "control/placement.h"
#include "replica/catch_up/catch_up.h"
#include "replica/catch_up/change_frames.h"
#include "replica/catch_up/unit_sharing.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

Task<void> delete_into(Group* copy, engine::ChunkId chunk, CancelToken cancel, Result<void>* result) {
  Result<void> deleted = co_await copy->chunk_delete(chunk, cancel);
  if (!deleted) *result = std::move(deleted);
}

Task<Result<void>> delete_together(const CatchUp::Context* context, std::vector<engine::ChunkId> chunks) {
  Result<void> deleted;
  Scope deletes(context->loop);
  for (const engine::ChunkId& id : chunks) deletes.spawn(&delete_into, &context->copy, id, context->stopping, &deleted);
  co_await deletes.join();
  co_return deleted;
}

// The removal of a snapshot clones its chunks and deletes them, so the leader names no parent for the clones. This
// gives each an earlier local version, preferably one from the sorted list `gone`. Removes those from it, and returns
// them.
Task<std::vector<engine::ChunkId>> assign_local_parents(const CatchUp::Context* context,
                                                        std::vector<ListedChunk>* clones,
                                                        std::vector<engine::ChunkId>* gone) {
  Group& copy = context->copy;
  const auto is_gone = [gone](const engine::ChunkId& id) { return std::ranges::binary_search(*gone, id); };
  std::set<engine::ChunkId> needed;
  for (ListedChunk& clone : *clones) {
    if (clone.parent != 0 || clone.size == 0 || copy.chunk_stat(clone.id)) continue;
    if (!control::VersionedChunk::is(clone.id)) continue;
    co_await context->loop.yield();  // Many short walks add up.
    const uint32_t version = control::VersionedChunk::of(clone.id).version;
    auto earlier = co_await copy.shard().versions({.chunk = clone.id, .group = copy.id(), .until = version});
    std::ranges::reverse(earlier);
    if (earlier.empty()) continue;
    const auto deleted = std::ranges::find_if(earlier, is_gone);
    if (deleted != earlier.end()) needed.insert(*deleted);
    clone.parent = control::VersionedChunk::of(deleted != earlier.end() ? *deleted : earlier.front()).version;
  }
  std::erase_if(*gone, [&needed](const engine::ChunkId& id) { return needed.contains(id); });
  co_return std::vector<engine::ChunkId>(needed.begin(), needed.end());
}

Task<bool> any_has_corrupt_map(Group* copy, const std::vector<ChangedChunk>* chunks) {
  for (const ChangedChunk& chunk : *chunks) {
    if (co_await copy->has_corrupt_map(chunk.id)) co_return true;
  }
  co_return false;
}

// Maps the target of each range clone to its source. A source that is not here yet may be copied after its target, so
// it is mapped to that.
std::map<engine::ChunkId, engine::ChunkId> range_clone_hints(const Group& copy,
                                                             const std::vector<ChangedChunk>& chunks) {
  std::map<engine::ChunkId, engine::ChunkId> hints;
  for (const ChangedChunk& chunk : chunks) {
    if (chunk.whole || chunk.parent == 0) continue;
    auto source = control::VersionedChunk::of(chunk.id);
    source.version = chunk.parent;
    hints[chunk.id] = source.id();
    if (!copy.chunk_stat(source.id())) hints.try_emplace(source.id(), chunk.id);
  }
  return hints;
}

}  // namespace

Task<Result<void>> CatchUp::follow_changes(Reach reach, raft::Index* cursor, raft::Index upto) {
  srpc::Message<methods::CopyChangesRequest> request;
  request.meta.upto = upto.value;
  request.meta.scanning = reach.end_key ? 1 : 0;
  request.meta.throttle = std::exchange(throttles_, false) && upto == raft::Index() ? 1 : 0;
  uint64_t applied_before = 0;
  uint64_t copied_entries = 0;  // in the last batch
  for (;;) {
    request.meta.after = cursor->value;
    CO_TRY(auto reply, co_await ask<methods::CopyChanges>(request));
    if (reply.meta.known == 0) co_return Error(Errc::not_found, "the leader no longer has the list of changes");
    note_seen(reply.meta.applied);
    const raft::Index until(reply.meta.until);
    if (until <= *cursor) co_return Result<void>{};
    if (live_from_ == raft::Index()) live_from_ = raft::Index(reply.meta.applied);
    // What is written now must be copied at the rate at which it is written.
    const bool live = *cursor >= live_from_;
    const bool gains = 4 * (reply.meta.applied - applied_before) < 3 * copied_entries;
    if (live && copied_entries > 0 && !gains && upto == raft::Index()) request.meta.throttle = 1;
    paced_ = !live;

    CO_TRY(Changes changes, decode_changes(metadata_bytes(std::exchange(reply.data, {}))));
    std::erase_if(changes.chunks, [&](const ChangedChunk& chunk) { return chunk.id > reach.last_chunk; });
    if (reach.end_key) std::erase_if(changes.keys, [&](const std::string& key) { return key >= *reach.end_key; });
    if (context_.peers.bug() == raft::PlantedBug::catch_up_skips_keys) changes.keys.clear();
    Result<void> copied = co_await copy_changed_chunks(&changes.chunks);
    // Only a scan may replace the chunk: after an interruption, the list of changes would not fill it again.
    if (copied.code() == Errc::corrupt && co_await any_has_corrupt_map(&context_.copy, &changes.chunks))
      co_return Error(Errc::not_found, "a changed chunk has a corrupt map, so it must be copied in full");
    CO_TRY(std::move(copied));
    CO_TRY(co_await copy_changed_keys(&changes.keys));
    applied_before = reply.meta.applied;
    copied_entries = live ? until - *cursor : 0;
    *cursor = until;
    if (until == upto || (upto == raft::Index() && reply.meta.near_end != 0)) co_return Result<void>{};
    throttles_ = request.meta.throttle != 0;
  }
}

// Deletes come first, since they make room; whole chunks last, since they share what their parents have by then.
Task<Result<void>> CatchUp::copy_changed_chunks(const std::vector<ChangedChunk>* chunks) {
  std::vector<CopyTarget::Piece> updates;
  std::vector<CopyTarget::Piece> of_new_chunks;
  std::vector<ListedChunk> whole;
  std::vector<engine::ChunkId> gone;
  const bool tracks_steps = progress_.finished_until != engine::Index();
  for (const ChangedChunk& chunk : *chunks) {
    if (!chunk.exists) {
      const bool skipped = context_.peers.bug() == raft::PlantedBug::catch_up_skips_deletes;
      if (!context_.copy.chunk_stat(chunk.id) || skipped) continue;
      gone.push_back(chunk.id);
    } else if (chunk.whole || chunk.size == 0) {
      whole.push_back({.id = chunk.id, .size = chunk.size, .parent = chunk.parent});
    } else {
      auto& pieces = !tracks_steps || context_.copy.chunk_stat(chunk.id) ? updates : of_new_chunks;
      for (const engine::Extent& range : chunk.ranges) {
        // Pieces end at multiples of their size, so that whole units stay whole.
        for (uint32_t at = range.offset; at < std::min(range.end(), chunk.size);) {
          const uint32_t end =
              std::min(range.end(), (at / CopyTarget::kRangePieceBytes + 1) * CopyTarget::kRangePieceBytes);
          pieces.push_back({chunk.id, {at, end - at}});
          at = end;
        }
      }
    }
  }
  CO_TRY(co_await verify_clones_of_changed(chunks));
  // Updates stay outside the step, since each page is right for some moment wherever the copy ends. That takes a
  // second save, but only in a batch that has both kinds.
  const bool has_step = tracks_steps && (!of_new_chunks.empty() || !whole.empty() ||
                                         progress_.finished_until != CopyProgress::kAllFinished);
  const bool has_updates = !updates.empty();
  if (has_step && !has_updates) {
    CO_TRY(co_await begin_chunks());
  } else {
    CO_TRY(co_await save_progress());
  }
  // These outlive their cloning. If the shard fills up before that, run() deletes them.
  std::vector<engine::ChunkId> gone_parents = co_await assign_local_parents(&context_, &whole, &gone);
  CO_TRY(co_await delete_together(&context_, std::move(gone)));
  const auto hints = range_clone_hints(context_.copy, *chunks);
  CO_TRY(co_await share_or_copy_pieces(std::move(updates), &hints));
  if (has_step && has_updates) CO_TRY(co_await begin_chunks());
  CO_TRY(co_await share_or_copy_pieces(std::move(of_new_chunks), &hints));
  CO_TRY(co_await target_.take_chunks(std::move(whole), &copied_bytes_));
  CO_TRY(co_await delete_together(&context_, std::move(gone_parents)));
  for (const ChangedChunk& chunk : *chunks) unfinished_.erase(chunk.id);
  end_chunks();
  co_return Result<void>{};
}

// Chunks with a hint come last and one at a time, because each may share what was copied before it.
Task<Result<void>> CatchUp::share_or_copy_pieces(std::vector<CopyTarget::Piece> pieces,
                                                 const std::map<engine::ChunkId, engine::ChunkId>* hints) {
  std::vector<CopyTarget::Piece> written;
  std::map<engine::ChunkId, std::vector<CopyTarget::Piece>> cloned;
  for (const CopyTarget::Piece& piece : pieces)
    (hints->contains(piece.chunk) ? cloned[piece.chunk] : written).push_back(piece);
  CO_TRY(co_await copy_pieces(std::move(written)));
  const CopyTarget::Context context{
      .loop = context_.loop, .pool = context_.peers.pool(), .source = *this, .stopping = context_.stopping};
  for (auto& [chunk, of_chunk] : cloned) {
    CO_TRY(auto remaining, co_await share_pieces(&context, &context_.copy, hints->at(chunk), std::move(of_chunk)));
    CO_TRY(co_await copy_pieces(std::move(remaining)));
  }
  co_return Result<void>{};
}

Task<Result<void>> CatchUp::copy_pieces(std::vector<CopyTarget::Piece> pieces) {
  CO_TRY(const uint64_t bytes, co_await target_.take_pieces(std::move(pieces)));
  copied_bytes_ += bytes;
  co_return Result<void>{};
}

}  // namespace cairn::replica
