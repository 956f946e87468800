// This replica may have the last intact copy of a page that the others have in a clone, or in a group that a split has
// made. So they verify and repair those before the page is deleted or overwritten here.
#include <algorithm>
#include <utility>

#include "control/placement.h"
#include "engine/placement_hash.h"
#include "replica/catch_up/catch_up.h"
#include "replica/small_or_data.h"

namespace cairn::replica {

Task<Result<void>> CatchUp::verify_replacements(std::vector<engine::ChunkId> chunks, Change change) {
  constexpr size_t kChunksPerCall = 32;
  std::erase_if(chunks, [this](const engine::ChunkId& id) { return !context_.copy.chunk_stat(id); });
  uint32_t highest_hash = 0;
  for (const engine::ChunkId& id : chunks) highest_hash = std::max(highest_hash, engine::chunk_hash(id));
  // Any chunk may be absent from the leader because of a split, so a deletion takes at least one call.
  bool must_ask = change == Change::replace && !chunks.empty();
  std::erase_if(chunks, [](const engine::ChunkId& id) { return !control::VersionedChunk::is(id); });
  for (size_t first = 0; std::exchange(must_ask, false) || first < chunks.size();) {
    const size_t count = std::min(kChunksPerCall, chunks.size() - first);
    srpc::Message<methods::CopyVersionsRequest> request;
    request.meta.since = (has_unknown_base() ? progress_.round : progress_.since).value;
    request.meta.count = static_cast<uint32_t>(count);
    if (count > 0) {
      const std::string ids(reinterpret_cast<const char*>(&chunks[first]), count * sizeof(engine::ChunkId));
      CO_TRY(request.data,
             co_await metadata_chain(&context_.peers.pool(), ids, mem::Purpose::internal, context_.stopping));
    }
    CO_TRY(auto reply, co_await ask<methods::CopyVersions>(std::move(request)));
    const size_t omitted = reply.meta.omitted;
    if (reply.data.size() % sizeof(methods::VersionFrame) != 0 || (omitted > 0 && omitted >= count))
      co_return Error(Errc::protocol_error, "copy_versions: the response is truncated");
    std::vector<methods::VersionFrame> versions(reply.data.size() / sizeof(methods::VersionFrame));
    reply.data.copy_metadata_to(std::as_writable_bytes(std::span(versions)));
    reply.data.clear();
    if (highest_hash > reply.meta.last_hash) CO_TRY(co_await split_audit_.run(reply.meta.last_hash, context_.stopping));
    Result<void> verified = co_await verify_versions(std::move(versions), change);
    // A version that has gone since it was listed may have a new clone.
    if (verified.code() == Errc::not_found) continue;
    CO_TRY(std::move(verified));
    first += count - omitted;
  }
  co_return Result<void>{};
}

bool CatchUp::needs_verification(const methods::VersionFrame& version, Change change) const {
  // An update overwrites a page only with what the leader has read from the same place.
  if (change == Change::update && version.requested != 0) return false;
  // Verifying a busy version again for each batch of updates would keep the copy from ending.
  if (const auto known = verified_.last_changes.find(version.chunk); known != verified_.last_changes.end())
    return change == Change::replace && known->second != version.last_change;
  if (version.changed != 0 || (has_unknown_base() && version.chunk > progress_.done)) return true;
  return !context_.copy.chunk_stat(version.chunk);
}

Task<Result<void>> CatchUp::verify_versions(std::vector<methods::VersionFrame> versions, Change change) {
  constexpr size_t kMostRemembered = 16'384;
  if (verified_.leader != asked_) verified_ = {.leader = asked_};
  if (verified_.last_changes.size() >= kMostRemembered) verified_.last_changes.clear();
  for (const methods::VersionFrame& version : versions) {
    if (!needs_verification(version, change)) continue;
    if (paced_) CO_TRY(co_await context_.rate.wait_for_turn(version.size, context_.stopping));
    srpc::Message<methods::CopyVerifyRequest> check;
    check.meta.chunk = version.chunk;
    check.meta.written_back = verified_.written_back ? 1U : 0U;
    auto intact = co_await ask<methods::CopyVerify>(std::move(check));
    // On a slow disk each checkpoint may outlast the call, but it still completes.
    if (intact ? intact->meta.written_back != 0 : intact.code() == Errc::timed_out) verified_.written_back = true;
    if (!intact) co_return std::move(intact).error().with_context("verifying chunk " + version.chunk.to_string());
    verified_.last_changes[version.chunk] = version.last_change;
  }
  co_return Result<void>{};
}

Task<Result<void>> CatchUp::verify_replacements_of_unlisted(const ChunkList* list) {
  constexpr size_t kChunksPerList = 1000;
  engine::ChunkId after = list->after;
  for (bool more = true; more;) {
    CO_TRY(auto ids, co_await context_.copy.chunk_list_until(after, list->until, kChunksPerList, context_.stopping));
    more = ids.size() == kChunksPerList;
    if (more) after = ids.back();
    std::erase_if(ids, [list](const engine::ChunkId& id) {
      return std::ranges::binary_search(list->chunks, id, {}, &ListedChunk::id);
    });
    CO_TRY(co_await verify_replacements(std::move(ids), Change::replace));
  }
  co_return Result<void>{};
}

Task<Result<void>> CatchUp::verify_clones_of_listed(const ChunkList* list) {
  std::vector<engine::ChunkId> changed;
  for (const ListedChunk& chunk : list->chunks) {
    if (chunk.last_change != engine::Index()) changed.push_back(chunk.id);
  }
  return verify_replacements(std::move(changed), Change::update);
}

Task<Result<void>> CatchUp::verify_clones_of_changed(const std::vector<ChangedChunk>* chunks) {
  std::vector<engine::ChunkId> replaced;
  std::vector<engine::ChunkId> updated;
  for (const ChangedChunk& chunk : *chunks) (!chunk.exists || chunk.whole ? replaced : updated).push_back(chunk.id);
  CO_TRY(co_await verify_replacements(std::move(replaced), Change::replace));
  // The first scan has just read these chunks from the leader.
  if (has_unknown_base()) co_return Result<void>{};
  co_return co_await verify_replacements(std::move(updated), Change::update);
}

}  // namespace cairn::replica
