#include "srpc/tcp/auto_tls.h"

#include <utility>

#include "base/assert.h"
#include "reactor/socket.h"
#include "srpc/rdma/upgrades.h"
#include "srpc/tcp/abortive_close.h"
#include "srpc/tls/tls_context.h"
#include "srpc/tls/tls_session.h"

namespace cairn::srpc::tcp {

bool is_same_machine(Address local, const Address& peer) {
  if (!local.valid() || !peer.valid()) return false;
  local.set_port(peer.port());
  return peer.is_loopback() || local == peer;
}

AutoTlsConnector::AutoTlsConnector(TcpPollGroup& group, const KeyRing& keys, AutoTls& tls, Address to)
    : group_(group), keys_(keys), tls_(tls), to_(to), address_(to.to_string()) {
  ASSERT(group.tls() != nullptr);
  if (group.upgrades() != nullptr) history_ = group.upgrades()->make_history(address_);
}

Task<Result<std::unique_ptr<Endpoint>>> AutoTlsConnector::connect(CancelToken token) {
  CO_TRY(Socket socket, co_await Socket::connect(group_.reactor(), to_, token));
  discard_unsent_on_close(socket.fd());
  std::string peer = socket.peer().to_string();
  used_tls_ = tls_.insisting.contains(address_) || (tls_.required && !is_same_machine(socket.local(), socket.peer()));
  if (!used_tls_) co_return group_.connected(socket.release(), std::move(peer), history_);
  co_return group_.make_tls_endpoint(socket.release(), std::move(peer), group_.tls()->client(keys_));
}

bool AutoTlsConnector::retry_after(CloseReason refusal) {
  if (refusal != CloseReason::tls_failed || !KeyRing::in_use(&keys_)) return false;
  if (used_tls_) {
    // The server may have restarted without TLS. One that still insists refuses the next hello, before any call.
    tls_.insisting.erase(address_);
    return false;
  }
  tls_.insisting.insert(address_);
  return true;
}

}  // namespace cairn::srpc::tcp
