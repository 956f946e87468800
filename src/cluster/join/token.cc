#include "cluster/join/token.h"

#include <fmt/format.h>
#include <openssl/evp.h>

#include <algorithm>
#include <memory>

#include "base/base64.h"
#include "base/sha256.h"
#include "base/units.h"
#include "cluster/messages.pb.h"
#include "control/map_history.h"
#include "control/pools.h"
#include "control/sealed_message.h"
#include "reactor/address.h"
#include "reactor/host_name.h"
#include "upgrade/migration.h"

namespace cairn::cluster {
namespace {

constexpr std::string_view kTokenPrefix = "cairn1_";
constexpr std::string_view kTokenAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr uint8_t kTokenSeal = 0x71;
constexpr uint8_t kSecretsSeal = 0x72;
constexpr uint8_t kJoinVersion = 1;
constexpr size_t kIvBytes = 12;
constexpr size_t kTagBytes = 16;

srpc::SharedKey secret_of(const srpc::SharedKey& cluster_key, uint64_t expires_unix_s) {
  return srpc::SharedKey(hmac_sha256(cluster_key.bytes(), fmt::format("cairn join token {}", expires_unix_s)));
}

Sha256 proof_of(const srpc::SharedKey& secret, const Id128& nonce) {
  return hmac_sha256(secret.bytes(), "cairn join request " + nonce.to_string());
}

std::string key_bytes(const srpc::SharedKey& key) {
  return {reinterpret_cast<const char*>(key.bytes().data()), key.bytes().size()};
}

Error damaged_token() {
  return {Errc::invalid_argument,
          "the join token is incomplete or mistyped; copy all of it, or get another with: cairn cluster token"};
}

Result<srpc::SharedKey> key_from(std::string_view bytes) {
  Sha256 key{};
  if (bytes.size() != key.size()) return damaged_token();
  std::ranges::copy(std::as_bytes(std::span(bytes)), key.begin());
  return srpc::SharedKey(key);
}

Result<proto::Token> unseal_word(std::string word) {
  std::ranges::replace(word, '-', '+');
  std::ranges::replace(word, '_', '/');
  word.append((4 - word.size() % 4) % 4, '=');
  const auto sealed = from_base64(word);
  if (!sealed) return damaged_token();
  return control::unseal_message<proto::Token>(kTokenSeal, kJoinVersion, "join token", *sealed);
}

// Terminals and mail break a token into lines. Its checksum tells where it ends and other text begins.
Result<proto::Token> unseal_wrapped(std::string_view text) {
  constexpr int kMostLines = 16;
  std::string word;
  for (int line = 0; line < kMostLines; ++line) {
    const size_t end = std::min(text.size(), text.find_first_not_of(kTokenAlphabet));
    if (end == 0) break;
    word += text.substr(0, end);
    if (auto message = unseal_word(word)) return message;
    text.remove_prefix(std::min(text.size(), text.find_first_not_of(" \t\r\n", end)));
  }
  return damaged_token();
}

// A joiner needs only the nodes; it gets the rest of a large map from etcd. One device and group make them a valid map.
std::string encode_for_joiner(const control::ClusterMap& map) {
  if (std::string whole = control::encode_inline(map); !whole.empty()) return whole;
  const control::DeviceEntry& device = map.devices.front();
  control::ClusterMap nodes{.cluster = map.cluster,
                            .epoch = map.epoch,
                            .nodes = map.nodes,
                            .devices = {device},
                            .groups = {{.replicas = {{.device = device.id}}}},
                            .replicas = map.replicas};
  control::add_default_pool(nodes);
  return nodes.encode();
}

// AES-256-GCM in place, on `message` laid out as IV, text, tag. False: the tag does not match.
bool apply_cipher(std::string& message, const srpc::SharedKey& secret, const Id128& nonce, bool encrypt) {
  const Sha256 key = hmac_sha256(secret.bytes(), "cairn join reply " + nonce.to_string());
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner(EVP_CIPHER_CTX_new(),
                                                                              &EVP_CIPHER_CTX_free);
  EVP_CIPHER_CTX* cipher = owner.get();
  auto* iv = reinterpret_cast<unsigned char*>(message.data());
  unsigned char* text = iv + kIvBytes;
  const auto size = static_cast<int>(message.size() - kIvBytes - kTagBytes);
  unsigned char* tag = text + size;
  int written = 0;
  return cipher != nullptr &&
         EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), nullptr, reinterpret_cast<const unsigned char*>(key.data()), iv,
                           encrypt ? 1 : 0) == 1 &&
         EVP_CipherUpdate(cipher, text, &written, text, size) == 1 &&
         (encrypt || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, kTagBytes, tag) == 1) &&
         EVP_CipherFinal_ex(cipher, tag, &written) == 1 &&
         (!encrypt || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, kTagBytes, tag) == 1);
}

}  // namespace

srpc::SharedKey guest_key_of(const srpc::SharedKey& cluster_key) {
  return srpc::SharedKey(hmac_sha256(cluster_key.bytes(), "cairn join guest"));
}

JoinToken JoinToken::issue(const srpc::SharedKey& cluster_key, Id128 cluster, std::vector<std::string> addresses,
                           uint64_t expires_unix_s) {
  addresses.resize(std::min(addresses.size(), kMaxAddresses));
  return {.cluster = cluster,
          .addresses = std::move(addresses),
          .guest_key = guest_key_of(cluster_key),
          .secret = secret_of(cluster_key, expires_unix_s),
          .expires_unix_s = expires_unix_s};
}

std::string JoinToken::to_string() const {
  proto::Token message;
  message.set_cluster(control::id_bytes(cluster));
  for (const std::string& address : addresses) message.add_addresses(address);
  message.set_guest_key(key_bytes(guest_key));
  message.set_secret(key_bytes(secret));
  message.set_expires_unix_s(expires_unix_s);
  message.set_key_generation(key_generation);
  const std::string sealed = control::seal_message(kTokenSeal, kJoinVersion, message);
  std::string text = to_base64(std::as_bytes(std::span(sealed)));
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return std::string(kTokenPrefix) + text;
}

Result<JoinToken> JoinToken::parse(std::string_view text) {
  std::string plain(text.substr(0, kMaxTextBytes));
  std::erase(plain, '\0');  // what is left of UTF-16, which PowerShell redirects to
  const size_t begin = plain.find(kTokenPrefix);
  if (begin == std::string::npos) {
    return Error(
        Errc::invalid_argument,
        fmt::format("this is not a join token, which begins with {}; get one with: cairn cluster token", kTokenPrefix));
  }
  const auto message = unseal_wrapped(std::string_view(plain).substr(begin + kTokenPrefix.size()));
  if (!message) return damaged_token();
  const auto cluster = control::parse_id(message->cluster(), "join token");
  const std::vector<std::string> addresses(message->addresses().begin(), message->addresses().end());
  const auto is_address = [](const std::string& address) { return HostAndPort::parse(address).has_value(); };
  if (!cluster || addresses.empty() || addresses.size() > kMaxAddresses ||
      !std::ranges::all_of(addresses, is_address)) {
    return damaged_token();
  }
  TRY(const srpc::SharedKey guest_key, key_from(message->guest_key()));
  TRY(const srpc::SharedKey secret, key_from(message->secret()));
  return JoinToken{*cluster, addresses, guest_key, secret, message->expires_unix_s(), message->key_generation()};
}

methods::JoinRequest JoinToken::request(Rng& rng) const {
  const Id128 nonce = Id128::random(rng);
  return {.expires_unix_s = expires_unix_s, .nonce = nonce, .proof = proof_of(secret, nonce)};
}

Result<srpc::SharedKey> check_request(const methods::JoinRequest& request,
                                      std::span<const srpc::SharedKey> cluster_keys, uint64_t now_unix_s) {
  const uint64_t expires = request.expires_unix_s;
  for (const srpc::SharedKey& key : cluster_keys) {
    srpc::SharedKey secret = secret_of(key, expires);
    if (!equal_secret(proof_of(secret, request.nonce), request.proof)) continue;
    if (now_unix_s < expires) return secret;
    return Error(Errc::permission_denied,
                 fmt::format("the join token expired {} ago; get a new one with: cairn cluster token",
                             format_duration(seconds(static_cast<int64_t>(now_unix_s - expires + 1)))));
  }
  return Error(Errc::permission_denied, "the join token is wrong; get a new one with: cairn cluster token");
}

Result<std::string> encrypt_secrets(std::string_view plain, const srpc::SharedKey& secret, const Id128& nonce,
                                    Rng& rng) {
  std::string sealed(kIvBytes, '\0');
  rng.fill(std::as_writable_bytes(std::span(sealed)));
  sealed.append(plain).append(kTagBytes, '\0');
  if (!apply_cipher(sealed, secret, nonce, true)) return Error(Errc::unsupported, "OpenSSL has no AES-256-GCM");
  return sealed;
}

std::optional<std::string> decrypt_secrets(std::string_view sealed, const srpc::SharedKey& secret, const Id128& nonce) {
  std::string plain(sealed);
  if (plain.size() < kIvBytes + kTagBytes || !apply_cipher(plain, secret, nonce, false)) return std::nullopt;
  return plain.substr(kIvBytes, plain.size() - kIvBytes - kTagBytes);
}

Result<std::string> seal_invitation(const Invitation& invitation, const srpc::SharedKey& secret, const Id128& nonce,
                                    Rng& rng) {
  proto::Secrets message;
  message.set_cluster_keys(invitation.secrets.cluster_keys);
  message.set_admin_token(invitation.secrets.admin_token);
  message.set_access_key(invitation.secrets.access_key);
  message.set_secret_key(invitation.secrets.secret_key);
  message.set_authority_certificate(invitation.secrets.authority.certificate);
  message.set_authority_key(invitation.secrets.authority.key);
  message.set_map(encode_for_joiner(invitation.map));
  message.set_key_generation(invitation.secrets.key_generation);
  return encrypt_secrets(control::seal_message(kSecretsSeal, kJoinVersion, message), secret, nonce, rng);
}

Result<Invitation> open_invitation(std::string_view sealed, const srpc::SharedKey& secret, const Id128& nonce) {
  const std::optional<std::string> body = decrypt_secrets(sealed, secret, nonce);
  if (!body) return Error(Errc::corrupt, "the cluster's reply does not match the join token");
  TRY(const auto message, control::unseal_message<proto::Secrets>(kSecretsSeal, kJoinVersion, "invitation", *body));
  TRY(control::ClusterMap map, upgrade::read_invitation_map(message.map()));
  return Invitation{.secrets = {.cluster_keys = message.cluster_keys(),
                                .admin_token = message.admin_token(),
                                .access_key = message.access_key(),
                                .secret_key = message.secret_key(),
                                .authority = {message.authority_certificate(), message.authority_key()},
                                .key_generation = message.key_generation()},
                    .map = std::move(map)};
}

}  // namespace cairn::cluster
