// GatewayService: lets gateways in processes of their own take part (gateway_methods.h).
//
//   GatewayService gateways(context);                // gateways.register_with(server): before it serves
//   gateways.open(manager);                          // now they may join
//   co_await gateways.close();                       // before the manager stops
//
// One that is silent, or doesn't do what it is told, counts as gone: it gets no data any more, what it has begun comes
// to its end, and then the others go on without it. It may come back, as one that begins.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/id.h"
#include "block/direct/takeovers.h"
#include "block/gateways/gateway_methods.h"
#include "block/gateways/remote_gateway.h"
#include "block/volume_manager.h"
#include "client/client.h"
#include "mem/pool.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "replica/old_clients.h"
#include "srpc/server.h"

namespace cairn::block {

class GatewayService {
 public:
  // All outlive the service.
  struct Context {
    Loop& loop;
    client::Client& client;
    mem::Pool& pool;
    // The cluster map as control::encode_inline() has it.
    std::function<std::string()> map;
    // This client gets data until then, everywhere, and no longer.
    std::function<Task<void>(Id128 client, Time until)> serve_until;
    // This client gets no data any more, anywhere. Returns when all that it has begun has ended.
    std::function<Task<void>(Id128 client)> expel;
    replica::OldClients* old_clients = nullptr;
    Duration rejoin_time = Takeovers::kRejoinTime;
  };
  explicit GatewayService(Context context)
      : context_(std::move(context)), gone_(context_.loop), scope_(context_.loop) {}
  GatewayService(const GatewayService&) = delete;
  GatewayService& operator=(const GatewayService&) = delete;

  void register_with(srpc::Server& server);
  void open(VolumeManager& manager) { manager_ = &manager; }
  Task<void> close();
  // The same when the node is part of a cluster, which has its own methods (cluster_methods.h): joins are
  // `unsupported`.
  Task<void> retire() {
    retired_ = true;
    return close();
  }

 private:
  template <typename M>
  using Reply = Task<Result<srpc::Message<typename M::Reply>>>;
  template <typename M>
  using Request = srpc::Message<typename M::Request>;

  struct Session {
    Session(Loop& loop, Gateway gateway, Id128 its_client)
        : client(its_client), remote(loop, std::move(gateway)), joining(loop) {}
    const Id128 client;  // by which it reaches the volumes' data
    RemoteGateway remote;
    Scope joining;
    bool leaves = false;
  };

  Reply<methods::GatewayNumber> number(srpc::CallContext& context, Request<methods::GatewayNumber> request);
  Reply<methods::GatewayJoin> join(srpc::CallContext& context, Request<methods::GatewayJoin> request);
  Reply<methods::GatewayNext> next(srpc::CallContext& context, Request<methods::GatewayNext> request);
  Reply<methods::GatewayLeave> leave(srpc::CallContext& context, Request<methods::GatewayLeave> request);
  Reply<methods::GatewayReserve> reserve(srpc::CallContext& context, Request<methods::GatewayReserve> request);
  Reply<methods::GatewayFamily> join_family(srpc::CallContext& context, Request<methods::GatewayFamily> request);

  // `anew`: its hosts of before have gone.
  Task<void> introduce(Session* session, bool anew);
  Task<void> release_later(uint16_t number);
  Task<Result<void>> release_unless_back(uint16_t number);
  // Until it is gone.
  Task<void> watch(Id128 client, Session* session);
  Result<std::shared_ptr<Session>> find(Id128 client);

  Context context_;
  VolumeManager* manager_ = nullptr;                    // null: not open
  std::map<Id128, std::shared_ptr<Session>> sessions_;  // by the client that calls; calls under way keep theirs
  Event gone_;                                          // set and reset
  Takeovers takeovers_{context_.rejoin_time};
  size_t changing_ = 0;
  Event changed_{context_.loop};  // set when changing_ returns to 0
  bool retired_ = false;
  Scope scope_;
};

}  // namespace cairn::block
