#include "srpc/tls/psk_handshake.h"

#include <fmt/format.h>
#include <openssl/ssl.h>

#include <utility>

#include "base/assert.h"
#include "base/big_endian.h"
#include "srpc/client_key.h"

namespace cairn::srpc::tls {
namespace {

// A client names the key that it has, or the few that it may have. It is looked for twice, and twice more when the
// first hello doesn't do. A hello has room for thousands, which would cost us milliseconds.
constexpr size_t kMaxLookups = 32;

// The client's order decides.
const char* ciphers_for(PreSharedKey::Hash hash) {
  return hash == PreSharedKey::Hash::sha384 ? "TLS_AES_256_GCM_SHA384"
                                            : "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256";
}

}  // namespace

SSL_CTX* PskHandshake::make_settings(Side side) {
  SSL_CTX* const settings = Handshake::make_settings(side == Side::client ? TLS_client_method() : TLS_server_method());
  ASSERT(SSL_CTX_set_min_proto_version(settings, TLS1_3_VERSION) == 1);
  ASSERT(SSL_CTX_set_ciphersuites(settings, ciphers_for(PreSharedKey::Hash::sha256)) == 1);
  ASSERT(SSL_CTX_set1_groups_list(settings, "X25519:P-256") == 1);
  SSL_CTX_clear_options(settings, SSL_OP_ENABLE_MIDDLEBOX_COMPAT | SSL_OP_ALLOW_NO_DHE_KEX);
  SSL_CTX_set_options(settings, SSL_OP_NO_TICKET);
  SSL_CTX_set_num_tickets(settings, 0);
  if (side == Side::client) {
    SSL_CTX_set_psk_use_session_callback(settings, &use_key);
    // A server that presents a certificate instead is refused, since no authority is trusted.
    SSL_CTX_set_verify(settings, SSL_VERIFY_PEER, nullptr);
  } else {
    SSL_CTX_set_psk_find_session_callback(settings, &find_key);
    SSL_CTX_set_client_hello_cb(settings, &on_hello, nullptr);
  }
  return settings;
}

PskHandshake::PskHandshake(SSL_CTX* settings, Side side, std::unique_ptr<TlsKeys> keys)
    : Handshake(settings, side), keys_(std::move(keys)) {
  if (side == Side::server) return;
  PreSharedKey key = keys_->proving();
  wipe(key.secret);
  ASSERT(SSL_set_ciphersuites(ssl(), ciphers_for(key.hash)) == 1);
}

// A digest is named when the server has asked for another hello. All ciphers that we offer have the key's.
int PskHandshake::use_key(SSL* ssl, const EVP_MD* /*digest*/, const unsigned char** identity, size_t* identity_size,
                          SSL_SESSION** key) {
  auto& self = static_cast<PskHandshake&>(of(ssl));
  *key = self.make_key(self.keys_->proving());
  *identity = reinterpret_cast<const unsigned char*>(self.identity_.data());
  *identity_size = self.identity_.size();
  return 1;
}

// Without a key, OpenSSL goes on, and finds that it has no certificate either.
int PskHandshake::find_key(SSL* ssl, const unsigned char* identity, size_t identity_size, SSL_SESSION** key) {
  auto& self = static_cast<PskHandshake&>(of(ssl));
  self.key_named_ = true;
  self.identity_.assign(reinterpret_cast<const char*>(identity), identity_size);
  auto found = self.look_up(self.identity_);
  self.key_found_ = self.key_found_ || found.has_value();
  *key = found ? self.make_key(*std::move(found)) : nullptr;
  return 1;
}

int PskHandshake::on_hello(SSL* ssl, int* /*alert*/, void* /*argument*/) {
  const unsigned char* offered = nullptr;
  size_t size = 0;
  if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_psk, &offered, &size) == 1) {
    static_cast<PskHandshake&>(of(ssl)).choose_ciphers({offered, size});
  }
  return SSL_CLIENT_HELLO_SUCCESS;
}

ssl_session_st* PskHandshake::make_key(PreSharedKey key) {
  static constexpr unsigned char kAes128GcmSha256[] = {0x13, 0x01};
  static constexpr unsigned char kAes256GcmSha384[] = {0x13, 0x02};
  SSL_SESSION* made = SSL_SESSION_new();
  ASSERT(made != nullptr);
  identity_ = std::move(key.identity);
  // The cipher stands for its hash: which one is used is agreed upon as ever.
  const unsigned char* cipher = key.hash == PreSharedKey::Hash::sha384 ? kAes256GcmSha384 : kAes128GcmSha256;
  const bool ok = SSL_SESSION_set1_master_key(made, reinterpret_cast<const unsigned char*>(key.secret.data()),
                                              key.secret.size()) == 1 &&
                  SSL_SESSION_set_cipher(made, SSL_CIPHER_find(ssl(), cipher)) == 1 &&
                  SSL_SESSION_set_protocol_version(made, TLS1_3_VERSION) == 1;
  wipe(key.secret);
  ASSERT(ok);
  return made;
}

std::optional<PreSharedKey> PskHandshake::look_up(std::string_view identity) {
  return ++lookups_ <= kMaxLookups ? keys_->find(identity) : std::nullopt;
}

void PskHandshake::choose_ciphers(std::span<const unsigned char> offered) {
  // Their length, and then each identity with its length in front and an age behind it.
  constexpr size_t kAge = 4;
  if (offered.size() < 2) return;
  offered = offered.subspan(2);
  while (offered.size() >= 2) {
    const size_t size = load_be<2>(offered, 0);
    if (offered.size() - 2 < size + kAge) return;
    auto key = look_up({reinterpret_cast<const char*>(offered.data()) + 2, size});
    if (key) {
      wipe(key->secret);
      ASSERT(SSL_set_ciphersuites(ssl(), ciphers_for(key->hash)) == 1);
      return;
    }
    offered = offered.subspan(2 + size + kAge);
  }
}

std::optional<Handshake::Failure> PskHandshake::check_peer() const {
  if (SSL_session_reused(ssl()) == 1) return std::nullopt;
  return Failure{HandshakeFailure::key, CloseReason::not_authenticated,
                 "the peer did not authenticate with a pre-shared key"};
}

Handshake::Failure PskHandshake::explain(int reason, const std::string& text) const {
  const std::string_view key = keys_->kind();
  switch (reason) {
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
    case SSL_R_TLSV1_ALERT_UNKNOWN_PSK_IDENTITY:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
      return {HandshakeFailure::key, CloseReason::not_authenticated,
              fmt::format("TLS: the peer doesn't accept this side's {}", key)};
    case SSL_R_BINDER_DOES_NOT_VERIFY:
      return {
          HandshakeFailure::key, CloseReason::not_authenticated,
          fmt::format("TLS: the client doesn't have the {} that it names, or the handshake was tampered with", key)};
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      return {HandshakeFailure::key, CloseReason::not_authenticated,
              fmt::format("TLS: the server presented a certificate instead of using the {}", key)};
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_WRONG_SSL_VERSION:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
      return {HandshakeFailure::version, CloseReason::tls_failed, "TLS: version 1.3 is required: " + text};
    case SSL_R_NO_SHARED_CIPHER:
    case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM:
    case SSL_R_NO_SUITABLE_KEY_SHARE:
    case SSL_R_MISSING_SIGALGS_EXTENSION:
      if (side() == Side::server && !key_found_) {
        return {HandshakeFailure::key, CloseReason::not_authenticated,
                fmt::format("TLS: the client has {} {}", key_named_ ? "another" : "no", key)};
      }
      break;
    default:
      break;
  }
  return Handshake::explain(reason, text);
}

std::string PskHandshake::channel_binding() const {
  if (identity_ != tls_identity(client_tls_key())) return {};
  static constexpr char kLabel[] = "EXPORTER-Channel-Binding";
  std::string binding(32, '\0');
  ASSERT(SSL_export_keying_material(ssl(), reinterpret_cast<unsigned char*>(binding.data()), binding.size(), kLabel,
                                    sizeof kLabel - 1, nullptr, 0, 0) == 1);
  return binding;
}

}  // namespace cairn::srpc::tls
