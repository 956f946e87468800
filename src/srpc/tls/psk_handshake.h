// PskHandshake: TLS 1.3 with a pre-shared key (tls_key.h) and no certificates. An ephemeral key exchange goes with it,
// so that a key that leaks later does not open what was recorded. There are no tickets, no early data and no
// resumption.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "srpc/tls/handshake.h"
#include "srpc/tls/tls_key.h"

struct evp_md_st;
struct ssl_session_st;

namespace cairn::srpc::tls {

class PskHandshake final : public Handshake {
 public:
  // The caller owns them. OpenSSL takes milliseconds to make them.
  static ssl_ctx_st* make_settings(Side side);

  PskHandshake(ssl_ctx_st* settings, Side side, std::unique_ptr<TlsKeys> keys);

  std::string channel_binding() const override;
  std::string identity() const override { return identity_; }

 private:
  // OpenSSL's callbacks.
  static int use_key(ssl_st* ssl, const evp_md_st* digest, const unsigned char** identity, size_t* identity_size,
                     ssl_session_st** key);
  static int find_key(ssl_st* ssl, const unsigned char* identity, size_t identity_size, ssl_session_st** key);
  static int on_hello(ssl_st* ssl, int* alert, void* argument);

  Failure explain(int reason, const std::string& text) const override;
  std::optional<Failure> check_peer() const override;

  // The key in the form that OpenSSL takes. The caller owns it.
  ssl_session_st* make_key(PreSharedKey key);
  std::optional<PreSharedKey> look_up(std::string_view identity);
  // On a server, from a ClientHello's extension pre_shared_key: the cipher is chosen before OpenSSL asks for the key,
  // and must go with it.
  void choose_ciphers(std::span<const unsigned char> offered);

  std::unique_ptr<TlsKeys> keys_;
  std::string identity_;
  // On a server.
  size_t lookups_ = 0;
  bool key_named_ = false;
  bool key_found_ = false;
};

}  // namespace cairn::srpc::tls
