// The admin API, version 1: what each path does. docs/reference/admin-api.md describes it for those who call it.
//
// One instance per node, on the reactor that has the admin listener.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "admin/message.h"
#include "admin/node_forwarder.h"
#include "admin/node_view.h"
#include "admin/volume_forwarder.h"
#include "base/rng.h"
#include "base/time.h"
#include "client/client.h"
#include "object/object_store.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::file {
class FileClient;
}

namespace cairn::admin {

class Authenticator;
class Monitor;
struct NodeResponse;

class Api {
 public:
  // Bodies beyond this are refused (413) before they are read.
  static constexpr size_t kMaxBodyBytes = 64 * 1024;

  struct Context {
    NodeView& node;
    object::ObjectStore& objects;
    Loop& clock;
    const WallClock& wall_clock;
    Rng& rng;
    client::Client& client;
    VolumeForwarder* forwarder = nullptr;  // null: a single node
    file::FileClient* files = nullptr;
    std::function<std::string()> nfs_address{};  // empty: this node serves no NFS
    // An error says why this node could not serve it.
    std::function<Task<Result<void>>(Address)> check_floating_address{};
    NodeForwarder* nodes = nullptr;
    Monitor* monitor = nullptr;
  };

  // Every path under /v1 asks for a bearer token: `admin_token`, or a named one whose role the route allows.
  Api(Context context, std::string admin_token);
  ~Api();

  Task<Response> handle(Request request);
  // Errors: as Authenticator::authenticate().
  Task<Result<Principal>> authenticate(std::string token);
  // The other end of VolumeForwarder::forward() and NodeForwarder::forward().
  Task<std::string> answer_forwarded(std::string bytes);

  struct Route;
  static std::span<const Route> routes();

 private:
  struct Call;
  static const Route kRoutes[];

  object::CallContext call_context() const;
  client::CallContext volume_context() const;
  // A request whose principal may use the route. `node`: as its path named one.
  Task<Response> serve(const Route* route, const Request* request, std::string_view argument,
                       std::optional<std::string> node);
  Task<Response> serve_keyed(const Route* route, const Request* request);
  // For the way to another node.
  std::string pack_request(const Request& request) const;
  Task<Response> forward(const Route* route, const Request* request);
  // None: this node is to serve it.
  Task<std::optional<Response>> serve_on_its_node(const Request* request, std::optional<std::string> named);
  Task<Response> ask_all_nodes(const Call& call, std::string path);
  // `path` outlives the call.
  Task<std::vector<NodeResponse>> ask_each_node(const Call& call, std::string_view path, std::string body);
  // See routing/peers.h.
  Task<Response> serve_peer(const Request* request);
  Task<Response> own_support_bundle(const Request* request);
  Task<void> ask_node(control::NodeEntry node, const Request* request, Response* response);

  // Makes a route's handler of one from object_routes.h.
  template <auto handler, int success_status = 200>
  Task<Response> with_json(const Call& call);

  Task<Response> healthz(const Call& call);
  Task<Response> readyz(const Call& call);
  Task<Response> metrics(const Call& call);
  Task<Response> openapi(const Call& call);
  Task<Response> status(const Call& call);
  Task<Response> config(const Call& call);
  Task<Response> checkpoint(const Call& call);
  Task<Response> start_scrub(const Call& call);
  Task<Response> show_scrub(const Call& call);
  Task<Response> list_devices(const Call& call);
  Task<Response> add_device(const Call& call);
  Task<Response> drain_device(const Call& call);
  Task<Response> check_device(const Call& call);
  Task<Response> remove_device(const Call& call);
  Task<Response> health(const Call& call);
  Task<Response> cluster_status(const Call& call);
  Task<Response> cluster_devices(const Call& call);
  Task<Response> cluster_scrub(const Call& call);
  Task<Response> history(const Call& call);
  Task<Response> busiest_volumes(const Call& call);
  Task<Response> busiest_buckets(const Call& call);
  Task<Response> volume_latency(const Call& call);
  Task<Response> support_bundle(const Call& call);
  Task<Response> init_cluster(const Call& call);
  Task<Response> issue_token(const Call& call);
  Task<Response> restore_cluster(const Call& call);
  Task<Response> upgrade_cluster(const Call& call);
  Task<Response> limit_rebuild(const Call& call);
  Task<Response> list_nodes(const Call& call);
  Task<Response> drain_node(const Call& call);
  Task<Response> remove_node(const Call& call);
  Task<Response> list_buckets(const Call& call);
  Task<Response> create_bucket(const Call& call);
  Task<Response> show_bucket(const Call& call);
  Task<Response> delete_bucket(const Call& call);
  Task<Response> list_keys(const Call& call);
  Task<Response> create_key(const Call& call);
  Task<Response> delete_key(const Call& call);
  Task<Response> list_volumes(const Call& call);
  Task<Response> create_volume(const Call& call);
  Task<Response> show_volume(const Call& call);
  Task<Response> delete_volume(const Call& call);
  Task<Response> resize_volume(const Call& call);
  Task<Response> rename_volume(const Call& call);
  Task<Response> roll_back_volume(const Call& call);
  Task<Response> limit_volume(const Call& call);
  Task<Response> volume_activity(const Call& call);
  Task<Response> accept_loss_of_volume(const Call& call);
  Task<Response> list_snapshots(const Call& call);
  Task<Response> create_snapshots(const Call& call);
  Task<Response> delete_snapshot(const Call& call);
  Task<Response> list_targets(const Call& call);
  Task<Response> create_target(const Call& call);
  Task<Response> show_target(const Call& call);
  Task<Response> delete_target(const Call& call);
  Task<Response> attach_volume(const Call& call);
  Task<Response> detach_volume(const Call& call);
  Task<Response> admit_host(const Call& call);
  Task<Response> expel_host(const Call& call);
  Task<Response> list_gateways(const Call& call);
  Task<Response> delete_gateway(const Call& call);

  Context context_;
  std::unique_ptr<Authenticator> authenticator_;
};

}  // namespace cairn::admin
