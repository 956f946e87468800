// Handshake: OpenSSL's handshake between two queues. At its end it hands the traffic keys to a RecordLayer, as it would
// to kernel TLS, and is no longer needed. This class suits a server with a certificate; PskHandshake adds shared keys.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "srpc/close_reason.h"
#include "srpc/tls/byte_queue.h"
#include "srpc/tls/record_layer.h"
#include "srpc/tls/tls_metrics.h"

struct ssl_ctx_st;
struct ssl_method_st;
struct ssl_st;

namespace cairn::srpc::tls {

// What OpenSSL has last complained about on this thread. Clears it.
std::string take_openssl_error();

class Handshake {
 public:
  struct Failure {
    HandshakeFailure kind;
    CloseReason reason;
    std::string message;
  };

  // Settings that allow only what RecordLayer can do: TLS 1.2 and 1.3, with AES-GCM or ChaCha20-Poly1305. The caller
  // owns them, and may restrict them further.
  static ssl_ctx_st* make_settings(const ssl_method_st* method);

  Handshake(ssl_ctx_st* settings, Side side);
  Handshake(const Handshake&) = delete;
  Handshake& operator=(const Handshake&) = delete;
  virtual ~Handshake();

  // Takes the handshake's records from `input`, and appends the answers or an alert to `output`.
  std::optional<Failure> advance(ByteQueue& input, ByteQueue& output);
  bool finished() const;
  Side side() const { return side_; }

  // After it has finished. The keys can be taken only once.
  RecordLayer take_keys();
  std::string cipher() const;
  virtual std::string channel_binding() const { return {}; }
  // See TlsSession.
  virtual std::string identity() const { return {}; }

 protected:
  static Handshake& of(const ssl_st* ssl);
  ssl_st* ssl() const { return ssl_; }
  // `reason` is one of OpenSSL's SSL_R_*.
  virtual Failure explain(int reason, const std::string& text) const;
  // Whether to accept a peer that OpenSSL has accepted.
  virtual std::optional<Failure> check_peer() const { return std::nullopt; }

 private:
  static void on_secret(const ssl_st* ssl, const char* line);
  static void on_message(int sent, int version, int type, const void* message, size_t size, ssl_st* ssl, void* unused);
  void derive_tls12_keys(const CipherSuite& suite);

  const Side side_;
  ssl_st* const ssl_;
  std::array<std::vector<std::byte>, 2> secrets_;  // by the side that sends
  uint64_t records_after_finished_ = 0;            // sent by OpenSSL: session tickets
  bool keys_taken_ = false;
};

}  // namespace cairn::srpc::tls
