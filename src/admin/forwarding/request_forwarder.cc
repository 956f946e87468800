#include "admin/forwarding/request_forwarder.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "admin/forwarding/envelope.h"
#include "base/assert.h"
#include "cluster/operations.h"
#include "gateway/s3/uri.h"

namespace cairn::admin {
namespace {

// Each is also served as /v1/nodes/NODE/PATH.
constexpr std::array<std::string_view, 6> kPathsOfOneNode = {"/devices", "/check/scrub", "/checkpoint",
                                                             "/status",  "/config",      "/salvage"};

struct NamedPath {
  std::string_view name;
  std::string_view rest;  // empty, or with its slash
};

std::optional<NamedPath> split_after(std::string_view prefix, std::string_view path) {
  if (!path.starts_with(prefix)) return std::nullopt;
  path.remove_prefix(prefix.size());
  const size_t end = std::min(path.find('/'), path.size());
  return NamedPath{.name = path.substr(0, end), .rest = path.substr(end)};
}

// Null: any node can serve it.
Result<const control::NodeEntry*> addressee_of(const control::ClusterMap& map, const std::string& path,
                                               const std::optional<std::string>& named) {
  if (named) {
    const auto name = s3::uri_decode(*named, false);
    if (!name) return Error(Errc::invalid_argument, "the path contains a malformed percent-encoding");
    TRY(const control::NodeEntry node, cluster::find_node(map, *name));
    return map.find_node(node.id);
  }
  // A device's class is only in the map, and can be set while its node is down.
  const auto of_device = split_after("/v1/devices/", path);
  const auto id = of_device && of_device->rest != "/update" ? Id128::parse(of_device->name) : std::nullopt;
  const control::DeviceEntry* device = id ? map.find_device(*id) : nullptr;
  return device == nullptr ? nullptr : map.find_node(device->node);
}

}  // namespace

std::optional<std::string> take_node_from_path(std::string& path) {
  const auto of_node = split_after("/v1/nodes/", path);
  if (!of_node || std::ranges::count(kPathsOfOneNode, of_node->rest) == 0) return std::nullopt;
  std::string node(of_node->name);
  path = "/v1" + std::string(of_node->rest);
  return node;
}

std::optional<std::string> RequestForwarder::take_node(Request& request) const {
  if (nodes_ == nullptr || request.forwarded) return std::nullopt;
  return take_node_from_path(request.path);
}

Task<std::optional<Response>> RequestForwarder::forward(const Route* route, const Request* request,
                                                        std::optional<std::string> named) {
  if (request->forwarded) co_return std::nullopt;
  if (nodes_ != nullptr) {
    const auto node = addressee_of(nodes_->map(), request->path, named);
    if (!node) co_return error_response(node.error());
    if (*node != nullptr && (*node)->id != nodes_->own_node())
      co_return unpack_response(co_await nodes_->forward(**node, pack(*request), NodeForwarder::kMaxTimeout));
  }
  if (route->trait == Trait::volumes && volumes_ != nullptr && volumes_->forwards())
    co_return co_await forward_to_volume_manager(request);
  co_return std::nullopt;
}

Task<Response> RequestForwarder::forward_to_volume_manager(const Request* request) {
  const bool read_only = request->method == "GET";
  const Result<std::string> reply = co_await volumes_->forward(pack(*request), read_only);
  Response response = unpack_response(reply);
  // The manager has stepped down during the request. The second attempt waits for its successor.
  if (read_only && reply && response.status == 503)
    response = unpack_response(co_await volumes_->forward(pack(*request), read_only));
  co_return response;
}

std::string RequestForwarder::pack(const Request& request) const {
  ASSERT(!request.forwarded);
  return pack_request(request, authenticator_);
}

}  // namespace cairn::admin
