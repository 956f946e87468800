#include "system/uri.h"

#include <algorithm>

#include "base/hex.h"

namespace cairn::system {
namespace {

bool unreserved(unsigned char c) {
  return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_' ||
         c == '.' || c == '~';
}

}  // namespace

std::string uri_encode(std::string_view text, bool keep_slash) {
  static constexpr char kDigits[] = "0123456789ABCDEF";
  const auto is_kept = [keep_slash](unsigned char c) { return unreserved(c) || (c == '/' && keep_slash); };
  std::string out(3 * text.size() - 2 * static_cast<size_t>(std::ranges::count_if(text, is_kept)), '%');
  char* at = out.data();
  for (const char ch : text) {
    const auto c = static_cast<unsigned char>(ch);
    if (is_kept(c)) {
      *at++ = ch;
    } else {
      at[1] = kDigits[c >> 4];
      at[2] = kDigits[c & 15];
      at += 3;
    }
  }
  return out;
}

std::optional<std::string> uri_decode(std::string_view text, bool plus_is_space) {
  std::string out(text);
  if (!text.contains('%') && !text.contains('+')) return out;
  char* at = out.data();
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%') {
      std::byte byte{};
      if (text.size() - i < 3 || !from_hex(text.substr(i + 1, 2), {&byte, 1})) return std::nullopt;
      *at++ = static_cast<char>(byte);
      i += 2;
    } else {
      *at++ = text[i] == '+' && plus_is_space ? ' ' : text[i];
    }
  }
  out.resize(static_cast<size_t>(at - out.data()));
  return out;
}

}  // namespace cairn::system
