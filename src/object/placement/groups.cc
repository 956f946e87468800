#include "object/placement/groups.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "base/decimal.h"
#include "base/reason.h"
#include "control/pools.h"
#include "object/commits/commit.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

Result<uint64_t> decode_group_bound(const std::optional<std::string>& bytes) {
  const std::optional<uint64_t> bound = parse_decimal(bytes.value_or("0"));
  if (!bound) return Error(Errc::corrupt, "the number of groups with bucket indexes is malformed");
  return *bound;
}

}  // namespace

std::vector<std::string> pool_names(const control::ClusterMap& map) {
  std::vector<std::string> names{std::string(control::name_of(map, map.bucket_pool))};
  for (size_t pool = 0; pool < map.pools.size(); ++pool) {
    if (pool != map.bucket_pool.value && !map.pools[pool].removed) names.push_back(map.pools[pool].name);
  }
  return names;
}

Result<control::PoolId> pool_by_name(const control::ClusterMap& map, std::string_view name) {
  if (const auto pool = name.empty() ? map.bucket_pool : control::find_pool(map, name)) return *pool;
  return Error(Errc::invalid_argument, Reason::unknown_pool,
               fmt::format("no pool '{}'; choose one of: {}", name, fmt::join(pool_names(map), ", ")));
}

void name_pools(const control::ClusterMap& map, Id128 id, BucketInfo& info) {
  const std::optional<control::PoolId> index_pool = control::pool_of_keyed_id(map, id);
  info.index_pool = index_pool ? control::name_of(map, *index_pool) : "";
  info.pool = info.data_pool ? std::string(control::name_of(map, *info.data_pool)) : info.index_pool;
}

std::vector<engine::GroupId> led_groups(const client::Client& client, const LocalGroups& local) {
  std::vector<engine::GroupId> groups = local ? local() : client.all_groups();
  std::erase_if(groups, [&](engine::GroupId group) { return client.map().is_coded(group) || !client.is_near(group); });
  return groups;
}

Task<Result<void>> register_index_group(const Core& core, engine::GroupId group, CallContext context) {
  client::Client& client = core.client;
  if (group.value < client.map().first_groups) co_return Result<void>{};
  const std::string key(keys::kGroupBound);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(auto old, co_await client.kv_get(client.system_group(), key, core.call(context)));
    CO_TRY(const uint64_t bound, decode_group_bound(old));
    if (group.value < bound) co_return Result<void>{};
    Commit commit;
    commit.require_unchanged(Guard::record, key, std::move(old));
    commit.put(key, std::to_string(group.value + 1));
    CO_TRY(co_await commit.run_repeatable(core, client.system_group(), mem::Purpose::internal, context.deadline));
  }
  co_return Error(Errc::busy, "too many buckets are being created concurrently; try again");
}

Task<Result<void>> require_index_groups(const Base& base, client::CallContext context) {
  client::Client& client = base.client;
  CO_TRY(const auto bytes, co_await client.kv_get(client.system_group(), std::string(keys::kGroupBound), context));
  CO_TRY(const uint64_t bound, decode_group_bound(bytes));
  if (bound <= client.group_count()) co_return Result<void>{};
  co_return Error(Errc::unavailable, fmt::format("this node's cluster map doesn't have group {} yet", bound - 1));
}

}  // namespace cairn::object
