// Secrets of hosts in the text that people pass on, "DHHC-1:01:BASE64:" or "NVMeTLSkey-1:01:BASE64:", whose bytes end
// with a CRC-32; and the hash functions as they are numbered there.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cairn::nvmf {

// none: the secret is used as it is.
enum class SecretHash : uint8_t { none = 0, sha256 = 1, sha384 = 2, sha512 = 3 };

struct Secret {
  using Bytes = std::vector<std::byte>;

  // `form`: "DHHC-1". Errors, for people: invalid_argument. Which hashes and sizes there are, the caller knows.
  static Result<Secret> parse(std::string_view text, std::string_view form);

  SecretHash hash = SecretHash::none;
  Bytes bytes{};
};

// Not of `none`.
size_t digest_bytes(SecretHash hash);
Secret::Bytes digest(SecretHash hash, std::span<const std::byte> text);
Secret::Bytes hmac(SecretHash hash, std::span<const std::byte> key, std::span<const std::byte> text);

void append_text(Secret::Bytes& out, std::string_view text);
void append_bytes(Secret::Bytes& out, std::span<const std::byte> bytes);

}  // namespace cairn::nvmf
