#include "replica/catch_up/unit_sharing.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "control/placement.h"
#include "engine/geometry.h"
#include "replica/catch_up/unit_digests.h"
#include "replica/groups/parent_search.h"

namespace cairn::replica {
namespace {

// Returns none after an error. The piece is then fetched, which reports the error if it lasts.
Task<std::string> digests_at_source(const CopyTarget::Context* context, CopyTarget::Piece piece) {
  ChunkReader& source = context->source;
  if (source.has_digests()) {
    auto digests = co_await source.digests(piece.chunk, piece.range, context->stopping);
    co_return digests.value_or(std::string());
  }
  auto data = co_await source.read(piece.chunk, piece.range.offset, piece.range.length, context->stopping);
  if (!data) co_return std::string();
  co_return co_await unit_digests(&context->loop, *std::move(data));
}

// Clones the units of `piece` that `candidate` has, and appends the other ranges to `missing`.
Task<Result<void>> share_with_candidate(const CopyTarget::Context* context, Group* copy, engine::ChunkId candidate,
                                        CopyTarget::Piece piece, std::string theirs,
                                        std::vector<engine::Extent>* missing) {
  const engine::Extent range = piece.range;
  // A clone of a partial unit would also replace the bytes behind the range.
  const uint32_t length = range.length / engine::kUnitBytes * engine::kUnitBytes;
  std::string ours;
  if (length > 0 && !theirs.empty()) {
    auto data = co_await copy->chunk_read(candidate, range.offset, length, context->stopping, mem::Purpose::request);
    if (data) ours = co_await unit_digests(&context->loop, *std::move(data));
  }
  std::vector<engine::Extent> differing = differing_ranges(range, ours, theirs);
  missing->insert(missing->end(), differing.begin(), differing.end());
  differing.push_back({range.end(), 0});
  uint32_t at = range.offset;
  for (const engine::Extent& next : differing) {
    const engine::Extent equal{at, next.offset - at};
    if (equal.length > 0)
      CO_TRY(co_await copy->chunk_clone_range(candidate, equal, piece.chunk, at, context->stopping));
    at = next.end();
  }
  co_return Result<void>{};
}

}  // namespace

Task<std::vector<engine::ChunkId>> sharing_candidates(Group* copy, engine::ChunkId chunk, engine::ChunkId hint) {
  std::vector<engine::ChunkId> candidates;
  if (!control::VersionedChunk::is(chunk)) co_return candidates;
  const auto add = [&](const std::vector<engine::ChunkId>& versions) {
    for (const engine::ChunkId& id : versions) {
      if (id != chunk && std::ranges::count(candidates, id) == 0) candidates.push_back(id);
    }
  };
  if (!hint.is_zero() && copy->chunk_stat(hint)) add({hint});
  // Each candidate costs a read. The oldest version is often a template, and the neighbours are siblings.
  const uint32_t version = control::VersionedChunk::of(chunk).version;
  add(co_await copy->shard().versions({.chunk = chunk, .group = copy->id(), .until = version, .limit = 1}));
  add(co_await preceding_versions(&copy->shard(), copy->id(), chunk, 2));
  add(co_await copy->shard().versions({.chunk = chunk, .group = copy->id(), .after = version, .limit = 1}));
  co_return candidates;
}

Task<Result<std::vector<engine::Extent>>> share_units(const CopyTarget::Context* context, Group* copy,
                                                      std::vector<engine::ChunkId> candidates, CopyTarget::Piece piece,
                                                      std::string digests) {
  ASSERT(piece.range.offset % engine::kUnitBytes == 0);
  std::vector<engine::Extent> missing{piece.range};
  for (const engine::ChunkId& candidate : candidates) {
    const std::vector<engine::Extent> ranges = std::exchange(missing, {});
    for (const engine::Extent& range : ranges) {
      std::string theirs = digests_from(digests, range.offset - piece.range.offset);
      CO_TRY(
          co_await share_with_candidate(context, copy, candidate, {piece.chunk, range}, std::move(theirs), &missing));
    }
  }
  co_return missing;
}

Task<Result<std::vector<CopyTarget::Piece>>> share_pieces(const CopyTarget::Context* context, Group* copy,
                                                          engine::ChunkId hint, std::vector<CopyTarget::Piece> pieces) {
  if (pieces.empty()) co_return pieces;
  const std::vector<engine::ChunkId> candidates = co_await sharing_candidates(copy, pieces.front().chunk, hint);
  std::vector<CopyTarget::Piece> remaining;
  for (CopyTarget::Piece piece : pieces) {
    const uint32_t head = (engine::kUnitBytes - piece.range.offset % engine::kUnitBytes) % engine::kUnitBytes;
    if (candidates.empty() || piece.range.length < head + engine::kUnitBytes) {
      remaining.push_back(piece);
      continue;
    }
    if (head > 0) remaining.push_back({piece.chunk, {piece.range.offset, head}});
    piece.range = {piece.range.offset + head, piece.range.length - head};
    std::string digests = co_await digests_at_source(context, piece);
    CO_TRY(const auto missing, co_await share_units(context, copy, candidates, piece, std::move(digests)));
    for (const engine::Extent& range : missing) remaining.push_back({piece.chunk, range});
  }
  co_return remaining;
}

}  // namespace cairn::replica
