#include "srpc/tls/handshake.h"

#include <openssl/err.h>
#include <openssl/kdf.h>
#include <openssl/ssl.h>

#include <string_view>
#include <utility>

#include "base/assert.h"
#include "base/sha256.h"

namespace cairn::srpc::tls {
namespace {

void move_bytes(BIO* from, ByteQueue& into) {
  const size_t size = BIO_ctrl_pending(from);
  if (size == 0) return;
  ASSERT(BIO_read(from, into.room(size).data(), static_cast<int>(size)) == static_cast<int>(size));
  into.add(size);
}

}  // namespace

std::string take_openssl_error() {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "no reason given";
}

SSL_CTX* Handshake::make_settings(const SSL_METHOD* method) {
  SSL_CTX* const settings = SSL_CTX_new(method);
  ASSERT(settings != nullptr);
  ASSERT(SSL_CTX_set_min_proto_version(settings, TLS1_2_VERSION) == 1);
  ASSERT(SSL_CTX_set_max_proto_version(settings, TLS1_3_VERSION) == 1);
  ASSERT(SSL_CTX_set_cipher_list(settings, "ECDHE+AESGCM:ECDHE+CHACHA20") == 1);
  ASSERT(SSL_CTX_set_ciphersuites(settings,
                                  "TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256") == 1);
  SSL_CTX_set_options(settings, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
  // The cache has a lock that all reactors would share. Clients resume by ticket.
  SSL_CTX_set_session_cache_mode(settings, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_keylog_callback(settings, &on_secret);
  SSL_CTX_set_msg_callback(settings, &on_message);
  return settings;
}

Handshake::Handshake(SSL_CTX* settings, Side side) : side_(side), ssl_(SSL_new(settings)) {
  ASSERT(ssl_ != nullptr);
  SSL_set_app_data(ssl_, this);
  SSL_set_bio(ssl_, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  side == Side::client ? SSL_set_connect_state(ssl_) : SSL_set_accept_state(ssl_);
}

Handshake::~Handshake() {
  for (auto& secret : secrets_) wipe(secret);
  SSL_free(ssl_);
}

Handshake& Handshake::of(const SSL* ssl) { return *static_cast<Handshake*>(SSL_get_app_data(ssl)); }

// The key log is the only place where OpenSSL shows the secrets of TLS 1.3: "LABEL CLIENT-RANDOM SECRET".
void Handshake::on_secret(const SSL* ssl, const char* line) {
  const std::string_view text = line;
  const bool of_client = text.starts_with("CLIENT_TRAFFIC_SECRET_0 ");
  if (!of_client && !text.starts_with("SERVER_TRAFFIC_SECRET_0 ")) return;
  const size_t start = text.rfind(' ') + 1;
  auto& secret = of(ssl).secrets_[std::to_underlying(of_client ? Side::client : Side::server)];
  secret.resize((text.size() - start) / 2);
  ASSERT(OPENSSL_hexstr2buf_ex(reinterpret_cast<unsigned char*>(secret.data()), secret.size(), nullptr, line + start,
                               '\0') == 1);
}

// OpenSSL reports a message after the header of its record.
void Handshake::on_message(int sent, int /*version*/, int type, const void* message, size_t /*size*/, SSL* ssl,
                           void* /*unused*/) {
  if (sent == 0) return;
  uint64_t& records = of(ssl).records_after_finished_;
  if (type == SSL3_RT_HEADER) ++records;
  if (type == SSL3_RT_HANDSHAKE && *static_cast<const uint8_t*>(message) == SSL3_MT_FINISHED) records = 0;
}

std::optional<Handshake::Failure> Handshake::advance(ByteQueue& input, ByteQueue& output) {
  ASSERT(!finished());
  if (const int size = static_cast<int>(input.size()); size > 0) {
    ASSERT(BIO_write(SSL_get_rbio(ssl_), input.bytes().data(), size) == size);
    input.drop(input.size());
  }
  ERR_clear_error();
  const int status = SSL_get_error(ssl_, SSL_do_handshake(ssl_));
  move_bytes(SSL_get_wbio(ssl_), output);
  if (status == SSL_ERROR_WANT_READ) return std::nullopt;
  if (status == SSL_ERROR_ZERO_RETURN) {
    return Failure{HandshakeFailure::unfinished, CloseReason::peer_closed, "TLS: the peer aborted the handshake"};
  }
  if (status != SSL_ERROR_NONE) {
    const unsigned long error = ERR_peek_last_error();
    return explain(ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0, take_openssl_error());
  }
  // OpenSSL does not read ahead, so all later records are still there.
  move_bytes(SSL_get_rbio(ssl_), input);
  return check_peer();
}

bool Handshake::finished() const { return SSL_is_init_finished(ssl_) == 1; }

Handshake::Failure Handshake::explain(int /*reason*/, const std::string& text) const {
  return {HandshakeFailure::protocol, CloseReason::tls_failed, "TLS: " + text};
}

std::string Handshake::cipher() const { return SSL_get_cipher_name(ssl_); }

// RFC 5246, 6.3: the key block has both keys, and then both IVs.
void Handshake::derive_tls12_keys(const CipherSuite& suite) {
  static constexpr std::string_view kLabel = "key expansion";
  std::array<unsigned char, SSL_MAX_MASTER_KEY_LENGTH> master{};
  std::array<unsigned char, 2 * SSL3_RANDOM_SIZE> randoms{};
  ASSERT(SSL_SESSION_get_master_key(SSL_get_session(ssl_), master.data(), master.size()) == master.size());
  SSL_get_server_random(ssl_, randoms.data(), SSL3_RANDOM_SIZE);
  SSL_get_client_random(ssl_, randoms.data() + SSL3_RANDOM_SIZE, SSL3_RANDOM_SIZE);
  std::vector<std::byte> block(2 * (suite.key_bytes() + suite.iv_bytes()));
  size_t size = block.size();
  EVP_PKEY_CTX* const prf = EVP_PKEY_CTX_new_id(EVP_PKEY_TLS1_PRF, nullptr);
  ASSERT(EVP_PKEY_derive_init(prf) == 1 && EVP_PKEY_CTX_set_tls1_prf_md(prf, suite.digest) == 1 &&
         EVP_PKEY_CTX_set1_tls1_prf_secret(prf, master.data(), master.size()) == 1 &&
         EVP_PKEY_CTX_add1_tls1_prf_seed(prf, reinterpret_cast<const unsigned char*>(kLabel.data()), kLabel.size()) ==
             1 &&
         EVP_PKEY_CTX_add1_tls1_prf_seed(prf, randoms.data(), randoms.size()) == 1 &&
         EVP_PKEY_derive(prf, reinterpret_cast<unsigned char*>(block.data()), &size) == 1);
  EVP_PKEY_CTX_free(prf);
  for (auto& secret : secrets_) secret.reserve(size / 2);
  auto next = block.begin();
  for (const size_t part : {suite.key_bytes(), suite.iv_bytes()}) {
    for (auto& secret : secrets_) {
      secret.insert(secret.end(), next, next + static_cast<ptrdiff_t>(part));
      next += static_cast<ptrdiff_t>(part);
    }
  }
  wipe(std::as_writable_bytes(std::span(master)));
  wipe(block);
}

RecordLayer Handshake::take_keys() {
  ASSERT(finished());
  ASSERT(!std::exchange(keys_taken_, true));
  const SSL_CIPHER* const agreed = SSL_get_current_cipher(ssl_);
  const CipherSuite suite{.cipher = EVP_get_cipherbynid(SSL_CIPHER_get_cipher_nid(agreed)),
                          .digest = SSL_CIPHER_get_handshake_digest(agreed),
                          .tls13 = SSL_version(ssl_) == TLS1_3_VERSION};
  if (!suite.tls13) derive_tls12_keys(suite);
  // In TLS 1.2, the Finished messages have used these keys already.
  const uint64_t used = suite.tls13 ? 0 : 1;
  // RFC 6066, 4: a client may ask for records of 2^9 to 2^12 bytes.
  const uint8_t limit = SSL_SESSION_get_max_fragment_length(SSL_get_session(ssl_));
  const bool limited = limit >= TLSEXT_max_fragment_length_512 && limit <= TLSEXT_max_fragment_length_4096;
  const size_t own = std::to_underlying(side_);
  return {side_, RecordCipher(suite, RecordCipher::Use::open, secrets_[1 - own], used),
          RecordCipher(suite, RecordCipher::Use::seal, secrets_[own], used + records_after_finished_),
          limited ? size_t{256} << limit : kMaxContentBytes};
}

}  // namespace cairn::srpc::tls
