// The routes with which any node responds for all: status, devices, scrub, history and the support bundle.
#include <string>
#include <utility>
#include <vector>

#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/peers/fan_out.h"
#include "admin/peers/peer_responder.h"
#include "admin/requests/json_response.h"
#include "admin/routes/cluster/cluster_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/overview/cluster_history.h"
#include "base/time.h"
#include "reactor/task.h"
#include "version/build_version.h"

namespace cairn::admin {
namespace {

JsonTask ask_all_nodes(const Call& call, std::string path) {
  json answers = json::array();
  json silent = json::array();
  for (const NodeResponse& node : co_await call.api.fan_out.ask_each_node(call.request, path, "")) {
    json body = node.to_json();
    // A status has the pools of the whole cluster, and hundreds of groups.
    body.erase("pools");
    body.erase("groups");
    (node.response.status == 200 ? answers : silent).push_back(std::move(body));
  }
  co_return json{{"nodes", std::move(answers)}, {"silent", std::move(silent)}};
}

JsonTask cluster_status(const Call& call) { return ask_all_nodes(call, "/v1/status"); }

JsonTask cluster_devices(const Call& call) { return ask_all_nodes(call, "/v1/devices"); }

JsonTask cluster_scrub(const Call& call) { return ask_all_nodes(call, "/v1/check/scrub"); }

Task<Response> show_history(const Call& call) {
  return cluster_history(call.api.fan_out, call.api.wall_clock, call.request);
}

// The bundle serves to diagnose a cluster remotely. It has no credential and no stored data.
JsonTask support_bundle(const Call& call) {
  json bundle = {{"version", build_version()}, {"created_unix_ns", call.api.wall_clock.unix_ns()}};
  bundle["health"] = health_json(co_await call.api.node.cluster().health());
  Request of_history = call.request;
  for (const char* range : {"hour", "day"}) {
    for (const char* source : {"clients", "devices"}) {
      of_history.query = std::string("range=") + range + "&source=" + source;
      bundle["history"][range][source] =
          bundle_part(co_await cluster_history(call.api.fan_out, call.api.wall_clock, of_history));
    }
  }
  bundle["nodes"] = bundle["silent"] = json::array();
  for (const NodeResponse& node : co_await call.api.fan_out.ask_each_node(call.request, kPeerSupport, ""))
    bundle[node.response.status == 200 ? "nodes" : "silent"].push_back(node.to_json());
  co_return bundle;
}

}  // namespace

std::vector<Route> overview_routes() {
  return {
      {"GET", "/v1/cluster/status", kViewers, &cluster_status, Input::none, Trait::monitor},
      {"GET", "/v1/cluster/devices", kViewers, &cluster_devices},
      {"GET", "/v1/cluster/scrub", kViewers, &cluster_scrub},
      {"POST", "/v1/cluster/scrub", kOperators, &cluster_scrub},
      {"GET", "/v1/history", kViewers, &show_history, Input::none, Trait::monitor},
      // It has the log and the settings.
      {"GET", "/v1/support-bundle", kAdministrators, &support_bundle, Input::none, Trait::monitor},
  };
}

}  // namespace cairn::admin
