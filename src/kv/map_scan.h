// One page of a scan over a std::map, for the stores that live in memory.
#pragma once

#include <cstddef>
#include <iterator>
#include <string>

#include "kv/ordered_store.h"

namespace cairn::kv {

template <typename Iterator>
ScanResult scan_between(Iterator at, Iterator end, const ScanOptions& options) {
  ScanResult result;
  for (size_t bytes = 0; at != end; ++at) {
    bytes += at->first.size() + (options.keys_only ? 0 : at->second.size());
    result.more = !result.items.empty() && (result.items.size() >= options.max_items || bytes > options.max_bytes);
    if (result.more) break;
    result.items.push_back({at->first, options.keys_only ? std::string() : at->second});
  }
  return result;
}

template <typename Map>
ScanResult scan_map(const Map& map, const ScanOptions& options) {
  if (!options.end.empty() && options.begin >= options.end) return {};
  const auto begin = map.lower_bound(options.begin);
  const auto end = options.end.empty() ? map.end() : map.lower_bound(options.end);
  if (!options.reverse) return scan_between(begin, end, options);
  return scan_between(std::make_reverse_iterator(end), std::make_reverse_iterator(begin), options);
}

}  // namespace cairn::kv
