#include "srpc/tcp/tcp_listener.h"

#include <utility>

#include "base/assert.h"
#include "base/local_user.h"
#include "base/log.h"
#include "reactor/deadline.h"
#include "reactor/socket.h"
#include "srpc/tls/tls_context.h"
#include "srpc/tls/tls_session.h"

namespace cairn::srpc::tcp {
namespace {

// After a failed accept, which mostly means that descriptors ran out: some may be free by then.
constexpr Duration kPause = milliseconds(100);
// Beyond these, a silent client counts as plain, so that the server's limits apply to it.
constexpr size_t kMaxSilentClients = 1024;
constexpr Duration kFirstByteTimeout = seconds(1);
constexpr std::byte kHandshakeRecord{22};  // RFC 8446, 5.1

}  // namespace

TcpListener::TcpListener(TcpPollGroup& group, Server& server, Listener listener, Tls tls)
    : group_(group), server_(server), listener_(std::move(listener)), tls_(tls), scope_(group.reactor()) {}

Result<std::unique_ptr<TcpListener>> TcpListener::open(TcpPollGroup& group, Server& server, const Address& at, Tls tls,
                                                       const AutoTls* automatic) {
  if (tls != Tls::off && !KeyRing::in_use(server.options().keys)) {
    return Error(Errc::invalid_argument, "TLS needs the cluster's key, and this server has none");
  }
  ASSERT(tls == Tls::off || group.tls() != nullptr);
  TRY(Listener listener, Listener::open(group.reactor(), at, {.reuse_port = true, .backlog = 1024}));
  std::unique_ptr<TcpListener> self(new TcpListener(group, server, std::move(listener), tls));
  self->automatic_ = automatic;
  self->scope_.spawn(&TcpListener::accept, self.get());
  return self;
}

Task<void> TcpListener::accept() {
  const CancelToken token = scope_.token();
  do {
    const Result<void> accepted = co_await accept_until_error(token);
    // Out of descriptors it goes on like this until somebody leaves.
    if (auto left_out = token.cancelled() ? std::nullopt : refusals_.open(group_.reactor().now()))
      LOG(warn, "srpc: can't accept connections on port {}: {}{}", port(), accepted.error().to_string(), *left_out);
  } while (co_await group_.reactor().sleep(kPause, token));
}

Task<Result<void>> TcpListener::accept_until_error(CancelToken token) {
  while (!token.cancelled()) {
    CO_TRY(Socket socket, co_await listener_.accept(token));
    scope_.spawn(&TcpListener::serve, this, std::move(socket));
  }
  co_return Error(token.reason());
}

Task<void> TcpListener::serve(Socket socket) {
  std::string peer = socket.peer().to_string();
  const auto user = server_.options().owner ? peer_user(socket.fd()) : std::nullopt;
  const bool encrypts = co_await needs_auto_tls(&socket);
  if (scope_.token().cancelled()) co_return;
  if (encrypts) {
    auto session = group_.tls()->server(*server_.options().keys, Tls::required);
    server_.accept_from_user(group_.make_tls_endpoint(socket.release(), std::move(peer), std::move(session)), user);
  } else {
    server_.accept_from_user(make_endpoint(socket.release(), std::move(peer)), user);
  }
}

Task<bool> TcpListener::needs_auto_tls(Socket* socket) {
  if (tls_ != Tls::off || automatic_ == nullptr) co_return false;
  if (automatic_->required && !is_same_machine(socket->local(), socket->peer())) co_return true;
  if (!automatic_->accepted || scope_.running() > kMaxSilentClients) co_return false;
  // Unlike with Tls::allowed, a plain connection then has no TLS layer to pass through.
  Deadline limit(group_.reactor(), group_.reactor().now() + kFirstByteTimeout, scope_.token());
  std::byte first{};
  const auto peeked = co_await socket->peek({&first, 1}, limit.token());
  co_return peeked.has_value() && first == kHandshakeRecord;
}

std::unique_ptr<Endpoint> TcpListener::make_endpoint(Fd fd, std::string peer) {
  if (tls_ == Tls::off) return group_.accepted(std::move(fd), std::move(peer));
  return group_.make_tls_endpoint(std::move(fd), std::move(peer), group_.tls()->server(*server_.options().keys, tls_));
}

Task<void> TcpListener::close() {
  co_await scope_.close();
  listener_.close();
}

}  // namespace cairn::srpc::tcp
