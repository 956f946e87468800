// The routes with which any node responds for all: it asks each node at the same time, and names those that are silent.
#include <utility>
#include <vector>

#include "admin/api_routes.h"
#include "reactor/scope.h"

namespace cairn::admin {
namespace {

constexpr Duration kNodeAnswerTimeout = seconds(10);

}  // namespace

Task<void> Api::ask_node(control::NodeEntry node, const Request* request, Response* response) {
  if (node.id == context_.nodes->own_node()) {
    *response = co_await handle(*request);
  } else {
    *response = unpack_response(co_await context_.nodes->forward(node, pack_request(*request), kNodeAnswerTimeout));
  }
}

Task<Response> Api::ask_all_nodes(const Call& call, std::string path) {
  using nlohmann::json;
  const Request request{.method = call.request.method,
                        .path = std::move(path),
                        .query = "",
                        .authorization = "",
                        .forwarded = true,
                        .principal = call.request.principal};
  const std::vector<control::NodeEntry> nodes = context_.nodes->map().nodes;
  std::vector<Response> responses(nodes.size());
  Scope asking(context_.clock);
  for (size_t i = 0; i < nodes.size(); ++i) asking.spawn(&Api::ask_node, this, nodes[i], &request, &responses[i]);
  co_await asking.join();

  json answers = json::array();
  json silent = json::array();
  for (size_t i = 0; i < nodes.size(); ++i) {
    json body = json::parse(responses[i].body, nullptr, false);
    if (!body.is_object()) body = json::object();
    const bool has_answered = responses[i].status == 200;
    // A status has the pools of the whole cluster, and hundreds of groups.
    body.erase("pools");
    body.erase("groups");
    body["node_id"] = nodes[i].id.to_string();
    body["node_name"] = nodes[i].name;
    (has_answered ? answers : silent).push_back(std::move(body));
  }
  co_return json_response({{"nodes", std::move(answers)}, {"silent", std::move(silent)}});
}

Task<Response> Api::cluster_status(const Call& call) { return ask_all_nodes(call, "/v1/status"); }
Task<Response> Api::cluster_devices(const Call& call) { return ask_all_nodes(call, "/v1/devices"); }
Task<Response> Api::cluster_scrub(const Call& call) { return ask_all_nodes(call, "/v1/check/scrub"); }

}  // namespace cairn::admin
