#include "admin/routes/devices/device_routes.h"

#include <fmt/format.h>

#include <array>
#include <vector>

#include "admin/message.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "reactor/task.h"

namespace cairn::admin {

namespace {

json hardware_json(const DeviceHardware& hardware) {
  constexpr std::array kStates = {"unknown", "ok", "hot", "warning", "failing"};
  const SmartStatus& smart = hardware.smart;
  json out = {{"model", hardware.model},
              {"serial", hardware.serial},
              {"media", hardware.media},
              {"write_unit_bytes", hardware.write_unit_bytes},
              {"smart", kStates.at(static_cast<size_t>(smart.state))},
              {"findings", smart.findings},
              {"standby", smart.standby}};
  if (smart.wear_percent) out["wear_percent"] = *smart.wear_percent;
  if (smart.temperature_celsius) out["temperature_celsius"] = *smart.temperature_celsius;
  return out;
}

JsonTask list_devices(const Call& call) {
  CO_TRY(const auto status, co_await call.api.node.status());
  co_return json{{"devices", json_list(status.devices, [](const DeviceStatus& device) { return to_json(device); })}};
}

JsonTask add_device(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"path", "format"}));
  CO_TRY(auto path, text_member(body, "path", 4096));
  CO_TRY(const auto format, flag_member(body, "format"));
  CO_TRY(const auto added, co_await call.api.node.add_device(std::move(path), format));
  co_return json{{"id", added.id.to_string()}, {"shards", added.shards}, {"warning", added.warning}};
}

JsonTask drain_device(const Call& call) {
  CO_TRY(const auto id, parse_device_id(call.name));
  CO_TRY(const auto body, parse_body(call.request, {"stop"}));
  CO_TRY(const auto stop, flag_member(body, "stop"));
  CO_TRY(co_await call.api.node.drain_device(id, !stop));
  co_return json{{"draining", !stop}};
}

JsonTask check_device(const Call& call) {
  CO_TRY(const auto id, parse_device_id(call.name));
  CO_TRY(const auto check, co_await call.api.node.check_device(id));
  co_return json{{"id", check.id.to_string()},
                 {"path", check.path},
                 {"read_us", check.read_us},
                 {"flushed_write_us", check.flushed_write_us},
                 {"slowest_us", check.slowest_us},
                 {"problems", check.problems},
                 {"faulty", check.problems.size() > check.latency_problems}};
}

JsonTask remove_device(const Call& call) {
  CO_TRY(const auto id, parse_device_id(call.name));
  CO_TRY(const auto lost, flag_parameter(call.request, "lost"));
  CO_TRY(const auto removed, co_await call.api.node.remove_device(id, lost));
  co_return json{{"removed", id.to_string()},
                 {"blank", removed.blank},
                 {"lost_groups", removed.lost_groups},
                 {"erased", removed.erasure == DeviceErasure::done},
                 {"erasing", removed.erasure == DeviceErasure::running}};
}

}  // namespace

json to_json(const ShardStatus& shard) {
  return {{"id", shard.id},
          {"reactor", shard.reactor},
          {"total_bytes", shard.total_bytes},
          {"used_bytes", shard.used_bytes},
          {"freeing_bytes", shard.freeing_bytes},
          {"reserve_bytes", shard.reserve_bytes},
          {"damaged_pages", shard.damaged_pages},
          {"health", shard.health}};
}

Result<Id128> parse_device_id(std::string_view text) {
  const auto id = Id128::parse(text);
  if (!id)
    return Error(Errc::invalid_argument,
                 fmt::format("'{}' is not a device id; GET /v1/devices lists the devices", text));
  return *id;
}

json to_json(const DeviceStatus& device) {
  json shards = json::array();
  std::string health = "ok";
  uint64_t total = 0;
  uint64_t used = 0;
  for (const ShardStatus& shard : device.shards) {
    shards.push_back(to_json(shard));
    if (health == "ok") health = shard.health;
    total += shard.total_bytes;
    used += shard.used_bytes + shard.freeing_bytes;
  }
  json out = {{"id", device.id.to_string()},
              {"path", device.path},
              {"class", device.device_class},
              {"size_bytes", device.size_bytes},
              {"state", health == "ok" || device.state == "missing" ? device.state : "failed"},
              {"health", device.missing.empty() ? health : device.missing},
              {"slow", device.slow},
              {"read_us", device.read_us},
              {"flush_us", device.flush_us},
              {"groups", device.groups},
              {"total_bytes", total},
              {"used_bytes", used},
              {"shards", std::move(shards)}};
  if (const DeviceStoreStatus& store = device.store; !store.location.empty()) {
    out["store"] = {{"location", store.location},           {"used_bytes", store.used_bytes},
                    {"reserve_bytes", store.reserve_bytes}, {"full", store.full},
                    {"has_key_copy", store.has_key_copy},   {"total_bytes", store.total_bytes},
                    {"left_bytes", store.left_bytes},       {"problem", store.problem}};
  }
  if (device.encrypted) out["encrypted"] = *device.encrypted;
  if (device.hardware) out["hardware"] = hardware_json(*device.hardware);
  if (device.state == "draining") {
    out["drain"] = {{"left_bytes", device.drain.left_bytes},
                    {"eta_seconds", device.drain.eta_seconds},
                    {"problem", device.drain.problem},
                    {"awaits_audit", device.drain.awaits_audit}};
  }
  return out;
}

std::vector<Route> device_routes() {
  return {
      {"GET", "/v1/devices", kViewers, &list_devices},
      // A device gets the admin token and the cluster key, so whoever chooses its path can read them.
      {"POST", "/v1/devices", kAdministrators, {&add_device, 201}, Input::body},
      {"DELETE", "/v1/devices/{}", kAdministrators, &remove_device, Input::query},
      {"POST", "/v1/devices/{}/drain", kOperators, &drain_device, Input::body},
      {"POST", "/v1/devices/{}/check", kOperators, &check_device},
  };
}

}  // namespace cairn::admin
