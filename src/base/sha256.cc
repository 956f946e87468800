#include "base/sha256.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <memory>

#include "base/assert.h"

namespace cairn {
namespace {

// Fetched once: looking an algorithm up by EVP_sha256() takes a lock and a search at each use since OpenSSL 3.
const EVP_MD* algorithm() {
  static const EVP_MD* const md = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  return md;
}

// One for each thread: the one-shot HMAC() looks up both algorithms by name at each call.
EVP_MAC_CTX* hmac_context() {
  static const auto mac = EVP_MAC_fetch(nullptr, "HMAC", nullptr);
  thread_local const auto context = [] {
    std::unique_ptr<EVP_MAC_CTX, decltype(&EVP_MAC_CTX_free)> made(EVP_MAC_CTX_new(mac), &EVP_MAC_CTX_free);
    char name[] = "SHA256";
    const OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string("digest", name, 0), OSSL_PARAM_construct_end()};
    ASSERT(made != nullptr && EVP_MAC_CTX_set_params(made.get(), parameters) == 1);
    return made;
  }();
  return context.get();
}

}  // namespace

Sha256 sha256(std::string_view text) {
  Sha256 out;
  ASSERT(EVP_Digest(text.data(), text.size(), reinterpret_cast<unsigned char*>(out.data()), nullptr, algorithm(),
                    nullptr) == 1);
  return out;
}

Sha256 hmac_sha256(std::span<const std::byte> key, std::string_view text) {
  Sha256 out;
  EVP_MAC_CTX* const context = hmac_context();
  // A null key would mean the previous call's.
  const void* const key_bytes = key.empty() ? static_cast<const void*>("") : key.data();
  size_t size = 0;
  ASSERT(EVP_MAC_init(context, static_cast<const unsigned char*>(key_bytes), key.size(), nullptr) == 1 &&
         EVP_MAC_update(context, reinterpret_cast<const unsigned char*>(text.data()), text.size()) == 1 &&
         EVP_MAC_final(context, reinterpret_cast<unsigned char*>(out.data()), &size, out.size()) == 1 &&
         size == out.size());
  return out;
}

bool equal_secret(std::string_view a, std::string_view b) {
  return equal_secret(std::as_bytes(std::span(a)), std::as_bytes(std::span(b)));
}

bool equal_secret(std::span<const std::byte> a, std::span<const std::byte> b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

void wipe(std::span<std::byte> secret) { OPENSSL_cleanse(secret.data(), secret.size()); }

}  // namespace cairn
