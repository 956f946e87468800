#include "object/cipher.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include <span>
#include <utility>

#include "base/reason.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"
#include "reactor/renewed_deadline.h"

namespace cairn::object {
namespace {

constexpr size_t kAesBlock = 16;
constexpr size_t kWrapOverhead = 8;
// The caller may hold other buffers, which others may be waiting for.
constexpr Duration kCipherMemoryTimeout = seconds(10);
// One larger block could take four times the bytes, and may not be free while memory is fragmented.
constexpr size_t kCipherBlockBytes = mem::kClassBytes[3];

const unsigned char* as_openssl(const void* bytes) { return static_cast<const unsigned char*>(bytes); }

// Empty: the integrity check of an unwrap has failed.
std::string run_key_wrap(std::string_view with, std::string_view in, bool wrap) {
  ASSERT(with.size() == kKeyBytes);
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> context(EVP_CIPHER_CTX_new(),
                                                                                &EVP_CIPHER_CTX_free);
  ASSERT(context != nullptr);
  ASSERT(EVP_CipherInit_ex(context.get(), EVP_aes_256_wrap(), nullptr, as_openssl(&with.front()), nullptr,
                           wrap ? 1 : 0) == 1);
  std::string out(in.size() + kWrapOverhead, '\0');
  int size = 0;
  const int done = EVP_CipherUpdate(context.get(), reinterpret_cast<unsigned char*>(out.data()), &size,
                                    as_openssl(&in.front()), static_cast<int>(in.size()));
  ERR_clear_error();
  out.resize(done == 1 && size > 0 ? static_cast<size_t>(size) : 0);
  return out;
}

}  // namespace

std::string random_key(Rng& rng) {
  std::string key(kKeyBytes, '\0');
  rng.fill(std::as_writable_bytes(std::span(key)));
  return key;
}

std::string wrap_key(std::string_view with, std::string_view key) {
  std::string wrapped = run_key_wrap(with, key, true);
  ASSERT(wrapped.size() == kKeyBytes + kWrapOverhead);
  return wrapped;
}

Result<std::string> unwrap_key(std::string_view with, std::string_view wrapped) {
  const bool fits = with.size() == kKeyBytes && wrapped.size() == kKeyBytes + kWrapOverhead;
  std::string key = fits ? run_key_wrap(with, wrapped, false) : std::string();
  if (key.size() != kKeyBytes) return Error(Errc::permission_denied, Reason::wrong_customer_key, "customer key");
  return key;
}

void Cipher::Free::operator()(evp_cipher_ctx_st* context) const { EVP_CIPHER_CTX_free(context); }

Cipher::Cipher(std::string_view key) : context_(EVP_CIPHER_CTX_new()) {
  ASSERT(context_ != nullptr && key.size() == kKeyBytes);
  ASSERT(EVP_EncryptInit_ex(context_.get(), EVP_aes_256_ctr(), nullptr, as_openssl(&key.front()), nullptr) == 1);
}

void Cipher::seek(DataId data, uint64_t offset) {
  ASSERT(offset / kAesBlock <= UINT32_MAX);
  const engine::ChunkId counter = data.chunk(static_cast<uint32_t>(offset / kAesBlock));
  ASSERT(EVP_EncryptInit_ex(context_.get(), nullptr, nullptr, nullptr, counter.bytes.data()) == 1);
  std::array<std::byte, kAesBlock> skipped{};
  update(skipped.data(), skipped.data(), offset % kAesBlock);
}

void Cipher::update(const std::byte* from, std::byte* to, size_t size) {
  int done = 0;
  ASSERT(EVP_EncryptUpdate(context_.get(), reinterpret_cast<unsigned char*>(to), &done, as_openssl(from),
                           static_cast<int>(size)) == 1);
  ASSERT(static_cast<size_t>(done) == size);
}

Task<Result<mem::BufChain>> Cipher::apply(mem::Pool& pool, const client::Client& storage, DataId data, uint64_t offset,
                                          mem::BufChain bytes, CancelToken cancel) {
  mem::BufChain out;
  seek(data, offset);
  for (const mem::Buf& from : bytes.slices()) {
    mem::BufChain to = from.unique() && pool.owns(from)
                           ? mem::BufChain(from)
                           : pool.try_alloc_blocks(from.size(), kCipherBlockBytes, mem::Purpose::client);
    if (to.empty()) break;
    const std::byte* next = from.data();
    for (mem::Buf block : to.slices()) update(std::exchange(next, next + block.size()), block.writable(), block.size());
    out.append(std::move(to));
  }
  const size_t done = out.size();
  if (done == bytes.size()) co_return out;

  // Others may be waiting for the memory of the input and output, so both wait on the heap.
  out.append(bytes.slice(done, bytes.size() - done));
  mem::Buf staged = mem::copy_to_heap(pool, out).slices().front();
  out.clear();
  bytes.clear();
  update(staged.data() + done, staged.writable() + done, staged.size() - done);
  RenewedDeadline timeout(pool.loop(), kCipherMemoryTimeout, pool.loop().now() + client::Client::kLongestOverloadWait,
                          cancel, [&] { return storage.has_met_overload(); });
  auto memory = co_await pool.alloc_blocks(staged.size(), kCipherBlockBytes, mem::Purpose::client, timeout.token());
  if (memory.code() == Errc::timed_out)
    co_return Error(Errc::busy, "not enough buffer memory for encryption: try again");
  if (memory) mem::copy_payload(pool.copied(), *memory, staged.bytes());
  co_return memory;
}

}  // namespace cairn::object
