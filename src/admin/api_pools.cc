// Pools, and the labels of nodes and devices that their rules refer to.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/ranges.h>
#include "admin/pool_contents.h"
#include "admin/pool_routes.h"
#include "base/printable.h"
#include "control/pools.h"
#include "file/catalog.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr std::string_view kTwoReplicasWarning =
    "2 replicas tolerate no failure: I/O needs both, and if one is lost for good it waits for cairn cluster recover; "
    "use 3";

json pool_json(const cluster::PoolSummary& pool) {
  return {{"name", pool.name},
          {"replicas", pool.replicas},
          {"failure_domain", name_of(pool.domain)},
          {"class", pool.device_class},
          {"total_bytes", pool.capacity.total_bytes},
          {"used_bytes", pool.capacity.used_bytes},
          {"reserve_bytes", pool.capacity.reserve_bytes},
          {"available_bytes", pool.capacity.available_bytes},
          {"stored_bytes", pool.stored_bytes},
          {"groups",
           {{"total", pool.groups},
            {"degraded", pool.degraded_groups},
            {"unavailable", pool.unavailable_groups},
            {"misplaced", pool.misplaced_groups}}}};
}

// Rules that are valid, and protect less than they seem to.
json warnings_for(const cluster::PoolSummary& pool, const std::vector<cluster::PoolSummary>& pools) {
  json warnings = json::array();
  if (pool.replicas == 2) warnings.push_back(kTwoReplicasWarning);
  const cluster::PoolSummary& base = pools.front();
  for (const cluster::PoolSummary& other : pools) {
    if (&pool != &base && &pool != &other) continue;
    if (other.replicas <= base.replicas && (other.replicas == 1 || other.domain <= base.domain)) continue;
    warnings.push_back(fmt::format(
        "pool '{}' also needs pool 'default', which holds its names and tolerates fewer failures; to match it: cairn "
        "pool set default --replicas {} --failure-domain {}",
        other.name, std::max(other.replicas, base.replicas), name_of(std::max(other.domain, base.domain))));
  }
  return warnings;
}

JsonTask describe_pool(const ObjectCall& call, std::string name) {
  const cluster::Health health = co_await call.context.node.cluster().health();
  const auto pool = std::ranges::find(health.pools, name, &cluster::PoolSummary::name);
  if (pool == health.pools.end()) {
    co_return Error(Errc::not_found, fmt::format("there is no pool '{}'; cairn pool list shows them", printable(name)));
  }
  json answer = pool_json(*pool);
  answer["warnings"] = warnings_for(*pool, health.pools);
  json& devices = answer["devices"] = json::array();
  for (const cluster::PoolSummary::Device& device : pool->devices) {
    devices.push_back({{"id", device.id.to_string()},
                       {"node", device.node},
                       {"class", device.device_class},
                       {"replicas", device.replicas},
                       {"stored_bytes", device.stored_bytes}});
  }
  co_return answer;
}

Result<std::optional<std::string>> label_member(const json& body, const char* name) {
  if (!body.contains(name)) return std::optional<std::string>();
  TRY(std::string label, text_member(body, name, kMaxNameBytes));
  return std::optional(std::move(label));
}

Result<cluster::PoolRule> rule_members(const json& body) {
  using control::FailureDomain;
  cluster::PoolRule rule;
  if (body.contains("replicas")) {
    TRY(rule.replicas, number_member(body, "replicas", 0));
  }
  TRY(rule.device_class, label_member(body, "class"));
  TRY(const std::optional<std::string> domain, label_member(body, "failure_domain"));
  for (const FailureDomain known : {FailureDomain::node, FailureDomain::rack, FailureDomain::zone}) {
    if (domain == name_of(known)) rule.domain = known;
  }
  if (domain && !rule.domain) return Error(Errc::invalid_argument, "the failure domain must be node, rack or zone");
  return rule;
}

Task<Result<std::vector<std::string>>> users_of_pool(const ObjectCall& call) {
  std::vector<std::string> users;
  CO_TRY(const auto buckets, co_await call.store().list_buckets(call.within()));
  for (const auto& bucket : buckets) {
    if (bucket.pool == call.name) users.push_back("bucket " + bucket.name);
  }
  CO_TRY(const auto file_systems,
         co_await file::Catalog(*call.context.files).list({.deadline = call.within().deadline}));
  for (const file::FileSystem& file_system : file_systems) {
    if (file_system.pool == call.name) users.push_back("file system " + file_system.config.name);
  }
  const block::VolumeManager& volumes = call.context.node.volumes();
  for (const auto& [name, volume] : volumes.catalog().volumes) {
    if (volumes.pool_of(volume) == call.name) users.push_back("volume " + name);
  }
  co_return users;
}

Result<void> check_nothing_returns(const PoolContents& contents, control::ClusterMap map,
                                   const cluster::MapChange& removal) {
  if (!contents.users.empty()) {
    return Error(Errc::condition_failed, fmt::format("the pool still holds {}, which was removed while it was "
                                                     "unavailable; remove it again when its name has returned",
                                                     contents.users.front()));
  }
  ++map.epoch;
  TRY(removal(map));
  for (const engine::GroupId group : contents.unavailable) {
    const control::GroupEntry* entry = map.find_group(group);
    if (entry != nullptr && entry->lost_chunks == map.epoch) continue;  // it begins empty
    return Error(
        Errc::busy,
        fmt::format("group {} does not respond, and may hold buckets or file systems; see cairn health", group.value));
  }
  return {};
}

}  // namespace

json pools_json(const cluster::Health& health) {
  json pools = json::array();
  for (const cluster::PoolSummary& pool : health.pools) pools.push_back(pool_json(pool));
  return pools;
}

JsonTask list_pools(const ObjectCall& call) {
  const cluster::Health health = co_await call.context.node.cluster().health();
  co_return json{{"pools", pools_json(health)}};
}

JsonTask show_pool(const ObjectCall& call) { return describe_pool(call, call.name); }

JsonTask create_pool(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "replicas", "failure_domain", "class"}));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const cluster::PoolRule rule, rule_members(body));
  CO_TRY(co_await call.context.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::create_pool(survey, name, rule); }));
  co_return co_await describe_pool(call, name);
}

JsonTask update_pool(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"replicas", "failure_domain", "class"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'replicas', 'failure_domain' or 'class'");
  CO_TRY(const cluster::PoolRule rule, rule_members(body));
  CO_TRY(co_await call.context.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::change_pool(survey, call.name, rule); }));
  co_return co_await describe_pool(call, call.name);
}

JsonTask remove_pool(const ObjectCall& call) {
  constexpr size_t kMostNamed = 10;
  CO_TRY(const std::vector<std::string> users, co_await users_of_pool(call));
  PoolContents contents;
  const auto pool = control::find_pool(call.context.files->client().map(), call.name);
  if (users.empty() && pool && *pool != control::kDefaultPool) {
    CO_TRY(contents, co_await PoolContents::find(*call.context.files, *pool));
  }
  CO_TRY(co_await call.context.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) -> Result<cluster::MapChange> {
        auto change = cluster::remove_pool(survey, call.name);
        if (change) TRY(check_nothing_returns(contents, survey.map, *change));
        if (!change || users.empty()) return change;
        return Error(
            Errc::condition_failed,
            fmt::format("pool '{}' is in use; first remove {}{}", call.name,
                        fmt::join(std::span(users).first(std::min(users.size(), kMostNamed)), ", "),
                        users.size() > kMostNamed ? fmt::format(" and {} more", users.size() - kMostNamed) : ""));
      }));
  co_return json{{"deleted", call.name}};
}

JsonTask update_node(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"rack", "zone"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'rack', 'zone' or both; an empty text removes one");
  cluster::NodeLabels labels;
  CO_TRY(labels.rack, label_member(body, "rack"));
  CO_TRY(labels.zone, label_member(body, "zone"));
  CO_TRY(co_await call.context.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::label_node(survey, call.name, labels); }));
  const cluster::Survey survey = co_await call.context.node.cluster().survey();
  CO_TRY(const control::NodeEntry node, cluster::find_node(survey.map, call.name));
  co_return json{{"id", node.id.to_string()}, {"name", node.name}, {"rack", node.rack}, {"zone", node.zone}};
}

JsonTask update_device(const ObjectCall& call) {
  CO_TRY(const Id128 id, parse_device_id(call.name));
  CO_TRY(const json body, parse_body(call.request, {"class"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'class'; an empty text removes it");
  CO_TRY(const std::string device_class, text_member(body, "class", kMaxNameBytes));
  CO_TRY(co_await call.context.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::label_device(survey, id, device_class); }));
  co_return json{{"id", id.to_string()}, {"class", device_class}};
}

}  // namespace cairn::admin
