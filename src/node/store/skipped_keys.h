// SkippedKeys: the groups of which a drain has omitted more than the bytes of small objects. Thread-safe.
#pragma once

#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "engine/types.h"

namespace cairn::node {

class SkippedKeys {
 public:
  // The RocksStore::GapFilter of a device whose loss an operator has accepted.
  bool skip(std::string_view first, std::string_view last);
  bool has(engine::GroupId group) const;

 private:
  mutable std::mutex mutex_;
  std::set<std::string> prefixes_;  // Group::store_prefix()
};

}  // namespace cairn::node
