#include "base/digest.h"

#include <openssl/evp.h>

#include <array>
#include <utility>

#include "base/assert.h"

namespace cairn {

Digest::Digest(DigestKind kind) : context_(EVP_MD_CTX_new(), &EVP_MD_CTX_free) {
  // Fetched once: since OpenSSL 3, EVP_md5() takes a lock and a search at each use.
  static const std::array<const EVP_MD*, 3> kAlgorithms = {EVP_MD_fetch(nullptr, "MD5", nullptr),
                                                           EVP_MD_fetch(nullptr, "SHA1", nullptr),
                                                           EVP_MD_fetch(nullptr, "SHA256", nullptr)};
  ASSERT(context_ != nullptr);
  ASSERT(EVP_DigestInit_ex2(context_.get(), kAlgorithms[std::to_underlying(kind)], nullptr) == 1);
}

void Digest::update(std::span<const std::byte> bytes) {
  ASSERT(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
}

std::string Digest::finish() {
  std::string out(EVP_MAX_MD_SIZE, '\0');
  unsigned int size = 0;
  ASSERT(EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(out.data()), &size) == 1);
  out.resize(size);
  // Without an algorithm, the context keeps the one that it has.
  ASSERT(EVP_DigestInit_ex2(context_.get(), nullptr, nullptr) == 1);
  return out;
}

}  // namespace cairn
