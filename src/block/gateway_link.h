// GatewayLink: a gateway's way to the node that keeps the volumes' catalog. It joins, and does on all its reactors what
// it is told (gateway_methods.h).
//
//   link.start(own);    ... joined ... lost ... joined again ...    co_await link.close()
//
// When the node is lost, all calls end, since it may have given them up, and hosts wait; if that takes long they are
// told to take another path. The next time it joins it begins anew, under another name.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/id.h"
#include "base/metrics.h"
#include "base/status.h"
#include "block/gateways/gateway_methods.h"
#include "block/manager/host_control.h"
#include "block/volume_manager.h"
#include "control/cluster_map.h"
#include "mem/pool.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "replica/connectors.h"
#include "srpc/channel.h"

namespace cairn::block {

// The reactors of a gateway, on all of which each of these runs.
class GatewayReactors : public VolumeHosts {
 public:
  // Their volumes' data is reached under this name from now on.
  virtual Task<void> begin(Id128 client) = 0;
  // VolumeHost::suspend(), and nothing reaches the data any more: client::SrpcClient::close().
  virtual Task<void> lose() = 0;
  // VolumeHost::bar().
  virtual Task<void> bar() = 0;

 protected:
  ~GatewayReactors() = default;
};

class GatewayLink final {
 public:
  // All outlive the link.
  struct Context {
    Loop& loop;
    srpc::ChannelMetrics& metrics;
    mem::Pool& pool;
    replica::Connectors& connectors;
    control::NodeEntry node;  // its address counts
    const srpc::KeyRing* keys = nullptr;
    GatewayReactors& reactors;
    // The node has become part of a cluster, where a ClusterGateway must take over. Called until the link is closed.
    std::function<void()> on_cluster{};
    std::function<void(const Error&)> on_refused{};  // of a direct client: see is_direct_refusal()
  };
  explicit GatewayLink(Context context)
      : context_(std::move(context)), served_(context_.loop), scope_(context_.loop), steps_(context_.loop) {}
  GatewayLink(const GatewayLink&) = delete;
  GatewayLink& operator=(const GatewayLink&) = delete;

  // Before the first start: what the node gives a gateway of this identity.
  struct Place {
    uint16_t number = 0;
    control::ClusterMap map{};
  };
  Task<Result<Place>> find_place(Id128 gateway, Time deadline);

  void start(Id128 gateway, Gateway own);
  // Until all volumes are known.
  Task<Result<void>> wait_served(CancelToken token) { co_return co_await served_.wait(token); }
  Task<void> close();
  CancelToken closed() { return scope_.token(); }
  bool joined() const { return channel_ != nullptr; }
  // There are Doubts: joins anew, which settles them.
  void join_again();

  // As CatalogKeeper has them.
  Task<Result<void>> reserve(Id128 volume, ReservationCommand command, Time deadline);
  Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline);

 private:
  std::shared_ptr<srpc::Channel> connect(Id128 client) const;
  Time bar_at() const;
  Task<void> bar();
  Task<void> run(Id128 gateway, Gateway own);
  Task<Result<void>> join(srpc::Channel* channel, methods::GatewayJoinRequest who, const Gateway* own);
  // Until it is lost, with the reason.
  Task<Result<void>> serve(srpc::Channel* channel);
  struct Step {
    explicit Step(Loop& loop) : ended(loop) {}
    Event ended;
    Result<std::string> brought;
  };
  Task<void> run_step(std::shared_ptr<Step> step, methods::StepKind kind, std::string about, Time until);

  Context context_;
  std::shared_ptr<srpc::Channel> channel_;  // null: not joined
  Time contact_ = Time::never();            // the node was there then; never: nothing of it is left here
  Time answered_{};                         // the last question that was answered was asked then
  bool knows_all_ = false;                  // since it has joined
  uint64_t last_ = 0;                       // step
  HostUpdate update_;                       // as far as it has come
  Event served_;
  std::unique_ptr<CancelSource> session_;  // of this time that it has joined
  Scope scope_;
  Scope steps_;
};

}  // namespace cairn::block
