// The salvage of a volume's forgotten layers.
#include <fmt/format.h>

#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "base/decimal.h"
#include "block/volume_salvage.h"
#include "client/client.h"
#include "reactor/loop.h"

namespace cairn::admin {
namespace {

using block::VolumeSalvage;

Result<std::set<uint32_t>> parse_salvage_layers(const json& body) {
  if (!has_member(body, "layers")) return std::set<uint32_t>();
  const json& layers = body.at("layers");
  bool is_valid = layers.is_array();
  for (const json& layer : layers) is_valid &= layer.is_number_unsigned() && layer.get<uint64_t>() <= UINT32_MAX;
  if (!is_valid) return Error(Errc::invalid_argument, "'layers' must be a list of layer numbers");
  return layers.get<std::set<uint32_t>>();
}

Result<VolumeSalvage::Position> parse_salvage_position(std::string_view text) {
  const size_t colon = text.find(':');
  const auto group = parse_decimal<uint32_t>(text.substr(0, colon));
  const auto chunk = Id128::parse(colon == std::string_view::npos ? "" : text.substr(colon + 1));
  if (!group || !chunk) return Error(Errc::invalid_argument, "'position' must be that of the previous response");
  return VolumeSalvage::Position{engine::GroupId(*group), *chunk};
}

json salvage_step_json(const VolumeSalvage::Step& step) {
  json response = {{"chunks", step.chunks}, {"corrupt_offsets", step.corrupt_offsets}};
  if (step.next) response["position"] = fmt::format("{}:{}", step.next->group.value, step.next->chunk.to_string());
  return response;
}

json salvage_plan_json(const VolumeSalvage::Plan& plan) {
  json layers = json::array();
  for (const auto& [number, layer] : plan.layers) {
    layers.push_back({{"number", number}, {"forgotten", layer.is_forgotten}, {"doubtful", layer.is_doubtful}});
    if (layer.is_forgotten) layers.back()["chunks"] = layer.chunks;
  }
  return {{"bytes", plan.bytes}, {"layers", std::move(layers)}, {"relatives", plan.relatives}};
}

JsonTask salvage_volume(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"destination", "layers", "position"}));
  VolumeSalvage::Request request{.source = call.name};
  CO_TRY(request.destination, text_member(body, "destination", kMaxNameBytes));
  CO_TRY(request.layers, parse_salvage_layers(body));
  CO_TRY(const std::string position, text_member(body, "position", kMaxNameBytes));
  VolumeSalvage salvage(call.api.clock, call.api.client, call.api.node.volumes(), request, call.client_context());
  if (request.destination.empty()) {
    if (!position.empty()) co_return Error(Errc::invalid_argument, "'position' needs 'destination'");
    CO_TRY(const VolumeSalvage::Plan plan, co_await salvage.plan());
    co_return salvage_plan_json(plan);
  }
  VolumeSalvage::Step step;
  if (position.empty()) {
    CO_TRY(step.next, co_await salvage.begin());
  } else {
    CO_TRY(const VolumeSalvage::Position from, parse_salvage_position(position));
    CO_TRY(step, co_await salvage.copy(from));
  }
  co_return salvage_step_json(step);
}

}  // namespace

std::vector<Route> volume_salvage_routes() {
  return {
      {"POST", "/v1/volumes/{}/salvage", kAdministrators, &salvage_volume, Input::body, Trait::volumes},
  };
}

}  // namespace cairn::admin
