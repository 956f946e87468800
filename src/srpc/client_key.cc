#include "srpc/client_key.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include <memory>

#include "base/assert.h"
#include "base/hex.h"
#include "srpc/handshake.h"

namespace cairn::srpc {
namespace {

using EvpKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using EvpContext = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

const unsigned char* evp_input(const void* bytes) { return static_cast<const unsigned char*>(bytes); }
unsigned char* evp_output(void* bytes) { return static_cast<unsigned char*>(bytes); }

EvpKey evp_private_key(const SharedKey& secret) {
  EvpKey key(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, evp_input(secret.bytes().data()), SharedKey::kBytes),
      &EVP_PKEY_free);
  ASSERT(key != nullptr);
  return key;
}

std::string signed_text(Signer signer, const Sha256& transcript) {
  return (signer == Signer::client ? "srpc 1 client signature " : "srpc 1 server signature ") + to_hex(transcript);
}

}  // namespace

std::string ClientKey::text() const {
  return std::string(kPrefix) + (read_only ? "ro:" : "rw:") + to_hex(secret.bytes()) + to_hex(server);
}

Result<ClientKey> ClientKey::parse(std::string_view line) {
  constexpr size_t kModeBytes = 3;
  constexpr size_t kDigits = 2 * SharedKey::kBytes;
  const Error invalid(Errc::invalid_argument,
                      "the client key is damaged: the file must have only the line from 'cairn client-key create'");
  if (!line.starts_with(kPrefix) || line.size() != kPrefix.size() + kModeBytes + 2 * kDigits) return invalid;
  const std::string_view mode = line.substr(kPrefix.size(), kModeBytes);
  line.remove_prefix(kPrefix.size() + kModeBytes);
  const auto own = SharedKey::parse(line.substr(0, kDigits));
  PublicKey peer{};
  if ((mode != "ro:" && mode != "rw:") || !own || !from_hex(line.substr(kDigits), peer)) return invalid;
  return ClientKey{*own, peer, mode == "ro:"};
}

PublicKey public_key_of(const SharedKey& secret) {
  PublicKey key{};
  size_t size = key.size();
  ASSERT(EVP_PKEY_get_raw_public_key(evp_private_key(secret).get(), evp_output(key.data()), &size) == 1);
  return key;
}

SharedKey client_tls_key() { return SharedKey(sha256("srpc 1 client keys")); }

Sha256 signed_transcript(std::span<const std::byte> hello, std::span<const std::byte> server_nonce,
                         std::string_view channel_binding) {
  return sha256(to_hex(handshake_transcript(hello, server_nonce)).append(channel_binding));
}

Signature sign_handshake(Signer signer, const SharedKey& secret, const Sha256& transcript) {
  const std::string text = signed_text(signer, transcript);
  const EvpKey key = evp_private_key(secret);
  const EvpContext context(EVP_MD_CTX_new(), &EVP_MD_CTX_free);
  ASSERT(context != nullptr);
  Signature signature{};
  size_t size = signature.size();
  ASSERT(EVP_DigestSignInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1);
  ASSERT(EVP_DigestSign(context.get(), evp_output(signature.data()), &size, evp_input(text.data()), text.size()) == 1);
  return signature;
}

bool verify_handshake(Signer signer, const PublicKey& key, const Sha256& transcript, std::span<const std::byte> bytes) {
  const std::string text = signed_text(signer, transcript);
  const EvpKey peer(EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, evp_input(key.data()), key.size()),
                    &EVP_PKEY_free);
  const EvpContext context(EVP_MD_CTX_new(), &EVP_MD_CTX_free);
  const bool valid = bytes.size() >= sizeof(Signature) && peer != nullptr && context != nullptr &&
                     EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, peer.get()) == 1 &&
                     EVP_DigestVerify(context.get(), evp_input(bytes.data()), sizeof(Signature), evp_input(text.data()),
                                      text.size()) == 1;
  ERR_clear_error();
  return valid;
}

}  // namespace cairn::srpc
