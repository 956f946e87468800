#include "base/siphash.h"

#include <openssl/evp.h>

#include <memory>

#include "base/assert.h"

namespace cairn {

std::array<uint8_t, 16> siphash(Id128 key, std::string_view text) {
  // One for each thread: looking the algorithm up takes a lock.
  thread_local const auto kContext = [] {
    const std::unique_ptr<EVP_MAC, decltype(&EVP_MAC_free)> algorithm(EVP_MAC_fetch(nullptr, "SIPHASH", nullptr),
                                                                      &EVP_MAC_free);
    ASSERT(algorithm != nullptr);
    return std::unique_ptr<EVP_MAC_CTX, decltype(&EVP_MAC_CTX_free)>(EVP_MAC_CTX_new(algorithm.get()),
                                                                     &EVP_MAC_CTX_free);
  }();
  std::array<uint8_t, 16> mac{};
  size_t size = 0;
  ASSERT(kContext != nullptr && EVP_MAC_init(kContext.get(), key.bytes.data(), key.bytes.size(), nullptr) == 1 &&
         EVP_MAC_update(kContext.get(), reinterpret_cast<const unsigned char*>(text.data()), text.size()) == 1 &&
         EVP_MAC_final(kContext.get(), mac.data(), &size, mac.size()) == 1 && size == mac.size());
  return mac;
}

}  // namespace cairn
