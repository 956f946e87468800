// What a node asks all nodes in order to respond for the cluster. Internal to admin/.
//
// Paths under /peer are not routes: only other nodes can reach them, after the route that asks has checked the role.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "admin/api_routes.h"
#include "file/codec.h"

namespace cairn::admin {

inline constexpr std::string_view kPeerHistory = "/peer/history";  // range and first slot -> vector<HistorySlot>
inline constexpr std::string_view kPeerSample = "/peer/sample";    // layers -> Sample
inline constexpr std::string_view kPeerSupport = "/peer/support";  // -> the node's part of a support bundle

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

}  // namespace cairn::admin
