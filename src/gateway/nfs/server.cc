#include "gateway/nfs/server.h"

#include <netinet/tcp.h>

#include <algorithm>
#include <utility>

#include "base/local_user.h"
#include "gateway/nfs/connection.h"
#include "gateway/nfs/v3/mount.h"
#include "gateway/nfs/v3/wire.h"
#include "reactor/accept.h"

namespace cairn::nfs {
namespace {

// Finds clients that have vanished, since an idle mount sends nothing.
void enable_keepalive(int socket) {
  const auto set = [socket](int level, int option, int value) {
    ::setsockopt(socket, level, option, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 120);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 20);
}

}  // namespace

Server::Server(const Context& context)
    : context_(context),
      exports_(context.files, context.cluster_groups),
      procedures_(context.files, exports_, context.registry),
      compounds_({context.files, context.pool, exports_, context.registry, context.wall_clock, context.boot_clock,
                  context.cluster, context.lease_time, context.delegation_policy}),
      locks_(context.loop, context.files, exports_, context.registry, context.alarms, context.lease_time,
             context.release_policy),
      side_ports_(context.loop, locks_),
      fence_(context.loop, [this](const Host& address) { compounds_.abandon_clients_of(address); }),
      open_connections_(context.registry.gauge("nfs_connections", "Open NFS connections")),
      malformed_(context.registry.counter("nfs_malformed_total", "NFS connections closed because of a malformed call")),
      memory_bytes_(std::max<uint64_t>(context.pool.total_bytes() / 4, 2 * kMaxTransferBytes)),
      memory_(context.loop, memory_bytes_),
      v3_memory_(context.loop, memory_bytes_ - kMaxTransferBytes),
      unadmitted_calls_(context.loop, 64),
      scope_(context.loop) {}

Task<void> Server::accept_from(Listener* listener) {
  return accept_all(context_.loop, "nfs", *listener, stopping_, [this](Socket socket) {
    const Address peer = socket.peer();
    const Address local = socket.local();
    // It came before all reactors were listening. The client connects again.
    if (reactor_of(peer, context_.reactors) != context_.reactor) return;
    if (Fence::is_outdated(socket.fd())) return;
    // NFS believes the user ids that a client sends.
    if (peer.is_loopback() && !is_root_or_self(peer_user(socket.fd()))) {
      if (const auto left_out = complaints_.open(context_.loop.now())) {
        LOG(warn, "nfs: refused {}: only root and the node's own user may connect over loopback; let root mount it{}",
            peer.to_string(), *left_out);
      }
      return;
    }
    enable_keepalive(socket.fd());
    serve(std::make_unique<SocketStream>(std::move(socket)), peer, local);
  });
}

void Server::start_node_services(const Address& at, bool maps_ports) {
  side_ports_.open(at, maps_ports);
  locks_.start_polling();
}

void Server::serve(std::unique_ptr<Stream> stream, Address peer, Address local) {
  if (connections() < kMaxConnections) return scope_.spawn(&Server::run, this, std::move(stream), peer, local);
  if (const auto left_out = complaints_.open(context_.loop.now()))
    LOG(warn, "nfs: refused {}: a reactor serves at most {} connections{}", peer.to_string(), kMaxConnections,
        *left_out);
}

Task<void> Server::run(std::unique_ptr<Stream> stream, Address peer, Address local) {
  open_connections_.add(1);
  Connection connection(*this, *stream, peer, local);
  const Result<void> ended = co_await connection.run();
  open_connections_.add(-1);
  if (ended.code() != Errc::protocol_error) co_return;
  malformed_.add();
  if (const auto left_out = complaints_.open(context_.loop.now()))
    LOG(warn, "nfs: closed the connection of {}: {}{}", peer.to_string(), ended.error().message(), *left_out);
}

Task<void> Server::answer(RpcCall& call) {
  call.head.stable_writes_only |= !context_.unstable_writes;
  const CallHead& head = call.head;
  if (head.problem != CallHead::Problem::none) {
    call.deny();
  } else if (nlm::Service::serves(head.program)) {
    co_await locks_.serve(call);
  } else if (head.program != kNfsProgram && head.program != kMountProgram && head.program != kAclProgram) {
    call.accept(Accept::no_program);
  } else if (head.program == kNfsProgram && head.version == kVersion4) {
    co_await compounds_.serve(call);
    co_return;
  } else if (head.version != kVersion3) {
    call.refuse_version(kVersion3, head.program == kNfsProgram ? kVersion4 : kVersion3);
  } else if (head.program == kMountProgram) {
    co_await v3::serve_mount(call, context_.files, exports_);
  } else {
    if (head.procedure == v3::kFsInfo && context_.on_local_mount &&
        (call.peer.is_loopback() || host_of(call.peer) == host_of(call.local))) {
      co_await context_.on_local_mount();
    }
    co_await procedures_.serve(call);
    co_return;
  }
  call.data.clear();
}

Task<void> Server::stop(Duration grace) {
  stopping_.cancel();
  Timer timer([](void* scope) { static_cast<Scope*>(scope)->cancel(); }, &scope_);
  context_.loop.arm_in(timer, grace);
  co_await scope_.join();
  context_.loop.disarm(timer);
  co_await side_ports_.stop();
  co_await locks_.stop();
  co_await fence_.stop();
  co_await compounds_.stop();
}

}  // namespace cairn::nfs
