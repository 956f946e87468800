#include "gateway/s3/checksum.h"

#include <isa-l/crc.h>

#include <array>

#include "base/assert.h"
#include "base/base64.h"
#include "base/crc32c.h"
#include "base/digest.h"
#include "gateway/http/headers.h"
#include "gateway/s3/crc64nvme.h"

namespace cairn::s3 {
namespace {

constexpr std::array kChecksums = {
    ChecksumInfo{ChecksumKind::crc32, "CRC32", "x-amz-checksum-crc32", 4, true, true},
    ChecksumInfo{ChecksumKind::crc32c, "CRC32C", "x-amz-checksum-crc32c", 4, true, true},
    ChecksumInfo{ChecksumKind::crc64nvme, "CRC64NVME", "x-amz-checksum-crc64nvme", 8, true, false},
    ChecksumInfo{ChecksumKind::sha1, "SHA1", "x-amz-checksum-sha1", 20, false, true},
    ChecksumInfo{ChecksumKind::sha256, "SHA256", "x-amz-checksum-sha256", 32, false, true},
};

std::string crc_text(ChecksumKind kind, uint64_t crc) {
  std::string raw(checksum_info(kind).bytes, '\0');
  for (size_t i = raw.size(); i > 0; --i, crc >>= 8) raw[i - 1] = static_cast<char>(crc);
  return to_base64(raw);
}

uint64_t from_big_endian(std::string_view raw) {
  uint64_t value = 0;
  for (const char c : raw) value = value << 8 | static_cast<unsigned char>(c);
  return value;
}

// Polynomials modulo a CRC's generator, reflected: the highest bit of the width is x^0.
class Field {
 public:
  Field(unsigned width, uint64_t reflected_polynomial)
      : one_(uint64_t{1} << (width - 1)), polynomial_(reflected_polynomial) {}

  uint64_t times_x(uint64_t a) const { return (a >> 1) ^ ((a & 1) != 0 ? polynomial_ : 0); }
  uint64_t multiply(uint64_t a, uint64_t b) const {
    uint64_t product = 0;
    for (uint64_t bit = one_; bit != 0; bit >>= 1, b = times_x(b)) {
      if ((a & bit) != 0) product ^= b;
    }
    return product;
  }
  // x^(8 * bytes)
  uint64_t shift_by(uint64_t bytes) const {
    uint64_t base = one_;
    for (int i = 0; i < 8; ++i) base = times_x(base);
    uint64_t result = one_;
    for (; bytes != 0; bytes >>= 1, base = multiply(base, base)) {
      if ((bytes & 1) != 0) result = multiply(result, base);
    }
    return result;
  }

 private:
  uint64_t one_;
  uint64_t polynomial_;
};

Field field_of(ChecksumKind kind) {
  switch (kind) {
    case ChecksumKind::crc32:
      return {32, 0xedb88320};
    case ChecksumKind::crc32c:
      return {32, 0x82f63b78};
    default:
      return {64, 0x9a6c9329ac4bc9b5};
  }
}

}  // namespace

std::span<const ChecksumInfo> all_checksums() { return kChecksums; }

const ChecksumInfo& checksum_info(ChecksumKind kind) { return kChecksums[static_cast<size_t>(kind)]; }

std::optional<ChecksumKind> checksum_by_name(std::string_view name) {
  for (const auto& info : kChecksums) {
    if (http::equals_ignoring_case(info.name, name)) return info.kind;
  }
  return std::nullopt;
}

std::optional<ChecksumKind> checksum_by_header(std::string_view lower_case_header) {
  for (const auto& info : kChecksums) {
    if (info.header == lower_case_header) return info.kind;
  }
  return std::nullopt;
}

bool is_checksum_value(ChecksumKind kind, std::string_view base64) {
  const auto raw = from_base64(base64);
  return raw && raw->size() == checksum_info(kind).bytes;
}

ChecksumStream::ChecksumStream(ChecksumKind kind) : kind_(kind) {
  if (!checksum_info(kind).combines)
    digest_.emplace(kind == ChecksumKind::sha1 ? DigestKind::sha1 : DigestKind::sha256);
}

void ChecksumStream::update(std::span<const std::byte> bytes) {
  if (digest_) return digest_->update(bytes);
  const auto narrow = static_cast<uint32_t>(crc_);
  if (kind_ == ChecksumKind::crc64nvme) crc_ = crc64nvme(bytes, crc_);
  if (kind_ == ChecksumKind::crc32c) crc_ = crc32c(bytes, narrow);
  // isa-l takes the length as 64 bits here and does the inversion at both ends itself.
  if (kind_ == ChecksumKind::crc32)
    crc_ = crc32_gzip_refl(narrow, reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size());
}

std::string ChecksumStream::finish() { return digest_ ? to_base64(digest_->finish()) : crc_text(kind_, crc_); }

std::optional<std::string> combine_full_object(ChecksumKind kind, std::span<const PartChecksum> parts) {
  ASSERT(checksum_info(kind).combines);
  const Field field = field_of(kind);
  uint64_t whole = 0;
  for (const auto& part : parts) {
    if (!is_checksum_value(kind, part.base64)) return std::nullopt;
    whole = field.multiply(whole, field.shift_by(part.size)) ^ from_big_endian(*from_base64(part.base64));
  }
  return crc_text(kind, whole);
}

std::optional<std::string> combine_composite(ChecksumKind kind, std::span<const PartChecksum> parts) {
  ChecksumStream stream(kind);
  for (const auto& part : parts) {
    if (!is_checksum_value(kind, part.base64)) return std::nullopt;
    const std::string raw = *from_base64(part.base64);
    stream.update(std::as_bytes(std::span(raw)));
  }
  return stream.finish() + "-" + std::to_string(parts.size());
}

}  // namespace cairn::s3
