#include "gateway/nfs/nlm/callbacks.h"

#include <memory>

#include "gateway/nfs/datagram.h"
#include "gateway/nfs/nlm/wire.h"
#include "gateway/nfs/port_mapper.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::nfs::nlm {
namespace {

// Returns the socket on which the reply comes.
Result<std::unique_ptr<DatagramSocket>> send_call(Reactor& reactor, Route route, uint32_t xid,
                                                  RemoteProcedure procedure, std::string_view arguments) {
  route.local.set_port(0);
  TRY(auto socket, DatagramSocket::open(reactor, route.local, route.peer));
  XdrWriter out = begin_call(xid, procedure);
  socket->send(out.fixed(arguments).bytes().substr(kRecordMarkBytes), route.local, route.peer);
  return socket;
}

}  // namespace

void Callbacks::send(const Route& route, RemoteProcedure procedure, std::string_view arguments) {
  (void)send_call(reactor_, route, static_cast<uint32_t>(reactor_.rng().next()), procedure, arguments);
}

Task<Result<std::string>> Callbacks::call(Route route, RemoteProcedure procedure, std::string arguments,
                                          CancelToken cancel) {
  CO_TRY(co_await sockets_.take(1, cancel));
  const Turn turn(sockets_);
  if (cancel.cancelled()) co_return Error(cancel.reason());
  const auto xid = static_cast<uint32_t>(reactor_.rng().next());
  CO_TRY(const auto socket, send_call(reactor_, route, xid, procedure, arguments));
  Deadline limit(reactor_, reactor_.now() + kReplyTime, cancel);
  CO_TRY(const Datagram datagram, co_await socket->receive(limit.token()));
  const std::optional<RpcReply> reply = read_reply(datagram.bytes);
  if (!reply || reply->xid != xid || !reply->results) co_return Error(Errc::protocol_error);
  co_return std::string(*reply->results);
}

// Version 2 is the one that all clients have, but it knows only IPv4.
Task<Result<Route>> Callbacks::find(Route route, uint32_t program, uint32_t version, CancelToken cancel) {
  const bool is_ipv4 = route.peer.family() == AF_INET;
  XdrWriter query;
  query.u32(program).u32(version);
  if (is_ipv4) {
    query.u32(IPPROTO_UDP).u32(0);
  } else {
    query.opaque("udp6").opaque({}).opaque({});
  }
  route.peer.set_port(kRpcbindPort);
  const RemoteProcedure look_up{kRpcbindProgram, is_ipv4 ? kPortMapperVersion : kVersion3, kLookUpProcedure};
  CO_TRY(const std::string results, co_await call(route, look_up, query.take(), cancel));
  XdrReader reader(results);
  route.peer.set_port(is_ipv4 ? static_cast<uint16_t>(reader.at_most(UINT16_MAX))
                              : port_of_universal_address(reader.opaque(kMaxHeadBytes)));
  if (route.peer.port() == 0) co_return Error(Errc::not_found);
  co_return route;
}

Task<Result<Route>> Callbacks::find_lock_manager(Route route, CancelToken cancel) {
  return find(route, kLockProgram, kVersion4, cancel);
}

Task<Result<DaemonStatus>> Callbacks::ask_status(Route route, CancelToken cancel) {
  CO_TRY(route, co_await find(route, kStatusProgram, kStatusVersion, cancel));
  // statd resolves the name, and reports its own state whatever the name is.
  CO_TRY(const std::string results,
         co_await call(route, {kStatusProgram, kStatusVersion, kStat}, XdrWriter().opaque("localhost").take(), cancel));
  XdrReader reader(results);
  const bool succeeded = reader.u32() == 0;
  const uint32_t state = reader.u32();
  if (!succeeded || state == 0) co_return Error(Errc::protocol_error);
  const Result<Route> lockd = co_await find_lock_manager(route, cancel);
  if (!lockd && lockd.code() != Errc::not_found) co_return lockd.error();
  co_return DaemonStatus{state, route.peer.port(), lockd ? lockd->peer.port() : uint16_t{0}};
}

}  // namespace cairn::nfs::nlm
