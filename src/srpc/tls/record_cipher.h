// RecordCipher: encrypts or decrypts the records of one direction, with OpenSSL's AES-GCM or ChaCha20-Poly1305.
//
//   TLS 1.3 (RFC 8446, 5.2):            23, 3, 3, length | content, type, zeroes | tag
//   TLS 1.2 (RFC 5288, RFC 7905):     type, 3, 3, length | nonce, only with AES | content | tag
//
// Invariant: no nonce is used twice under one key. Each is made from the sequence number, which only a new key resets,
// and a cipher can't be copied.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "srpc/tls/byte_queue.h"

struct evp_cipher_ctx_st;
struct evp_cipher_st;
struct evp_md_st;

namespace cairn::srpc::tls {

enum class ContentType : uint8_t { invalid = 0, alert = 21, handshake = 22, data = 23 };

inline constexpr size_t kRecordHeaderBytes = 5;
inline constexpr size_t kMaxContentBytes = 16 * 1024;

struct CipherSuite {
  const evp_cipher_st* cipher;
  const evp_md_st* digest;
  bool tls13;

  size_t key_bytes() const;
  // The part of the nonce that is derived in the handshake.
  size_t iv_bytes() const;
};

class RecordCipher {
 public:
  enum class Use : uint8_t { open, seal };

  // `secret` is a traffic secret of TLS 1.3, or the key and then the IV of TLS 1.2. OpenSSL has already used `sequence`
  // records of it.
  RecordCipher(CipherSuite suite, Use use, std::span<const std::byte> secret, uint64_t sequence);
  RecordCipher(RecordCipher&&) noexcept = default;
  ~RecordCipher();

  bool tls13() const { return suite_.tls13; }
  // The records so far under the current key.
  uint64_t sequence() const { return sequence_; }
  // What a record has besides its content and padding.
  size_t overhead_bytes() const { return kRecordHeaderBytes + nonce_bytes_ + (tls13() ? 1 : 0) + kTagBytes; }
  // TLS 1.3 only (RFC 8446, 7.2).
  void update_key();

  // Fills all of `record`, with content from `from`.
  void seal(ContentType type, VectorCursor& from, std::span<std::byte> record);

  struct Opened {
    ContentType type;
    std::span<std::byte> rest;  // the content that did not go into the cursor, within the record
  };
  // Decrypts data straight into `into` as far as it fits, and the rest in place. The cursor advances only over data
  // with a valid tag; the memory behind it may be overwritten. Returns nullopt if the tag is wrong.
  std::optional<Opened> open(std::span<std::byte> record, VectorCursor& into);

 private:
  static constexpr size_t kTagBytes = 16;
  struct Free {
    void operator()(evp_cipher_ctx_st* context) const;
  };

  void set_key(std::span<const std::byte> secret);
  void begin(std::span<std::byte> record);
  void process(std::span<const std::byte> from, std::byte* into);
  bool finish(std::span<std::byte> tag);

  CipherSuite suite_;
  Use use_;
  size_t nonce_bytes_;  // in each record
  uint64_t sequence_;
  std::unique_ptr<evp_cipher_ctx_st, Free> context_;
  std::array<std::byte, 12> iv_{};
  std::array<std::byte, 48> next_secret_{};
};

}  // namespace cairn::srpc::tls
