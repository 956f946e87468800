#include "backup/repository/crypto.h"

#include <openssl/evp.h>
#include <zstd.h>

#include <array>
#include <cstdint>
#include <memory>

#include "base/assert.h"
#include "base/hex.h"
#include "base/typed_text.h"

namespace cairn::backup::repo {
namespace {

constexpr int kZstdLevel = 1;
constexpr size_t kSaltBytes = sizeof(Sha256);

unsigned char* writable(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

EVP_CIPHER_CTX* start_gcm(const Sha256& key, uint64_t offset, bool encrypt) {
  static const EVP_CIPHER* const cipher = EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr);
  thread_local const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> context(EVP_CIPHER_CTX_new(),
                                                                                             &EVP_CIPHER_CTX_free);
  ASSERT(cipher != nullptr && context != nullptr);
  std::array<unsigned char, 12> nonce{};
  for (size_t i = 0; i < sizeof offset; ++i) nonce[i] = static_cast<unsigned char>(offset >> (8 * i));
  ASSERT(EVP_CipherInit_ex(context.get(), cipher, nullptr, reinterpret_cast<const unsigned char*>(key.data()),
                           nonce.data(), encrypt ? 1 : 0) == 1);
  return context.get();
}

void encrypt_in_place(const Sha256& key, uint64_t offset, std::string& block) {
  ASSERT(block.size() > kTagBytes);
  EVP_CIPHER_CTX* const context = start_gcm(key, offset, true);
  const int size = static_cast<int>(block.size() - kTagBytes);
  unsigned char* const bytes = writable(block);
  int written = 0;
  ASSERT(EVP_EncryptUpdate(context, bytes, &written, bytes, size) == 1 && written == size);
  ASSERT(EVP_EncryptFinal_ex(context, bytes + size, &written) == 1);
  ASSERT(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, kTagBytes, bytes + size) == 1);
}

std::optional<std::string> decrypt(const Sha256& key, uint64_t offset, std::string_view stored) {
  if (stored.size() <= kTagBytes) return std::nullopt;
  EVP_CIPHER_CTX* const context = start_gcm(key, offset, false);
  std::string plain(stored);
  const int size = static_cast<int>(stored.size() - kTagBytes);
  unsigned char* const bytes = writable(plain);
  int written = 0;
  ASSERT(EVP_DecryptUpdate(context, bytes, &written, bytes, size) == 1 && written == size);
  ASSERT(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, kTagBytes, bytes + size) == 1);
  if (EVP_DecryptFinal_ex(context, bytes + size, &written) != 1) return std::nullopt;
  plain.resize(size);
  return plain;
}

}  // namespace

Result<MasterKey> MasterKey::parse(std::string_view text) {
  MasterKey key;
  if (!from_hex(trim_blanks(text), key.bytes_)) {
    return Error(Errc::invalid_argument,
                 "a backup key has 64 hexadecimal digits; use the key file that `cairn remote create` wrote");
  }
  return key;
}

std::string MasterKey::check() const { return to_hex(hmac_sha256(bytes_, "check")); }

Sha256 MasterKey::pack_key(const std::string& name) const { return hmac_sha256(bytes_, "pack " + name); }

// The salt keeps the keys apart if two copies of one cluster write different manifests under one name.
std::string MasterKey::seal(const std::string& name, const std::string& plain) const {
  const Sha256 digest = hmac_sha256(bytes_, "salt " + name + " " + plain);
  const std::string salt(reinterpret_cast<const char*>(digest.data()), kSaltBytes);
  std::string block = plain + std::string(kTagBytes, '\0');
  encrypt_in_place(hmac_sha256(bytes_, "record " + name + " " + salt), 0, block);
  return salt + block;
}

std::optional<std::string> MasterKey::unseal(const std::string& name, std::string_view sealed) const {
  if (sealed.size() < kSaltBytes) return std::nullopt;
  const std::string salt(sealed.substr(0, kSaltBytes));
  return decrypt(hmac_sha256(bytes_, "record " + name + " " + salt), 0, sealed.substr(kSaltBytes));
}

std::string compress_block(std::string_view plain) {
  thread_local const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(), &ZSTD_freeCCtx);
  ASSERT(context != nullptr && !plain.empty());
  const size_t bound = ZSTD_compressBound(plain.size());
  const auto frame = std::make_unique_for_overwrite<char[]>(bound);
  const size_t size = ZSTD_compressCCtx(context.get(), frame.get(), bound, plain.data(), plain.size(), kZstdLevel);
  const bool shrank = ZSTD_isError(size) == 0 && size < plain.size();
  const std::string_view payload = shrank ? std::string_view(frame.get(), size) : plain;
  std::string block;
  block.reserve(payload.size() + kTagBytes);
  block.append(payload).append(kTagBytes, '\0');
  return block;
}

void encrypt_pack(const Sha256& key, std::span<std::string> blocks) {
  uint64_t offset = 0;
  for (std::string& block : blocks) {
    encrypt_in_place(key, offset, block);
    offset += block.size();
  }
}

std::optional<std::string> decode_block(const Sha256& key, const BlockRef& ref, std::string_view stored) {
  thread_local const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(ZSTD_createDCtx(), &ZSTD_freeDCtx);
  ASSERT(context != nullptr);
  std::optional<std::string> block = decrypt(key, ref.offset, stored);
  if (!block) return std::nullopt;
  if (block->size() != ref.plain_bytes) {
    std::string plain(ref.plain_bytes, '\0');
    const size_t size = ZSTD_decompressDCtx(context.get(), plain.data(), plain.size(), block->data(), block->size());
    if (size != plain.size()) return std::nullopt;
    block = std::move(plain);
  }
  return block;
}

}  // namespace cairn::backup::repo
