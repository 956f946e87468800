#include "admin/routes/node/node_routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "admin/message.h"
#include "admin/openapi/description.h"
#include "admin/requests/json_response.h"
#include "admin/routes/devices/device_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/pools/pool_routes.h"
#include "admin/routes/shares/share_store.h"
#include "base/health_codes.h"
#include "base/units.h"
#include "reactor/task.h"
#include "upgrade/formats.h"
#include "version/build_version.h"

namespace cairn::admin {

namespace {

json to_json(const ReactorStatus& reactor) {
  return {{"id", reactor.id},
          {"mode", reactor.mode},
          {"busy_share", reactor.busy_share},
          {"asleep_share", reactor.asleep_share},
          {"arena_bytes", reactor.arena_bytes},
          {"arena_free_bytes", reactor.arena_free_bytes}};
}

// Whether a full data directory stops clients.
bool directory_has_metadata(const NodeStatus& status) {
  return std::ranges::any_of(status.devices, [](const DeviceStatus& device) {
    return device.missing.empty() && device.store.location != "device";
  });
}

// The status has no text of its own for these problems.
bool is_known_only_to_health(const std::string& code, const cluster::Health& health) {
  // A device that still takes writes is only a warning.
  if (code == health_code::kNearlyFull) return !health.healthy;
  if (health_code::means_lost_data(code) || code == health_code::kFileSystemsUnreadable ||
      code == health_code::kObjectsUnchecked)
    return true;
  return code == health_code::kClockJumped || code == health_code::kDeviceWiped || code == health_code::kIndexMemory ||
         code == health_code::kMemoryStalled || code == health_code::kPoolRemoved;
}

json problems_of(const NodeStatus& status) {
  json problems = json::array();
  for (const auto& problem : status.cluster.problems) {
    if (status.cluster.is_redundant || is_known_only_to_health(problem.code, status.cluster))
      problems.push_back(problem.what + "; see cairn health");
  }
  if (!status.cluster.is_redundant) {
    for (const std::string& problem : status.store.corruption) problems.push_back(problem);
  }
  if (status.store.full && directory_has_metadata(status)) {
    problems.push_back(fmt::format(
        "the file system of the data directory {} is full: new objects are refused until space is freed there",
        status.store.directory));
  }
  const auto is_missing = [&](const Id128& id) {
    const auto device = std::ranges::find(status.devices, id, &DeviceStatus::id);
    return device != status.devices.end() && !device->missing.empty();
  };
  for (const auto& device : status.devices) {
    if (!device.missing.empty() && status.cluster.is_redundant) continue;
    if (!device.missing.empty()) {
      // Once, and not for each of its shards and groups.
      problems.push_back(
          fmt::format("device {} is missing, and its {} groups are unavailable: {}. Reattach it, or discard its data: "
                      "cairn device remove {} --lost",
                      device.path, device.groups, device.missing, device.id.to_string().substr(0, 8)));
      continue;
    }
    for (const auto& shard : device.shards) {
      if (shard.health != "ok") {
        problems.push_back(fmt::format("device {}, shard {}: {}", device.path, shard.id, shard.health));
      }
      if (shard.damaged_pages > 0) {
        problems.push_back(fmt::format("device {}, shard {}: {} corrupt pages, see 'cairn check scrub --status'",
                                       device.path, shard.id, shard.damaged_pages));
      }
    }
    if (!device.slow.empty()) problems.push_back(fmt::format("device {} is slow: {}", device.path, device.slow));
    if (device.store.full) {
      problems.push_back(fmt::format(
          "the metadata store of device {} is full: new objects are refused until data is deleted or a device is added",
          device.path));
    }
    if (!device.drain.problem.empty()) {
      problems.push_back(fmt::format("draining device {}: {}", device.path, device.drain.problem));
    }
  }
  for (const auto& group : status.groups) {
    if (group.health != "ok" && !is_missing(group.device))
      problems.push_back(fmt::format("group {}: {}", group.id, group.health));
  }
  return problems;
}

// What is filling up, at the marks of the engine's SpaceAlarm.
json warnings_of(const NodeStatus& status) {
  json warnings = json::array();
  if (status.store.nearly_full) {
    warnings.push_back(fmt::format(
        "the file system of the data directory {} is nearly full ({} free): free space there. {}",
        status.store.directory, format_size(status.store.available_bytes),
        directory_has_metadata(status)
            ? "Until then, each small object takes 64 KiB on a device; when it is full, new objects are refused"
            : "When it is full, the cluster map can't be changed"));
  }
  for (const auto& device : status.devices) {
    if (!device.store.problem.empty())
      warnings.push_back(fmt::format("device {}: {}", device.path, device.store.problem));
    uint64_t used = device.store.used_bytes + device.store.reserve_bytes;
    uint64_t usable = used;
    for (const auto& shard : device.shards) {
      used += shard.used_bytes;
      usable += shard.total_bytes - std::min(shard.total_bytes, shard.reserve_bytes);
    }
    if (usable == 0 || used * 100 < usable * 80) continue;
    warnings.push_back(fmt::format("device {}: {} % of its space is in use: delete data or add a device", device.path,
                                   used * 100 / usable));
  }
  return warnings;
}

json to_json(const ScrubReport& report) {
  json damaged = json::array();
  for (const auto& chunk : report.damaged) {
    damaged.push_back({{"shard", chunk.shard}, {"chunk", chunk.id}, {"pages", chunk.pages}});
  }
  return {{"asked", report.asked},
          {"passes", report.passes},
          {"checked_bytes", report.checked_bytes},
          {"total_bytes", report.total_bytes},
          {"seconds_left", report.seconds_left},
          {"damaged_pages", report.damaged_pages},
          {"repaired_pages", report.repaired_pages},
          {"parity_mismatches", report.parity_mismatches},
          {"missing_shards", report.missing_shards},
          {"parity_groups_left", report.parity_groups_left},
          {"parity_incomplete", report.parity_incomplete},
          {"metadata_bytes", report.metadata_bytes},
          {"damaged_metadata", report.damaged_metadata},
          {"damaged", std::move(damaged)}};
}

json to_json(const cluster::LinkStatus& link) {
  const char* const working = link.is_slow ? "slow" : "up";
  return {{"node_id", link.peer.to_string()},
          {"state", link.is_down ? "down" : working},
          {"transport", link.transport},
          {"round_trip_us", link.round_trip ? json(link.round_trip->us()) : json()}};
}

json to_json(const NodeStatus& status) {
  const auto part_json = [](const auto& part) { return to_json(part); };
  json groups = json::array();
  for (const auto& group : status.groups) {
    groups.push_back({{"id", group.id},
                      {"device", group.device.to_string()},
                      {"shard", group.shard},
                      {"last_index", group.last_index},
                      {"applied_index", group.applied_index},
                      {"role", group.role},
                      {"health", group.health}});
  }
  json gateways = json::array();
  for (const auto& gateway : status.gateways) {
    gateways.push_back({{"service", gateway.service}, {"address", gateway.address}});
  }
  json problems = problems_of(status);
  return {{"cluster_id", status.cluster_id.to_string()},
          {"node_id", status.node_id.to_string()},
          {"version", build_version()},
          {"format", status.cluster.formats.current},
          {"latest_format", upgrade::kLatestFormat},
          {"uptime_seconds", status.uptime_seconds},
          {"health", problems.empty() ? "ok" : "degraded"},
          {"problems", std::move(problems)},
          {"warnings", warnings_of(status)},
          {"advice", status.cluster.advice},
          {"pools", pools_json(status.cluster)},
          {"store",
           {{"disk_bytes", status.store.disk_bytes},
            {"nearly_full", status.store.nearly_full},
            {"available_bytes", status.store.available_bytes},
            {"directory", status.store.directory}}},
          {"devices", json_list(status.devices, part_json)},
          {"reactors", json_list(status.reactors, part_json)},
          {"groups", std::move(groups)},
          {"gateways", std::move(gateways)},
          {"network_encryption", status.network_encryption},
          {"links", json_list(status.links, part_json)}};
}

JsonTask show_liveness(const Call& /*call*/) {
  // Answering at all is the proof: this reactor runs.
  co_return json{{"alive", true}, {"version", build_version()}};
}

Task<Response> show_readiness(const Call& call) {
  const auto ready = call.api.node.ready();
  if (ready) co_return json_response({{"ready", true}});
  co_return json_response({{"ready", false}, {"reason", ready.error().message()}}, 503);
}

Task<Response> show_metrics(const Call& call) {
  std::string text = co_await call.api.node.volumes().metrics();
  co_return Response{.content_type = "text/plain; version=0.0.4; charset=utf-8",
                     .body = call.api.node.metrics() + std::move(text)};
}

Task<Response> show_openapi(const Call& /*call*/) { co_return Response{.body = std::string(openapi_description())}; }

JsonTask show_status(const Call& call) { return status_json(call.api.node); }

JsonTask show_config(const Call& call) {
  json settings = json::array();
  for (const auto& row : call.api.node.config()) {
    settings.push_back({{"name", row.name},
                        {"value", row.value},
                        {"default", row.default_value},
                        {"origin", row.origin},
                        {"type", row.type},
                        {"help", row.help}});
  }
  co_return json{{"settings", std::move(settings)}};
}

JsonTask checkpoint_shards(const Call& call) {
  CO_TRY(co_await call.api.node.checkpoint());
  co_return json{{"checkpointed", true}};
}

JsonTask start_scrub(const Call& call) { return scrub_json(call.api.node, true); }

JsonTask show_scrub(const Call& call) { return scrub_json(call.api.node, false); }

}  // namespace

JsonTask status_json(NodeView& node) {
  CO_TRY(const auto status, co_await node.status());
  json answer = to_json(status);
  answer["smb"] = smb_status_json(node);
  // With redundancy, the status already lists all problems of the health report.
  if (const json problem = answer["smb"]["problem"]; problem.is_string() && !status.cluster.is_redundant) {
    answer["problems"].push_back("SMB: " + problem.get<std::string>());
    answer["health"] = "degraded";
  }
  if (answer["problems"].empty() && !status.cluster.healthy) {
    for (const auto& problem : status.cluster.problems)
      answer["warnings"].push_back(problem.what + "; see cairn health");
  }
  const block::VolumeManager& volumes = node.volumes();
  const auto lost = std::ranges::count_if(volumes.catalog().volumes,
                                          [&](const auto& entry) { return volumes.may_have_lost(entry.second); });
  if (lost > 0) {
    answer["warnings"].push_back(
        fmt::format("{} of the volumes may have lost data with a device or in a recovery: see cairn "
                    "check lost and cairn volume accept-loss",
                    lost));
  }
  co_return answer;
}

JsonTask scrub_json(NodeView& node, bool start) {
  CO_TRY(const auto report, co_await node.scrub(start));
  co_return to_json(report);
}

std::vector<Route> node_routes() {
  return {
      {"GET", "/healthz", kAllRoles, &show_liveness, Input::none, Trait::open},
      {"GET", "/readyz", kAllRoles, &show_readiness, Input::none, Trait::open},
      {"GET", "/metrics", kViewers, &show_metrics, Input::none, Trait::metrics},
      {"GET", "/v1/openapi.json", kAllRoles, &show_openapi},
      {"GET", "/v1/status", kViewers, &show_status, Input::none, Trait::monitor},
      // A URL in a setting may contain a credential.
      {"GET", "/v1/config", kAdministrators, &show_config},
      {"POST", "/v1/checkpoint", kOperators, &checkpoint_shards},
      {"GET", "/v1/check/scrub", kViewers, &show_scrub},
      {"POST", "/v1/check/scrub", kOperators, &start_scrub},
  };
}

}  // namespace cairn::admin
