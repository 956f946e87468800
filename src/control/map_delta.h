// Deltas of the cluster map: the entries that have changed, in place of a map of many megabytes.
//
//   const std::string delta = diff(before, after);
//   apply_update(before, delta);                     // after
//
// A delta holds whole entries, so it also fits a map of any epoch between the two. It carries the checksum of its
// result: a receiver that it doesn't fit finds out, and gets the whole map instead.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "control/cluster_map.h"

namespace cairn::control {

// Which entries differ. The few fields beside them are in every delta.
struct MapChanges {
  std::set<uint32_t> groups;
  std::set<Id128> written;  // nodes and devices
  std::set<Id128> dropped;  // one that is also written has moved to the end of its list

  static MapChanges between(const ClusterMap& before, const ClusterMap& after);
  void merge(const MapChanges& later);
  size_t size() const { return groups.size() + written.size() + dropped.size(); }
};

uint32_t checksum_of(const ClusterMap& map);
// `changes`: all since the epoch `since`. `checksum`: that of `map`.
std::string encode_delta(const ClusterMap& map, uint32_t checksum, const MapChanges& changes, uint64_t since);
std::string diff(const ClusterMap& before, const ClusterMap& after);

// Applies deltas in their order, and checks the result. It has the last delta's format, which may be an old one.
// Errors: corrupt, unsupported, condition_failed (they don't fit).
Result<ClusterMap> apply_deltas(ClusterMap map, std::span<const std::string> deltas);
// `bytes` are a delta or a whole map. None: they are not newer than `map`. Errors: the same.
Result<std::optional<ClusterMap>> apply_update(const ClusterMap& map, std::string_view bytes);

}  // namespace cairn::control
