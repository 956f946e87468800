// Gateways: the processes by which hosts reach volumes, the node itself included.
#include <fmt/format.h>

#include <vector>

#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "admin/volume_forwarder.h"
#include "base/decimal.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

JsonTask list_gateways(const Call& call) {
  block::VolumeManager& volumes = call.api.node.volumes();
  CO_TRY(const auto known, co_await volumes.known_gateways(call.client_context()));
  const block::Paths& paths = volumes.paths();
  const VolumeForwarder* cluster = call.api.forwarder;
  const auto node_name = [cluster](Id128 id) { return cluster == nullptr ? std::string() : cluster->node_name(id); };
  const block::Paths preferred = paths.of_target("default", 0);
  json list = json::array();
  for (const auto& [number, gateway] : paths.gateways()) {
    const auto id = known.find(number);
    json groups = json::array();
    for (uint16_t group = 1; group <= block::Paths::kGroups; ++group) {
      if (preferred.best().at(group - 1U) == number) groups.push_back(group);
    }
    list.push_back(
        {{"number", number},
         {"id", id == known.end() ? "" : id->second.to_string()},
         {"node", id == known.end() ? "" : node_name(id->second)},
         {"manager", id == known.end() ? number == 1 : cluster != nullptr && id->second == cluster->own_node()},
         {"state", "serving"},
         {"nvmf", gateway.nvmf},
         {"iscsi", gateway.iscsi},
         {"path_groups", std::move(groups)}});
  }
  for (const auto& [number, id] : known) {
    if (paths.serves(number)) continue;
    list.push_back({{"number", number},
                    {"id", id.to_string()},
                    {"node", node_name(id)},
                    {"manager", false},
                    {"state", "away"},
                    {"nvmf", ""},
                    {"iscsi", ""},
                    {"path_groups", json::array()}});
  }
  co_return json{{"gateways", std::move(list)}};
}

JsonTask delete_gateway(const Call& call) {
  const auto parsed = parse_decimal<uint16_t>(call.name);
  if (!parsed) co_return Error(Errc::invalid_argument, "a gateway must be specified by its number");
  const uint16_t number = *parsed;
  CO_TRY(const auto known, co_await call.api.node.volumes().known_gateways(call.client_context()));
  if (known.contains(number) && call.api.forwarder != nullptr) {
    if (const std::string node = call.api.forwarder->node_name(known.at(number)); !node.empty()) {
      co_return Error(
          Errc::condition_failed,
          fmt::format("gateway {} is node {}; its number is freed when the node is removed (cairn node remove)", number,
                      node));
    }
  }
  CO_TRY(co_await call.api.node.volumes().forget_gateway(number, call.client_context()));
  co_return json{{"deleted", number}};
}

}  // namespace

std::vector<Route> gateway_routes() {
  return {
      {"GET", "/v1/gateways", kAllRoles, &list_gateways, Input::none, Trait::volumes},
      {"DELETE", "/v1/gateways/{}", kOperators, &delete_gateway, Input::none, Trait::volumes},
  };
}

}  // namespace cairn::admin
