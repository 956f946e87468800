// Encryption of objects at rest, by OpenSSL.
//
// Each object has a random key of its own, which its record keeps wrapped (RFC 3394) with the managed, a named or the
// customer's key. The bytes are encrypted with AES-256-CTR. The counter block is the DataId of the object's or the
// part's bytes and the number of the block, so any range can be read, sizes don't change, and a part that is uploaded
// twice never repeats a key stream.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/rng.h"
#include "base/status.h"
#include "client/client.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "object/records/data_id.h"
#include "reactor/task.h"

struct evp_cipher_ctx_st;

namespace cairn::object {

inline constexpr size_t kKeyBytes = 32;

std::string random_key(Rng& rng);
std::string wrap_key(std::string_view with, std::string_view key);
// Errors: Reason::wrong_customer_key, when it was wrapped with another key.
Result<std::string> unwrap_key(std::string_view with, std::string_view wrapped);

class Cipher {
 public:
  explicit Cipher(std::string_view key);

  // Encrypts or decrypts the bytes that stand at `offset` of `data`. In place where nobody else has the buffer; bytes
  // from a cache go into new buffers. Errors: busy, when there is no memory for that for long and `storage` is not
  // overloaded.
  Task<Result<mem::BufChain>> apply(mem::Pool& pool, const client::Client& storage, DataId data, uint64_t offset,
                                    mem::BufChain bytes, CancelToken cancel);

 private:
  void seek(DataId data, uint64_t offset);
  void update(const std::byte* from, std::byte* to, size_t size);

  struct Free {
    void operator()(evp_cipher_ctx_st* context) const;
  };
  std::unique_ptr<evp_cipher_ctx_st, Free> context_;
};

}  // namespace cairn::object
