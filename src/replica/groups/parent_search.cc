#include "replica/groups/parent_search.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "control/placement.h"

namespace cairn::replica {
namespace {

uint32_t version_number_before(engine::ChunkId chunk) {
  return std::max<uint32_t>(control::VersionedChunk::of(chunk).version, 1) - 1;
}

// The index only iterates forwards, so searches step back in windows that double.
uint32_t version_window_start(uint32_t until, uint64_t width) {
  return width < until ? until - static_cast<uint32_t>(width) : 0;
}

}  // namespace

Task<std::vector<engine::ChunkId>> nearest_versions(engine::Shard* shard, engine::ChunkId chunk) {
  std::vector<engine::ChunkId> versions = co_await shard->versions({.chunk = chunk});
  std::erase(versions, chunk);
  std::reverse(versions.begin(), std::ranges::lower_bound(versions, chunk));
  versions.insert(versions.begin(), chunk);
  co_return versions;
}

Task<std::vector<engine::ChunkId>> preceding_versions(engine::Shard* shard, engine::GroupId group,
                                                      engine::ChunkId chunk, size_t limit) {
  std::vector<engine::ChunkId> found;
  uint32_t until = version_number_before(chunk);
  for (uint64_t width = limit; until > 0 && found.size() < limit; width *= 2) {
    const uint32_t after = version_window_start(until, width);
    const auto window = co_await shard->versions({.chunk = chunk, .group = group, .after = after, .until = until});
    found.insert(found.end(), window.rbegin(), window.rend());
    until = after;
  }
  if (found.size() > limit) found.resize(limit);
  co_return found;
}

Task<uint32_t> search_parent(Loop* loop, engine::Shard* shard, engine::GroupId group, engine::ChunkId chunk) {
  // Each candidate may cost a read of its map. New units are in no earlier version, so without these limits a copy
  // would take quadratic time.
  constexpr size_t kVersionsPerMissingUnit = 64;
  constexpr size_t kMaxNearestVersions = 512;
  constexpr size_t kVersionsPerStep = 32;
  constexpr size_t kOldestVersions = 4;
  const std::vector<uint32_t> own = co_await shard->units(chunk);
  uint32_t parent = 0;
  size_t most = 0;
  std::vector<engine::ChunkId> earlier;  // All versions above `until`, from the nearest on.
  uint32_t until = version_number_before(chunk);
  uint64_t width = kVersionsPerStep;
  for (size_t compared = 0; most < own.size(); compared += kVersionsPerStep) {
    if (compared > 0) co_await loop->yield();
    std::vector<engine::ChunkId> candidates;
    if (compared < std::min(kMaxNearestVersions, (own.size() - most) * kVersionsPerMissingUnit)) {
      for (; until > 0 && earlier.size() < compared + kVersionsPerStep; width *= 2) {
        const uint32_t after = version_window_start(until, width);
        const auto window = co_await shard->versions({.chunk = chunk, .group = group, .after = after, .until = until});
        earlier.insert(earlier.end(), window.rbegin(), window.rend());
        until = after;
      }
      for (size_t i = compared; i < earlier.size() && candidates.size() < kVersionsPerStep; ++i)
        candidates.push_back(earlier[i]);
    } else {
      // Any number of siblings may lie between a clone and its template.
      candidates = co_await shard->versions({.chunk = chunk, .group = group, .until = until, .limit = kOldestVersions});
      for (size_t i = earlier.size(); i > compared && candidates.size() < kOldestVersions; --i)
        candidates.push_back(earlier[i - 1]);
    }
    for (const engine::ChunkId& candidate : candidates) {
      std::vector<uint32_t> shared;
      std::ranges::set_intersection(own, co_await shard->units(candidate), std::back_inserter(shared));
      if (shared.size() <= most) continue;
      most = shared.size();
      parent = control::VersionedChunk::of(candidate).version;
      if (most == own.size()) break;
    }
    if (candidates.size() < kVersionsPerStep) break;
  }
  co_return parent;
}

}  // namespace cairn::replica
