// DirectSession: a direct client's side of its session, on one reactor. It uses a GatewayLink with a single node and a
// ClusterGateway with a cluster, and changes over when the node forms a cluster.
//
//   open() ──▶ volume() ... sessions are lost and joined again ... ──▶ leave() ──▶ requests end ──▶ close()
//
// Invariants:
// - open() returns only when the previous session of the slot is fenced.
// - A writer that has been replaced never starts a request again: what it holds is stale.
#pragma once

#include <functional>
#include <optional>

#include "block/cluster_gateway.h"
#include "block/direct/direct_client.h"
#include "block/gateway_link.h"
#include "block/guest_order.h"
#include "block/held_volume.h"

namespace cairn::block {

class DirectSession final : private GatewayReactors, private LeasedReactors, private CatalogKeeper {
 public:
  // All outlive the session.
  struct Context {
    Loop& loop;
    Registry& registry;
    srpc::ChannelMetrics& metrics;
    mem::Pool& pool;
    replica::Connectors& connectors;
    const srpc::KeyRing* keys = nullptr;
    client::SrpcClient& client;  // the session closes and renames it
    // Asks a single node, when it has formed a cluster.
    std::function<Task<Result<control::ClusterMap>>(CancelToken)> fetch_map{};
    // False: open() fails at once if another writer has a session, and is not handing the volume over.
    bool waits_for_slot = true;
  };
  DirectSession(Context context, DirectClient own);
  DirectSession(const DirectSession&) = delete;
  DirectSession& operator=(const DirectSession&) = delete;

  // Waits for as long as the cluster is unavailable. Errors: already_exists (another writer is alive), too_large,
  // permission_denied, not_found, the token's reason.
  Task<Result<void>> open(CancelToken cancel);
  HeldVolume& volume() { return *volume_; }
  uint32_t layer_number() const { return volumes_.layer_number(own_.direct->volume); }
  // Null: the client is read-only.
  GuestOrder* guests() { return guests_ ? &*guests_ : nullptr; }
  // All requests fail for good, as after a takeover.
  bool has_ended() { return scope_.token().cancelled(); }
  void set_map(control::ClusterMap map);
  // Requests fail from now on.
  Task<void> leave();
  // After leave(), when no request is left.
  Task<void> close();

 private:
  Task<Result<void>> on_all(Step step) override { co_return co_await step(volumes_); }
  Task<Result<void>> on_each(ReactorStep step) override { co_return co_await step(volumes_, leased_); }
  Task<void> begin(Id128 client) override;
  Task<void> lose() override;
  Task<void> bar() override;
  Task<Result<void>> reserve(Id128 volume, ReservationCommand command, client::CallContext context) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) override;

  Task<void> run();
  Task<Result<void>> find_generation(CancelToken cancel);
  Task<Result<void>> load_predecessor(CancelToken cancel);
  Task<void> follow_single_node();
  Task<void> watch_cluster();
  void check_volume();
  void check_generation();
  void give_up(const Error& error);
  Task<void> take_map(control::ClusterMap map);
  Task<void> note_served();
  void note_refusal(const Error& error);
  Task<Result<void>> fence(Errc code, CancelToken cancel);

  Context context_;
  Gateway own_;
  LeasedClient leased_;
  Doubts doubts_;
  VolumeHost volumes_;
  GatewayLink link_;
  ClusterGateway cluster_;
  std::optional<HeldVolume> volume_;
  std::optional<DirectClient> predecessor_;
  std::optional<GuestOrder> guests_;
  bool uses_link_ = false;
  bool node_has_cluster_ = false;
  Time refused_since_ = Time::never();
  Result<void> admission_;
  Event decided_;   // the first session is served, or admission_ has an error
  Event expelled_;  // pulsed: the single node has ended all calls of earlier sessions
  Scope scope_;
};

}  // namespace cairn::block
