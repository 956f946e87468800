// Message digests by OpenSSL, fed in pieces.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/hex.h"

struct evp_md_ctx_st;

namespace cairn {

enum class DigestKind : uint8_t { md5, sha1, sha256 };

class Digest {
 public:
  explicit Digest(DigestKind kind);

  void update(std::span<const std::byte> bytes);
  void update(std::string_view text) { update(std::as_bytes(std::span(text))); }
  // The raw digest of everything so far. The object starts anew.
  std::string finish();

 private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

// A raw digest as it appears in an ETag or a signature.
inline std::string hex_of(std::string_view raw) { return to_hex(std::as_bytes(std::span(raw))); }

}  // namespace cairn
