#include "admin/routes/pools/pool_routes.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/devices/device_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/pools/pool_contents.h"
#include "base/decimal.h"
#include "base/printable.h"
#include "base/time.h"
#include "cluster/pool_undo.h"
#include "cluster/recovery/hidden_writes.h"
#include "control/pool_names.h"
#include "control/pools.h"
#include "file/catalog.h"
#include "file/client/file_client.h"
#include "object/object_store.h"
#include "object/pool_use.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

constexpr std::string_view kTwoReplicasWarning =
    "2 replicas tolerate no failure: I/O needs both, and if one is lost for good it waits for cairn cluster recover; "
    "use 3";

json pool_json(const cluster::PoolSummary& pool) {
  constexpr std::array kLimitNames = {"data", "index", "system_group"};
  json erasure;
  if (pool.code) {
    erasure = {{"data", pool.code.data},
               {"parity", pool.code.parity},
               {"fragments_per_domain", pool.fragments_per_domain},
               {"index_pool", pool.index_pool}};
  }
  return {
      {"name", pool.name},
      {"erasure", std::move(erasure)},
      {"storage_classes", pool.storage_classes},
      {"default_for_buckets", pool.for_new_buckets},
      {"tolerance",
       {{"failures", pool.tolerance.failures},
        {"domain", name_of(pool.tolerance.domain)},
        {"limited_by", kLimitNames.at(std::to_underlying(pool.tolerance.limit))}}},
      {"blocked_by", pool.tolerance.blocked_by ? kLimitNames.at(std::to_underlying(*pool.tolerance.blocked_by)) : ""},
      {"replicas", pool.replicas},
      {"follows_default", pool.follows_default},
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
  if (pool.code.parity == 1)
    warnings.push_back(
        "with one parity fragment, new objects are stored as replicas while anything has failed, and converted later");
  const auto index = std::ranges::find(pools, pool.index_pool, &cluster::PoolSummary::name);
  if (pool.code && index != pools.end() && (index->replicas - 1) / 2 < pool.code.parity / pool.fragments_per_domain) {
    warnings.push_back(
        fmt::format("its index in pool '{0}' has {1} replicas, and so stops before its data does; with enough failure "
                    "domains: cairn pool set {0} --replicas {2}",
                    index->name, index->replicas, std::min(2 * pool.code.parity + 1, cluster::kMaxReplicas)));
  }
  const cluster::PoolSummary& base = pools.front();
  for (const cluster::PoolSummary& other : pools) {
    if (&pool != &base && &pool != &other) continue;
    // The system group follows the index pools by itself.
    if (std::ranges::count(pools, other.name, &cluster::PoolSummary::index_pool) > 0) continue;
    if (other.replicas <= base.replicas && (other.replicas == 1 || other.domain <= base.domain)) continue;
    warnings.push_back(fmt::format(
        "pool '{}' also needs pool 'default', which holds its names and tolerates fewer failures; to match it: cairn "
        "pool set default --replicas {} --failure-domain {}",
        other.name, std::max(other.replicas, base.replicas), name_of(std::max(other.domain, base.domain))));
  }
  return warnings;
}

// "4+2", perhaps with spaces.
Result<control::ErasureCode> parse_code(std::string text) {
  std::erase(text, ' ');
  const size_t plus = text.find('+');
  const auto data = parse_decimal<uint32_t>(std::string_view(text).substr(0, plus));
  const auto parity =
      plus == std::string::npos ? std::nullopt : parse_decimal<uint32_t>(std::string_view(text).substr(plus + 1));
  if (data && parity) return control::ErasureCode{.data = *data, .parity = *parity};
  return Error(
      Errc::invalid_argument,
      fmt::format("'{}' is not an erasure code; give data and parity fragments, such as 4+2", printable(text)));
}

Result<std::vector<std::string>> storage_classes_member(const json& body) {
  TRY(auto classes, name_list_member(body, "storage_classes"));
  std::ranges::sort(classes);
  classes.erase(std::ranges::unique(classes).begin(), classes.end());
  return classes;
}

Result<cluster::PoolRule> rule_members(const json& body) {
  using control::FailureDomain;
  cluster::PoolRule rule;
  if (has_member(body, "replicas")) {
    TRY(rule.replicas, number_member(body, "replicas", 0));
  }
  if (has_member(body, "erasure")) {
    TRY(std::string code, text_member(body, "erasure", kMaxNameBytes));
    TRY(rule.code, parse_code(std::move(code)));
  }
  if (has_member(body, "fragments_per_domain")) {
    TRY(rule.fragments_per_domain, number_member(body, "fragments_per_domain", 0));
  }
  if (has_member(body, "storage_classes")) {
    TRY(rule.storage_classes, storage_classes_member(body));
  }
  TRY(rule.for_new_buckets, optional_flag_member(body, "default_for_buckets"));
  TRY(rule.device_class, optional_text_member(body, "class", kMaxNameBytes));
  TRY(const std::optional<std::string> domain, optional_text_member(body, "failure_domain", kMaxNameBytes));
  for (const FailureDomain known :
       {FailureDomain::device, FailureDomain::node, FailureDomain::rack, FailureDomain::zone}) {
    if (domain == name_of(known)) rule.domain = known;
  }
  if (domain && !rule.domain)
    return Error(Errc::invalid_argument, "the failure domain must be device, node, rack or zone");
  return rule;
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

JsonTask describe_pool(const Call& call, std::string name) {
  const cluster::Health health = co_await call.api.node.cluster().health();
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

Task<Result<std::vector<std::string>>> users_of_pool(const Call& call, std::string pool) {
  std::vector<std::string> users;
  CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(call.within()));
  for (const auto& bucket : buckets) {
    if (bucket.pool == pool || bucket.index_pool == pool) users.push_back("bucket " + bucket.name);
  }
  CO_TRY(const auto file_systems,
         co_await file::Catalog(*call.api.files, file::Catalog::Staged::visible).list(call.client_context()));
  for (const file::FileSystem& file_system : file_systems) {
    if (file_system.pool == pool) users.push_back("file system " + file_system.config.name);
  }
  block::VolumeManager& volumes = call.api.node.volumes();
  // The catalog of a former manager is empty or outdated, so the pool would seem unused.
  CO_TRY(co_await volumes.confirm(call.client_context()));
  for (const auto& [name, volume] : volumes.catalog().volumes) {
    if (volumes.pool_of(volume) == pool) users.push_back("volume " + name);
  }
  co_return users;
}

Task<Result<void>> check_has_no_objects(const Call& call, control::PoolId pool) {
  Scope unused(call.api.files->loop());
  const object::Base base{.loop = call.api.files->loop(),
                          .client = call.api.files->client(),
                          .wall = call.api.wall_clock,
                          .background = unused};
  CO_TRY(const bool used, co_await object::has_referenced_chunks(base, pool, {}));
  if (!used) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      fmt::format("pool '{0}' still holds objects, or parts of uploads. Take its storage classes away: cairn pool set "
                  "{0} --storage-class ''; then move the objects of each bucket: cairn bucket convert BUCKET --wait. "
                  "Parts that were just moved or deleted count until their space is freed, usually within a minute",
                  call.name));
}

Task<Result<void>> check_still_unused(const Call& call, control::PoolId pool) {
  std::string current_name(control::name_of(call.api.files->client().map(), pool));
  CO_TRY(const std::vector<std::string> users, co_await users_of_pool(call, std::move(current_name)));
  if (users.empty()) co_return co_await check_has_no_objects(call, pool);
  co_return Error(Errc::condition_failed,
                  fmt::format("pool '{}' is in use; {} was created during its removal", call.name, users.front()));
}

JsonTask list_pools(const Call& call) {
  const cluster::Health health = co_await call.api.node.cluster().health();
  co_return json{{"pools", pools_json(health)}};
}

JsonTask show_pool(const Call& call) { return describe_pool(call, call.name); }

JsonTask create_pool(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "replicas", "failure_domain", "class", "erasure",
                                                    "fragments_per_domain", "storage_classes", "default_for_buckets"}));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const cluster::PoolRule rule, rule_members(body));
  CO_TRY(co_await call.api.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::create_pool(survey, name, rule); }));
  CO_TRY(json pool, co_await describe_pool(call, name));
  json& notices = pool["notices"] = json::array();
  if (rule.code && !rule.for_new_buckets && !rule.storage_classes) {
    notices.push_back(
        fmt::format("no bucket uses it yet; for new ones: cairn pool set {0} --default-for-buckets; for "
                    "an existing one: cairn bucket convert BUCKET --pool {0}",
                    name));
  }
  if (rule.code && pool["erasure"]["index_pool"] == control::kDefaultPoolName) {
    CO_TRY(const json index, co_await describe_pool(call, std::string(control::kDefaultPoolName)));
    notices.push_back(
        fmt::format("its index is in pool 'default', where volumes and files take {} copies too; for "
                    "fewer: cairn pool create NAME --replicas N",
                    index["replicas"].dump()));
  }
  co_return pool;
}

JsonTask update_pool(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"replicas", "failure_domain", "class", "erasure",
                                                    "fragments_per_domain", "storage_classes", "default_for_buckets"}));
  if (body.empty())
    co_return Error(Errc::invalid_argument,
                    "give 'replicas', 'failure_domain', 'class', 'fragments_per_domain', 'storage_classes' or "
                    "'default_for_buckets'");
  CO_TRY(const cluster::PoolRule rule, rule_members(body));
  CO_TRY(co_await call.api.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::change_pool(survey, call.name, rule); }));
  co_return co_await describe_pool(call, call.name);
}

JsonTask remove_pool(const Call& call) {
  constexpr size_t kMostNamed = 10;
  // Also before the search, which would only time out on a group that has gone back.
  CO_TRY(cluster::check_no_hidden_writes(co_await call.api.node.cluster().survey()));
  CO_TRY(const std::vector<std::string> users, co_await users_of_pool(call, call.name));
  PoolContents contents;
  const auto pool = control::find_pool(call.api.files->client().map(), call.name);
  if (users.empty() && pool && *pool != control::kDefaultPool) {
    CO_TRY(contents, co_await PoolContents::find(*call.api.files, *pool));
    if (contents.users.empty()) CO_TRY(co_await check_has_no_objects(call, *pool));
  }
  control::PoolId removed;
  cluster::MapChange undo;
  CO_TRY(co_await call.api.node.cluster().reconfigure([&](const cluster::Survey& survey) -> Result<cluster::MapChange> {
    TRY(cluster::MapChange change, cluster::remove_pool(survey, call.name));
    TRY(cluster::check_no_hidden_writes(survey));
    TRY(check_nothing_returns(contents, survey.map, change));
    TRY(removed, control::pool_named(survey.map, call.name));
    undo = cluster::undo_pool_removal(survey.map, removed);
    if (users.empty()) return change;
    return Error(Errc::condition_failed,
                 fmt::format("pool '{}' is in use; first remove {}{}", call.name,
                             fmt::join(std::span(users).first(std::min(users.size(), kMostNamed)), ", "),
                             users.size() > kMostNamed ? fmt::format(" and {} more", users.size() - kMostNamed) : ""));
  }));
  // Clients could use the pool until the removal reached them, and the checks above may have read every index.
  const Result<void> unused = co_await check_still_unused(call, removed);
  if (unused) co_return json{{"deleted", call.name}};
  Result<void> undone = co_await call.api.node.cluster().reconfigure(
      [&](const cluster::Survey& /*survey*/) -> Result<cluster::MapChange> { return undo; });
  if (undone) co_return unused.error();
  co_return std::move(undone).error().with_context(
      fmt::format("{}; the removal can't be undone", unused.error().message()));
}

JsonTask update_node(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"rack", "zone"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'rack', 'zone' or both; an empty text removes one");
  cluster::NodeLabels labels;
  CO_TRY(labels.rack, optional_text_member(body, "rack", kMaxNameBytes));
  CO_TRY(labels.zone, optional_text_member(body, "zone", kMaxNameBytes));
  CO_TRY(co_await call.api.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::label_node(survey, call.name, labels); }));
  const cluster::Survey survey = co_await call.api.node.cluster().survey();
  CO_TRY(const control::NodeEntry node, cluster::find_node(survey.map, call.name));
  co_return json{{"id", node.id.to_string()}, {"name", node.name}, {"rack", node.rack}, {"zone", node.zone}};
}

JsonTask update_device(const Call& call) {
  CO_TRY(const Id128 id, parse_device_id(call.name));
  CO_TRY(const json body, parse_body(call.request, {"class"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'class'; an empty text removes it");
  CO_TRY(const std::string device_class, text_member(body, "class", kMaxNameBytes));
  CO_TRY(co_await call.api.node.cluster().reconfigure(
      [&](const cluster::Survey& survey) { return cluster::label_device(survey, id, device_class); }));
  co_return json{{"id", id.to_string()}, {"class", device_class}};
}

}  // namespace

json pools_json(const cluster::Health& health) { return json_list(health.pools, &pool_json); }

std::vector<Route> pool_routes() {
  return {
      {"POST", "/v1/devices/{}/update", kOperators, &update_device, Input::body},
      {"POST", "/v1/nodes/{}/update", kOperators, &update_node, Input::body},
      {"GET", "/v1/pools", kAllRoles, &list_pools},
      {"POST", "/v1/pools", kAdministrators, {&create_pool, 201}, Input::body},
      {"GET", "/v1/pools/{}", kAllRoles, &show_pool},
      {"DELETE", "/v1/pools/{}", kAdministrators, &remove_pool, Input::none, Trait::volumes},
      {"POST", "/v1/pools/{}/update", kAdministrators, &update_pool, Input::body},
  };
}

}  // namespace cairn::admin
