// The routes with which any node responds for all: it asks each node at the same time, and names those that are silent.
#include <utility>
#include <vector>

#include "admin/api_routes.h"
#include "admin/monitoring/monitor.h"
#include "admin/routing/peers.h"
#include "reactor/scope.h"

namespace cairn::admin {
namespace {

constexpr Duration kNodeAnswerTimeout = seconds(10);

Response encoded_response(std::string bytes) {
  return {.content_type = "application/octet-stream", .body = std::move(bytes)};
}

}  // namespace

nlohmann::json NodeResponse::to_json() const {
  nlohmann::json body = nlohmann::json::parse(response.body, nullptr, false);
  if (!body.is_object()) body = nlohmann::json::object();
  body["node_id"] = id.to_string();
  body["node_name"] = name;
  return body;
}

Task<void> Api::ask_node(control::NodeEntry node, const Request* request, Response* response) {
  if (node.id == context_.nodes->own_node()) {
    *response = co_await handle(*request);
    co_return;
  }
  *response = unpack_response(co_await context_.nodes->forward(node, pack_request(*request), kNodeAnswerTimeout));
  if (response->status == 404 && request->path.starts_with("/peer/"))
    *response = error_response(Error(Errc::unsupported, "it runs an older release"));
}

Task<std::vector<NodeResponse>> Api::ask_each_node(const Call& call, std::string_view path, std::string body) {
  const Request request{.method = call.request.method,
                        .path = std::string(path),
                        .query = "",
                        .authorization = "",
                        .body = std::move(body),
                        .forwarded = true,
                        .principal = call.request.principal};
  const std::vector<control::NodeEntry> nodes = context_.nodes->map().nodes;
  std::vector<NodeResponse> responses;
  responses.reserve(nodes.size());
  Scope asking(context_.clock);
  for (const control::NodeEntry& node : nodes)
    asking.spawn(&Api::ask_node, this, node, &request, &responses.emplace_back(node.id, node.name).response);
  co_await asking.join();
  co_return responses;
}

Task<Response> Api::ask_all_nodes(const Call& call, std::string path) {
  using nlohmann::json;
  json answers = json::array();
  json silent = json::array();
  for (const NodeResponse& node : co_await ask_each_node(call, path, "")) {
    json body = node.to_json();
    // A status has the pools of the whole cluster, and hundreds of groups.
    body.erase("pools");
    body.erase("groups");
    (node.response.status == 200 ? answers : silent).push_back(std::move(body));
  }
  co_return json_response({{"nodes", std::move(answers)}, {"silent", std::move(silent)}});
}

Task<Response> Api::serve_peer(const Request* request) {
  if (request->path == kPeerSupport && request->principal->role == Role::administrator)
    co_return co_await own_support_bundle(request);
  if (context_.monitor == nullptr) co_return error_response(Error(Errc::unsupported, "it measures no load"));
  uint8_t range = 0;
  int64_t first = 0;
  if (request->path == kPeerHistory && file::decode(request->body, range, first) && range < kHistoryRanges.size())
    co_return encoded_response(file::encode(context_.monitor->history().slots(range, first)));
  if (std::vector<engine::ChunkId> layers; request->path == kPeerSample && file::decode(request->body, layers)) {
    const Result<Sample> sample = co_await context_.monitor->sample(std::move(layers));
    co_return sample ? encoded_response(file::encode(*sample)) : error_response(sample.error());
  }
  co_return error_response(Error(Errc::unsupported, "it does not know this request of another node"));
}

Task<Response> Api::cluster_status(const Call& call) { return ask_all_nodes(call, "/v1/status"); }
Task<Response> Api::cluster_devices(const Call& call) { return ask_all_nodes(call, "/v1/devices"); }
Task<Response> Api::cluster_scrub(const Call& call) { return ask_all_nodes(call, "/v1/check/scrub"); }

}  // namespace cairn::admin
