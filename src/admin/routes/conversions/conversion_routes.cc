#include "admin/routes/conversions/conversion_routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"

namespace cairn::admin {
namespace {

uint32_t failures_by_rule(const cluster::PoolSummary& pool) {
  return pool.code ? pool.code.parity / pool.fragments_per_domain : (pool.replicas - 1) / 2;
}

json conversion_warnings(const object::BucketInfo& bucket, const std::string& former_pool,
                         const std::vector<cluster::PoolSummary>& pools) {
  json warnings = json::array();
  const auto data = std::ranges::find(pools, bucket.pool, &cluster::PoolSummary::name);
  const auto index = std::ranges::find(pools, bucket.index_pool, &cluster::PoolSummary::name);
  if (data == pools.end() || index == pools.end()) return warnings;
  const auto former = std::ranges::find(pools, former_pool, &cluster::PoolSummary::name);
  // A coded pool is limited by its index pool, unless this bucket has a better one. A worse one is reported below.
  const auto failures_of = [&](const cluster::PoolSummary& pool) {
    const auto own = std::ranges::find(pools, pool.index_pool, &cluster::PoolSummary::name);
    if (!pool.code || own == pools.end()) return failures_by_rule(pool);
    return std::min(failures_by_rule(pool), std::max(failures_by_rule(*own), failures_by_rule(*index)));
  };
  if (former != pools.end() && failures_of(*data) < failures_of(*former)) {
    warnings.push_back(fmt::format("pool '{}' survives fewer failures than '{}': {} instead of {}", data->name,
                                   former->name, failures_of(*data), failures_of(*former)));
  }
  if (data->degraded_groups + data->unavailable_groups > 0) {
    warnings.push_back(
        fmt::format("pool '{}' is degraded: new objects go there at once, but existing ones move only with its full "
                    "protection; see cairn health",
                    data->name));
  }
  // The index stays where it is, and may be the weakest part.
  const auto model = data->code ? std::ranges::find(pools, data->index_pool, &cluster::PoolSummary::name) : data;
  if (model == pools.end() || index->replicas >= model->replicas) return warnings;
  warnings.push_back(
      fmt::format("the bucket's index and small objects stay in pool '{0}', which survives fewer failures; when the "
                  "conversion has ended: cairn pool set {0} --replicas {1} --failure-domain {2}",
                  index->name, model->replicas, name_of(model->domain)));
  return warnings;
}

JsonTask convert_bucket(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"pool"}));
  CO_TRY(std::string pool, text_member(body, "pool", kMaxNameBytes));
  if (has_member(body, "pool") && pool.empty()) co_return Error(Errc::invalid_argument, "the pool's name is empty");
  auto bucket = co_await call.api.objects.find_bucket(call.name, call.within());
  const std::string former_pool = bucket ? (*bucket)->info.pool : "";
  if (bucket)
    bucket = co_await call.api.objects.convert_bucket(call.name, pool.empty() ? former_pool : pool, call.within());
  if (!bucket && object::is_unknown_pool(bucket.error())) co_return Error(Errc::not_found, bucket.error().message());
  if (!bucket) co_return naming("bucket", call.name, bucket.error());
  const object::BucketInfo& info = (*bucket)->info;
  const cluster::Health health = co_await call.api.node.cluster().health();
  CO_TRY(json conversion, co_await conversion_json(call));
  co_return json{{"name", info.name},
                 {"pool", info.pool},
                 {"index_pool", info.index_pool},
                 {"conversion", std::move(conversion)},
                 {"warnings", conversion_warnings(info, former_pool, health.pools)}};
}

}  // namespace

JsonTask conversion_json(const Call& call) {
  CO_TRY(const std::optional<object::ConversionProgress> progress,
         naming("bucket", call.name, co_await call.api.objects.conversion_of(call.name, call.within())));
  if (!progress) co_return json();
  co_return json{{"finished", progress->finished},
                 {"visited_versions", progress->visited},
                 {"moved_versions", progress->moved},
                 {"moved_bytes", progress->moved_bytes},
                 {"unreadable_versions", progress->unreadable},
                 {"obstacle", progress->obstacle}};
}

std::vector<Route> conversion_routes() {
  return {
      {"POST", "/v1/buckets/{}/convert", kOperators, &convert_bucket, Input::body},
  };
}

}  // namespace cairn::admin
