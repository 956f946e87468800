#include "gateway/nfs/handle.h"

#include <openssl/evp.h>

#include <algorithm>
#include <cstddef>
#include <memory>

#include "base/assert.h"
#include "base/sha256.h"

namespace cairn::nfs {
namespace {

// A listing signs a handle for each name, and HMAC would take a quarter of its time.
std::array<uint8_t, 16> siphash(Id128 key, std::string_view text) {
  static EVP_MAC* const kAlgorithm = EVP_MAC_fetch(nullptr, "SIPHASH", nullptr);
  thread_local const std::unique_ptr<EVP_MAC_CTX, decltype(&EVP_MAC_CTX_free)> kContext(EVP_MAC_CTX_new(kAlgorithm),
                                                                                        &EVP_MAC_CTX_free);
  std::array<uint8_t, 16> mac{};
  size_t size = 0;
  ASSERT(kContext != nullptr && EVP_MAC_init(kContext.get(), key.bytes.data(), key.bytes.size(), nullptr) == 1 &&
         EVP_MAC_update(kContext.get(), reinterpret_cast<const unsigned char*>(text.data()), text.size()) == 1 &&
         EVP_MAC_final(kContext.get(), mac.data(), &size, mac.size()) == 1 && size == mac.size());
  return mac;
}

}  // namespace

Handle Handle::make(Id128 file_system, Id128 key, file::Node node) {
  Handle handle{.version = kVersion, .snapshot = node.snapshot, .inode = node.inode, .file_system = file_system};
  const auto mac = siphash(key, handle.bytes().substr(0, offsetof(Handle, signature)));
  std::copy_n(mac.begin(), handle.signature.size(), handle.signature.begin());
  return handle;
}

std::optional<Handle> Handle::parse(std::string_view bytes) {
  Handle handle;
  if (bytes.size() != sizeof handle) return std::nullopt;
  bytes.copy(reinterpret_cast<char*>(&handle), sizeof handle);
  return handle.version == kVersion ? std::optional(handle) : std::nullopt;
}

bool Handle::is_signed_with(Id128 key) const { return equal_secret(make(file_system, key, node()).bytes(), bytes()); }

}  // namespace cairn::nfs
