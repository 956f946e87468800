#include "srpc/tls/record_cipher.h"

#include <fmt/format.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "base/big_endian.h"
#include "base/sha256.h"

namespace cairn::srpc::tls {
namespace {

// A smaller record is decrypted in place, where one call and a copy cost less than several calls. That keeps alerts
// and key updates out of memory that the reader may share with a guest: the peers of such a reader never pad them.
constexpr size_t kLeastDirectBytes = 512;

struct RecordHeader {
  ContentType type;
  Be16 version = 0x0303;
  Be16 length;
};
static_assert(sizeof(RecordHeader) == kRecordHeaderBytes);

unsigned char* raw(std::byte* bytes) { return reinterpret_cast<unsigned char*>(bytes); }
const unsigned char* raw(const std::byte* bytes) { return reinterpret_cast<const unsigned char*>(bytes); }

void copy_bytes(std::span<const std::byte> from, std::byte* into) {
  std::ranges::copy(from, into);  // cairn-allow(memcpy): keys, headers, and records with padding
}

// HKDF-Expand-Label without a context (RFC 8446, 7.1), for at most one block.
void expand_label(const EVP_MD* digest, std::span<const std::byte> secret, std::string_view label,
                  std::span<std::byte> into) {
  const std::string info = fmt::format("{:c}{:c}{:c}tls13 {}{:c}{:c}", 0, into.size(), 6 + label.size(), label, 0, 1);
  std::array<std::byte, EVP_MAX_MD_SIZE> block{};
  unsigned size = 0;
  ASSERT(HMAC(digest, secret.data(), static_cast<int>(secret.size()),
              reinterpret_cast<const unsigned char*>(info.data()), info.size(), raw(block.data()), &size) != nullptr);
  ASSERT(into.size() <= size);
  copy_bytes(std::span(block).first(into.size()), into.data());
  wipe(block);
}

}  // namespace

size_t CipherSuite::key_bytes() const { return static_cast<size_t>(EVP_CIPHER_get_key_length(cipher)); }
size_t CipherSuite::iv_bytes() const { return !tls13 && EVP_CIPHER_get_mode(cipher) == EVP_CIPH_GCM_MODE ? 4 : 12; }

void RecordCipher::Free::operator()(EVP_CIPHER_CTX* context) const { EVP_CIPHER_CTX_free(context); }

RecordCipher::RecordCipher(CipherSuite suite, Use use, std::span<const std::byte> secret, uint64_t sequence)
    : suite_(suite),
      use_(use),
      nonce_bytes_(sizeof iv_ - suite.iv_bytes()),
      sequence_(sequence),
      context_(EVP_CIPHER_CTX_new()) {
  ASSERT(EVP_CIPHER_get_mode(suite.cipher) == EVP_CIPH_GCM_MODE ||
         EVP_CIPHER_get_nid(suite.cipher) == NID_chacha20_poly1305);
  ASSERT(EVP_CipherInit_ex(context_.get(), suite.cipher, nullptr, nullptr, nullptr, use == Use::seal ? 1 : 0) == 1);
  set_key(secret);
}

RecordCipher::~RecordCipher() { wipe(next_secret_); }

void RecordCipher::set_key(std::span<const std::byte> secret) {
  std::array<std::byte, EVP_MAX_KEY_LENGTH> memory{};
  const std::span key = std::span(memory).first(suite_.key_bytes());
  if (tls13()) {
    ASSERT(secret.size() == static_cast<size_t>(EVP_MD_get_size(suite_.digest)));
    expand_label(suite_.digest, secret, "key", key);
    expand_label(suite_.digest, secret, "iv", iv_);
    // Last, since the current secret may be stored there.
    expand_label(suite_.digest, secret, "traffic upd", std::span(next_secret_).first(secret.size()));
  } else {
    ASSERT(secret.size() == key.size() + suite_.iv_bytes());
    copy_bytes(secret.first(key.size()), key.data());
    copy_bytes(secret.subspan(key.size()), iv_.data());
  }
  ASSERT(EVP_CipherInit_ex(context_.get(), nullptr, nullptr, raw(key.data()), nullptr, -1) == 1);
  wipe(key);
}

void RecordCipher::update_key() {
  ASSERT(tls13());
  set_key(std::span(next_secret_).first(static_cast<size_t>(EVP_MD_get_size(suite_.digest))));
  sequence_ = 0;
}

// Sets the nonce and the additional data of a record whose header is complete.
void RecordCipher::begin(std::span<std::byte> record) {
  const Be64 number = sequence_++;
  const auto number_bytes = std::as_bytes(std::span(&number, 1));
  std::byte* const own_nonce = record.data() + kRecordHeaderBytes;
  if (nonce_bytes_ > 0 && use_ == Use::seal) copy_bytes(number_bytes, own_nonce);
  const std::byte* const counter = nonce_bytes_ > 0 ? own_nonce : number_bytes.data();
  std::array nonce = iv_;
  for (size_t i = 0; i < sizeof number; ++i) nonce[sizeof nonce - sizeof number + i] ^= counter[i];
  ASSERT(EVP_CipherInit_ex(context_.get(), nullptr, nullptr, nullptr, raw(nonce.data()), -1) == 1);
  if (tls13()) return process(record.first(kRecordHeaderBytes), nullptr);
  const struct {
    Be64 number;
    std::array<std::byte, 3> type_and_version;
    Be16 content_bytes;
  } additional{number, {record[0], record[1], record[2]}, static_cast<uint16_t>(record.size() - overhead_bytes())};
  static_assert(sizeof additional == 13);
  process(std::as_bytes(std::span(&additional, 1)), nullptr);
}

// Without `into`, the bytes are additional data.
void RecordCipher::process(std::span<const std::byte> from, std::byte* into) {
  if (from.empty()) return;
  int done = 0;
  ASSERT(EVP_CipherUpdate(context_.get(), raw(into), &done, raw(from.data()), static_cast<int>(from.size())) == 1);
}

// Writes the tag, or checks it.
bool RecordCipher::finish(std::span<std::byte> tag) {
  std::array parameters{OSSL_PARAM_construct_octet_string(OSSL_CIPHER_PARAM_AEAD_TAG, tag.data(), tag.size()),
                        OSSL_PARAM_construct_end()};
  if (use_ == Use::open) ASSERT(EVP_CIPHER_CTX_set_params(context_.get(), parameters.data()) == 1);
  std::byte nothing{};
  int done = 0;
  if (EVP_CipherFinal_ex(context_.get(), raw(&nothing), &done) != 1) return false;
  return use_ == Use::open || EVP_CIPHER_CTX_get_params(context_.get(), parameters.data()) == 1;
}

void RecordCipher::seal(ContentType type, VectorCursor& from, std::span<std::byte> record) {
  ASSERT(use_ == Use::seal);
  ASSERT(record.size() >= overhead_bytes() && record.size() - overhead_bytes() <= kMaxContentBytes);
  const RecordHeader header{.type = tls13() ? ContentType::data : type,
                            .length = static_cast<uint16_t>(record.size() - kRecordHeaderBytes)};
  copy_bytes(std::as_bytes(std::span(&header, 1)), record.data());
  begin(record);
  std::byte* into = record.data() + kRecordHeaderBytes + nonce_bytes_;
  for (size_t left = record.size() - overhead_bytes(); left > 0;) {
    const std::span piece = from.take(left);
    process(piece, into);
    into += piece.size();
    left -= piece.size();
  }
  if (tls13()) process(std::as_bytes(std::span(&type, 1)), into);
  ASSERT(finish(record.last(kTagBytes)));
}

std::optional<RecordCipher::Opened> RecordCipher::open(std::span<std::byte> record, VectorCursor& into) {
  ASSERT(use_ == Use::open);
  ASSERT(record.size() >= overhead_bytes());
  const auto outer_type = static_cast<ContentType>(record[0]);
  const size_t content_bytes = record.size() - overhead_bytes();
  const std::span body = record.first(record.size() - kTagBytes).subspan(kRecordHeaderBytes + nonce_bytes_);
  const bool is_direct = outer_type == ContentType::data && content_bytes >= kLeastDirectBytes;
  const size_t direct_bytes = is_direct ? std::min(content_bytes, into.left()) : 0;

  begin(record);
  VectorCursor after = into;
  for (size_t done = 0; done < direct_bytes;) {
    const std::span piece = after.take(direct_bytes - done);
    process(body.subspan(done, piece.size()), piece.data());
    done += piece.size();
  }
  process(body.subspan(direct_bytes), body.data() + direct_bytes);
  if (!finish(record.last(kTagBytes))) return std::nullopt;

  if (!tls13() || static_cast<ContentType>(body.back()) == ContentType::data) {
    into = after;
    return Opened{tls13() ? ContentType::data : outer_type, body.first(content_bytes).subspan(direct_bytes)};
  }
  // The record is padded or is not data, which only its last byte could tell.
  after = into;
  for (size_t done = 0; done < direct_bytes;) {
    const std::span piece = after.take(direct_bytes - done);
    copy_bytes(piece, body.data() + done);
    done += piece.size();
  }
  size_t type_at = content_bytes;
  while (type_at > 0 && body[type_at] == std::byte{0}) --type_at;
  return Opened{static_cast<ContentType>(body[type_at]), body.first(type_at)};
}

}  // namespace cairn::srpc::tls
