#include "remote/settings.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "base/units.h"
#include "remote/http/text.h"
#include "system/url.h"

namespace cairn::remote {
namespace {

constexpr size_t kMaxSettingBytes = 512;
constexpr size_t kMaxCertificateBytes = 32 * kKiB;
constexpr uint64_t kMinRateBytesPerS = 1000;

bool is_alphanumeric(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'); }

bool is_made_of(std::string_view text, std::string_view punctuation) {
  return !text.empty() &&
         std::ranges::all_of(text, [&](char c) { return is_alphanumeric(c) || punctuation.contains(c); });
}

bool is_one_word(std::string_view text) {
  return !text.empty() && text.size() <= kMaxSettingBytes &&
         std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

// It doesn't repeat the URL, in which a user may have put a secret.
Error bad_url(std::string_view problem) {
  return {Errc::invalid_argument,
          fmt::format("the remote's URL {}; write http[s]://HOST[:PORT]/BUCKET[/PREFIX]", problem)};
}

std::string_view take_segment(std::string_view& path) {
  const std::string_view segment = path.substr(0, path.find('/'));
  path.remove_prefix(std::min(path.size(), segment.size() + 1));
  return segment;
}

bool is_proxy_url(std::string_view url) {
  constexpr std::array<std::string_view, 4> kSchemes{"http://", "https://", "socks5://", "socks5h://"};
  return is_one_word(url) &&
         std::ranges::any_of(kSchemes, [&](auto scheme) { return url.starts_with(scheme) && url != scheme; });
}

Result<void> validate_certificate(std::string_view pem, const Location& location) {
  if (!location.tls) return Error(Errc::invalid_argument, "a CA certificate needs a URL that starts with https://");
  if (pem.size() > kMaxCertificateBytes || !pem.contains("-----BEGIN CERTIFICATE-----") ||
      pem.contains("PRIVATE KEY-----")) {
    return Error(Errc::invalid_argument, "the CA certificate must be at most 32 KiB of PEM, without a private key");
  }
  return {};
}

}  // namespace

bool is_valid_name(std::string_view name) {
  return name.size() <= 63 && is_made_of(name, ".-_") && is_alphanumeric(name.front());
}

Result<Location> parse_url(std::string_view url) {
  if (url.size() > kMaxSettingBytes) return bad_url("is longer than 512 bytes");
  // Also behind a slash, which a secret key may have.
  if (url.contains('@')) return bad_url("must not contain credentials");
  const Result<system::Url> parsed = system::Url::parse(url);
  if (!parsed) return bad_url(parsed.error().message());
  Location location{.tls = parsed->tls, .host = parsed->authority()};
  std::string_view path = parsed->rest;
  if (!take_segment(path).empty()) return bad_url("has an invalid host");
  location.bucket = take_segment(path);
  if (location.bucket.empty()) return bad_url("names no bucket");
  if (!is_valid_name(location.bucket)) return bad_url("has an invalid bucket name");
  while (!path.empty()) {
    const std::string_view segment = take_segment(path);
    if (!is_made_of(segment, ".-_") || segment == "." || segment == "..") {
      return bad_url("needs a prefix whose folders are names of letters, digits, '.', '-' and '_'");
    }
    location.prefix.append(segment).append("/");
  }
  return location;
}

Result<void> validate(const Settings& settings) {
  TRY(const Location location, parse_url(settings.url));
  const auto invalid = [](const char* message) { return Error(Errc::invalid_argument, message); };
  if (!settings.region.empty() && !is_valid_name(settings.region)) {
    return invalid("the region must be a name such as eu-central-1");
  }
  if (!is_one_word(settings.access_key) || settings.access_key.contains(',')) {
    return invalid("the access key must have 1 to 512 ASCII characters, without spaces or commas");
  }
  if (settings.secret_key.empty() || settings.secret_key.size() > kMaxSettingBytes ||
      !is_header_value(settings.secret_key)) {
    return invalid("the secret key must have 1 to 512 characters, without line breaks");
  }
  if (settings.secret_key.starts_with("\xEF\xBB\xBF")) {
    return invalid("the secret key starts with a byte order mark; save its file without one");
  }
  if (!settings.ca_certificate.empty()) TRY(validate_certificate(settings.ca_certificate, location));
  if (!settings.proxy.empty() && !is_proxy_url(settings.proxy)) {
    return invalid("the proxy must be a URL that starts with http://, https://, socks5:// or socks5h://");
  }
  if (settings.rate_limit_bytes_per_s != 0 && settings.rate_limit_bytes_per_s < kMinRateBytesPerS) {
    return invalid("the rate limit must be at least 1000 bytes per second, or 0 for none");
  }
  return {};
}

}  // namespace cairn::remote
