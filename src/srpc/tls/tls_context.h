// TlsContext: what one reactor's TLS sessions with pre-shared keys have in common: OpenSSL's settings and the metrics.
#pragma once

#include <memory>
#include <string_view>

#include "base/metrics.h"
#include "srpc/key_ring.h"
#include "srpc/tls/tls_key.h"
#include "srpc/tls/tls_metrics.h"
#include "srpc/tls/tls_policy.h"

struct ssl_ctx_st;

namespace cairn::srpc::tls {

class TlsSession;

class TlsContext {
 public:
  // Make it before the reactor runs: it registers metrics, whose names begin with `whose`.
  explicit TlsContext(Registry& registry, std::string_view whose = "srpc") : metrics_(registry, whose) {}
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;
  ~TlsContext();

  // `keys` are looked at when the handshake takes place, and gone when it has ended.
  std::unique_ptr<TlsSession> client(std::unique_ptr<TlsKeys> keys);
  // `policy` isn't off.
  std::unique_ptr<TlsSession> server(std::unique_ptr<TlsKeys> keys, Tls policy);
  // The same with the cluster's, which outlive the handshake. Which key, is as in key_ring.h.
  std::unique_ptr<TlsSession> client(const KeyRing& keys);
  std::unique_ptr<TlsSession> server(const KeyRing& keys, Tls policy);

  TlsMetrics& metrics() { return metrics_; }

 private:
  TlsMetrics metrics_;
  // Made when they are first needed.
  ssl_ctx_st* client_ = nullptr;
  ssl_ctx_st* server_ = nullptr;
};

}  // namespace cairn::srpc::tls
