#include "srpc/tls/tls_context.h"

#include <openssl/ssl.h>

#include <utility>

#include "srpc/tls/psk_handshake.h"
#include "srpc/tls/tls_session.h"

namespace cairn::srpc::tls {

TlsContext::~TlsContext() {
  // Sessions that have gone to other threads hold theirs.
  SSL_CTX_free(client_);
  SSL_CTX_free(server_);
}

std::unique_ptr<TlsSession> TlsContext::client(std::unique_ptr<TlsKeys> keys) {
  if (client_ == nullptr) client_ = PskHandshake::make_settings(Side::client);
  return std::make_unique<TlsSession>(std::make_unique<PskHandshake>(client_, Side::client, std::move(keys)),
                                      Tls::required, &metrics_);
}

std::unique_ptr<TlsSession> TlsContext::server(std::unique_ptr<TlsKeys> keys, Tls policy) {
  if (server_ == nullptr) server_ = PskHandshake::make_settings(Side::server);
  return std::make_unique<TlsSession>(std::make_unique<PskHandshake>(server_, Side::server, std::move(keys)), policy,
                                      &metrics_);
}

std::unique_ptr<TlsSession> TlsContext::client(const KeyRing& keys) {
  return client(std::make_unique<ClusterKeys>(keys));
}

std::unique_ptr<TlsSession> TlsContext::server(const KeyRing& keys, Tls policy) {
  return server(std::make_unique<ClusterKeys>(keys), policy);
}

}  // namespace cairn::srpc::tls
