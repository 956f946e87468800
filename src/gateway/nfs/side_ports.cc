#include "gateway/nfs/side_ports.h"

#include <span>
#include <utility>

#include "base/log.h"
#include "gateway/nfs/fence.h"
#include "gateway/nfs/port_mapper.h"
#include "reactor/accept.h"
#include "reactor/deadline.h"

namespace cairn::nfs {
namespace {

// Clients repeat what is dropped.
constexpr size_t kMaxSideTasks = 1024;
constexpr size_t kMaxSideConnections = 256;
constexpr Duration kSideConnectionTime = seconds(10);

}  // namespace

void SidePorts::open(const Address& nfs, bool maps_ports) {
  nfs_port_ = nfs.port();
  if (const Result<void> opened = open_udp(nfs); !opened)
    LOG(warn, "nfs: no NFSv3 locks over UDP at {}: {}", nfs.to_string(), opened.error().message());
  if (!maps_ports) return;
  if (const Result<void> opened = open_port_mapper(nfs); !opened) {
    LOG(warn, "nfs: NFSv3 clients must mount with nolock until rpcbind runs here, since port 111 can't be served: {}",
        opened.error().message());
  }
}

Result<void> SidePorts::open_udp(const Address& at) {
  TRY(std::shared_ptr<DatagramSocket> socket, DatagramSocket::open(reactor_, at));
  scope_.spawn(&SidePorts::receive_all, this, std::move(socket));
  return {};
}

Result<void> SidePorts::open_port_mapper(Address at) {
  at.set_port(kRpcbindPort);
  TRY(Listener listener, Listener::open(reactor_, at, {}));
  TRY(open_udp(at));
  scope_.spawn(&SidePorts::accept_from, this, std::move(listener));
  LOG(info, "nfs: port mapper at {}", at.to_string());
  return {};
}

Task<std::string> SidePorts::answer(Datagram message) {
  XdrReader reader(message.bytes);
  std::optional<CallHead> head = read_call_head(reader);
  if (!head) co_return "";
  RpcCall call{*std::move(head), std::string(reader.rest()), {}, message.peer, message.local, 0, scope_.token()};
  const bool is_for_port_mapper = message.local.port() != nfs_port_;
  if (call.head.problem != CallHead::Problem::none) {
    call.deny();
  } else if (is_for_port_mapper && call.head.program == kRpcbindProgram) {
    serve_port_mapper(call, nfs_port_);
  } else if (!is_for_port_mapper && nlm::Service::serves(call.head.program)) {
    co_await locks_.serve(call);
  } else {
    call.accept(Accept::no_program);
  }
  co_return call.hangs_up ? "" : finish_record(call.reply);
}

Task<void> SidePorts::receive_all(std::shared_ptr<DatagramSocket> socket) {
  while (!scope_.token().cancelled()) {
    Result<Datagram> datagram = co_await socket->receive(scope_.token());
    // If its address has left during a stall, the client has repeated the call on another node.
    if (datagram && scope_.running() < kMaxSideTasks && !has_left(datagram->local))
      scope_.spawn(&SidePorts::answer_datagram, this, socket, *std::move(datagram));
    co_await reactor_.yield();
  }
}

Task<void> SidePorts::answer_datagram(std::shared_ptr<DatagramSocket> socket, Datagram datagram) {
  const std::string reply = co_await answer(datagram);
  if (!reply.empty()) socket->send(std::string_view(reply).substr(kRecordMarkBytes), datagram.local, datagram.peer);
}

Task<void> SidePorts::accept_from(Listener listener) {
  co_await accept_all(reactor_, "port mapper", listener, scope_.token(), [this](Socket socket) {
    if (connections_ < kMaxSideConnections) scope_.spawn(&SidePorts::serve_connection, this, std::move(socket));
  });
}

// A look-up is short, and comes in one fragment.
Task<void> SidePorts::serve_connection(Socket socket) {
  ++connections_;
  Datagram message{"", socket.peer(), socket.local()};
  SocketStream stream(std::move(socket));
  Deadline limit(reactor_, reactor_.now() + kSideConnectionTime, scope_.token());
  const auto receive = [&](size_t size) {
    message.bytes.resize(size);
    return stream.recv_all(std::as_writable_bytes(std::span(message.bytes)), limit.token());
  };
  while (co_await receive(kRecordMarkBytes)) {
    const uint32_t size = XdrReader(message.bytes).u32() ^ kLastFragment;
    if (size == 0 || size > kMaxHeadBytes || !co_await receive(size)) break;
    const std::string reply = co_await answer(message);
    if (reply.empty() || !co_await stream.send_all(std::as_bytes(std::span(reply)), limit.token())) break;
    co_await reactor_.yield();
  }
  --connections_;
}

}  // namespace cairn::nfs
