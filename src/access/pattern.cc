#include "access/pattern.h"

#include <fmt/format.h>

namespace cairn::access {
namespace {

constexpr char16_t kAnyRun = 256;
constexpr char16_t kAnyCharacter = 257;
constexpr char16_t kUserName = 258;

char lower(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c; }
char16_t symbol_of(char c, bool ignore_case) { return static_cast<unsigned char>(ignore_case ? lower(c) : c); }

// After a mismatch only the last "*" takes one more byte, so the cost is at most the product of the two lengths.
bool match_symbols(std::u16string_view pattern, std::string_view text, bool ignore_case) {
  size_t p = 0;
  size_t t = 0;
  size_t after_star = 0;
  size_t resume = 0;
  while (t < text.size()) {
    if (p < pattern.size() && pattern[p] == kAnyRun) {
      after_star = ++p;
      if (p == pattern.size()) return true;
      resume = t;
    } else if (p < pattern.size() && pattern[p] == kAnyCharacter) {
      ++p;
      for (++t; t < text.size() && (static_cast<unsigned char>(text[t]) & 0xc0) == 0x80;) ++t;
    } else if (p < pattern.size() && pattern[p] == symbol_of(text[t], ignore_case)) {
      ++p;
      ++t;
    } else if (after_star > 0) {
      p = after_star;
      t = ++resume;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of(kAnyRun, p) == std::u16string_view::npos;
}

}  // namespace

std::string ascii_lower(std::string_view text) {
  std::string out(text);
  for (char& c : out) c = lower(c);
  return out;
}

Result<Pattern> Pattern::parse(std::string_view text, Options options) {
  Pattern out;
  out.ignore_case_ = options.ignore_case;
  while (!text.empty()) {
    const size_t end = text.starts_with("${") ? text.find('}') : std::string_view::npos;
    if (end == std::string_view::npos) {
      const char c = text.front();
      const bool wildcard = options.wildcards && (c == '*' || c == '?');
      out.symbols_ += !wildcard ? symbol_of(c, options.ignore_case) : c == '*' ? kAnyRun : kAnyCharacter;
      text.remove_prefix(1);
      continue;
    }
    const std::string name = ascii_lower(text.substr(2, end - 2));
    if (name == "aws:username" || name == "aws:userid") {
      out.symbols_ += kUserName;
      out.has_user_ = true;
    } else if (name == "*" || name == "?" || name == "$") {
      out.symbols_ += symbol_of(name.front(), false);
    } else {
      return Error(Errc::invalid_argument,
                   fmt::format("the variable {} is not supported; use ${{aws:username}}", text.substr(0, end + 1)));
    }
    text.remove_prefix(end + 1);
  }
  return out;
}

std::string Pattern::literal_prefix() const {
  std::string prefix;
  for (const char16_t symbol : symbols_) {
    if (symbol >= kAnyRun) break;
    prefix += static_cast<char>(symbol);
  }
  return prefix;
}

bool Pattern::matches(std::string_view text, std::string_view user) const {
  if (!has_user_) return match_symbols(symbols_, text, ignore_case_);
  if (user.empty()) return false;
  std::u16string expanded;
  for (const char16_t symbol : symbols_) {
    if (symbol != kUserName) {
      expanded += symbol;
      continue;
    }
    for (const char c : user) expanded += symbol_of(c, ignore_case_);
  }
  return match_symbols(expanded, text, ignore_case_);
}

}  // namespace cairn::access
