#include "admin/peers/fan_out.h"

#include "admin/forwarding/envelope.h"
#include "base/assert.h"
#include "reactor/scope.h"

namespace cairn::admin {
namespace {

constexpr Duration kNodeAnswerTimeout = seconds(10);

}  // namespace

nlohmann::json NodeResponse::to_json() const {
  nlohmann::json body = nlohmann::json::parse(response.body, nullptr, false);
  if (!body.is_object()) body = nlohmann::json::object();
  body["node_id"] = id.to_string();
  body["node_name"] = name;
  return body;
}

Task<void> FanOut::ask_node(control::NodeEntry node, const Request* request, Response* response) {
  if (node.id == nodes_->own_node()) {
    *response = co_await local_.handle(*request);
    co_return;
  }
  *response =
      unpack_response(co_await nodes_->forward(node, pack_request(*request, authenticator_), kNodeAnswerTimeout));
}

Task<std::vector<NodeResponse>> FanOut::ask_each_node(const Request& origin, std::string_view path, std::string body) {
  ASSERT(nodes_ != nullptr);
  const Request request{.method = origin.method,
                        .path = std::string(path),
                        .query = "",
                        .authorization = "",
                        .body = std::move(body),
                        .forwarded = true,
                        .principal = origin.principal};
  const std::vector<control::NodeEntry> nodes = nodes_->map().nodes;
  std::vector<NodeResponse> responses;
  responses.reserve(nodes.size());
  Scope asking(loop_);
  for (const control::NodeEntry& node : nodes)
    asking.spawn(&FanOut::ask_node, this, node, &request, &responses.emplace_back(node.id, node.name).response);
  co_await asking.join();
  co_return responses;
}

}  // namespace cairn::admin
