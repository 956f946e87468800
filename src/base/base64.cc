#include "base/base64.h"

#include <openssl/evp.h>

#include <climits>

#include "base/assert.h"

namespace cairn {

std::string to_base64(std::span<const std::byte> bytes) {
  ASSERT(bytes.size() <= INT_MAX / 4 * 3);
  // OpenSSL also writes a zero behind the text, where a string has one.
  std::string text((bytes.size() + 2) / 3 * 4, '\0');
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), reinterpret_cast<const unsigned char*>(bytes.data()),
                  static_cast<int>(bytes.size()));
  return text;
}

std::optional<std::string> from_base64(std::string_view text) {
  if (text.empty()) return std::string();
  if (text.size() % 4 != 0 || text.size() > INT_MAX) return std::nullopt;
  std::string bytes(text.size() / 4 * 3, '\0');
  EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()), reinterpret_cast<const unsigned char*>(text.data()),
                  static_cast<int>(text.size()));
  bytes.resize(bytes.size() - (text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0));
  // This finds every error, also those that OpenSSL accepts: blanks, inner padding, and bits behind the last byte.
  if (to_base64(bytes) != text) return std::nullopt;
  return bytes;
}

}  // namespace cairn
