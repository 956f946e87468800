// FanOut: sends a request to all nodes at the same time, so that any node can respond for the cluster.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/api.h"
#include "admin/auth/authenticator.h"
#include "admin/message.h"
#include "admin/node_forwarder.h"
#include "file/codec.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::admin {

struct NodeResponse {
  Id128 id;
  std::string name;
  Response response{};

  // The body, with the node's id and name.
  nlohmann::json to_json() const;
};

// The values that the nodes have encoded. The other nodes are added to `silent`.
template <typename T>
std::vector<T> decode_responses(std::vector<NodeResponse> nodes, nlohmann::json& silent) {
  std::vector<T> values;
  for (NodeResponse& node : nodes) {
    T value;
    if (node.response.status == 200 && file::decode(node.response.body, value)) {
      values.push_back(std::move(value));
      continue;
    }
    if (node.response.status == 200)
      node.response = error_response(Error(Errc::protocol_error, "its response can't be parsed"));
    silent.push_back(node.to_json());
  }
  return values;
}

class FanOut {
 public:
  // `local` serves this node's share. With null for `nodes`, ask_each_node() must not be called.
  FanOut(Api& local, NodeForwarder* nodes, const Authenticator& authenticator, Loop& loop)
      : local_(local), nodes_(nodes), authenticator_(authenticator), loop_(loop) {}

  // Uses the method and principal of `origin`. Returns one response for each node of the map, which is an error if the
  // node is unreachable. `origin` and `path` outlive the task.
  Task<std::vector<NodeResponse>> ask_each_node(const Request& origin, std::string_view path, std::string body);

 private:
  Task<void> ask_node(control::NodeEntry node, const Request* request, Response* response);

  Api& local_;
  NodeForwarder* nodes_;
  const Authenticator& authenticator_;
  Loop& loop_;
};

}  // namespace cairn::admin
