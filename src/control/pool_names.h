// The pool that a user has named.
#pragma once

#include <fmt/core.h>

#include <string_view>

#include "base/printable.h"
#include "control/pools.h"

namespace cairn::control {

// An empty name means the default pool. Errors: not_found.
inline Result<PoolId> pool_named(const ClusterMap& map, std::string_view name) {
  if (const auto pool = find_pool(map, name.empty() ? kDefaultPoolName : name)) return *pool;
  return Error(Errc::not_found, fmt::format("there is no pool '{}'; cairn pool list shows them", printable(name)));
}

// The same for volumes and file systems. Errors also: invalid_argument.
inline Result<PoolId> replicated_pool_named(const ClusterMap& map, std::string_view name) {
  TRY(const PoolId pool, pool_named(map, name));
  if (!map.code_of(pool)) return pool;
  return Error(
      Errc::invalid_argument,
      fmt::format("pool '{}' is erasure-coded, and so holds only objects: volumes and files are overwritten in "
                  "place, which needs replicas; choose a replicated pool from cairn pool list",
                  name));
}

}  // namespace cairn::control
