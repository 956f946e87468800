// Fingerprints tell a page from the one that it replaced, where both have the same checksum. All pages that end in
// their own CRC32C have, so a device that drops such a write would otherwise serve the old page unnoticed.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "engine/geometry.h"
#include "engine/journal/payload_digest.h"

namespace cairn::engine {

// Never zero. It is part of the on-disk format.
inline uint32_t fingerprint_of(std::span<const std::byte> page) {
  PayloadDigest digest = PayloadDigest::for_inline_pages();
  digest.add(page);
  return digest.value();
}

inline bool matches_fingerprint(std::span<const std::byte> page, uint32_t fingerprint) {
  return fingerprint == 0 || fingerprint == fingerprint_of(page);
}

// Those of a unit's pages, zero for a page without one. Few units have any, so they are kept out of line.
class Fingerprints {
 public:
  using Values = std::array<uint32_t, kPagesPerUnit>;

  Fingerprints() = default;
  Fingerprints(const Fingerprints& other)
      : values_(other.values_ ? std::make_unique<Values>(*other.values_) : nullptr) {}
  Fingerprints(Fingerprints&&) noexcept = default;
  Fingerprints& operator=(const Fingerprints& other) { return *this = Fingerprints(other); }
  Fingerprints& operator=(Fingerprints&&) noexcept = default;
  ~Fingerprints() = default;

  bool empty() const { return !values_; }
  uint32_t operator[](uint32_t page) const { return values_ ? (*values_)[page] : 0; }

  // A bit for each page that has one.
  uint16_t pages() const {
    uint16_t pages = 0;
    for (uint32_t page = 0; values_ && page < kPagesPerUnit; ++page) {
      if ((*values_)[page] != 0) pages |= 1U << page;
    }
    return pages;
  }

  void set(uint32_t page, uint32_t fingerprint) {
    if (!values_ && fingerprint != 0) values_ = std::make_unique<Values>();
    if (values_) (*values_)[page] = fingerprint;
  }

 private:
  std::unique_ptr<Values> values_;
};

}  // namespace cairn::engine
