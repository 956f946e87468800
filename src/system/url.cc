#include "system/url.h"

#include <curl/curl.h>
#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <memory>

#include "base/decimal.h"

namespace cairn::system {
namespace {

std::string url_part(CURLU* url, CURLUPart which) {
  char* part = nullptr;
  if (::curl_url_get(url, which, &part, CURLU_DEFAULT_PORT) != CURLUE_OK) return "";
  const std::unique_ptr<char, decltype(&::curl_free)> owner(part, &::curl_free);
  return part;
}

}  // namespace

Result<Url> Url::parse(std::string_view text) {
  const auto refusal = [](const char* problem) { return Error(Errc::invalid_argument, problem); };
  Url url{.tls = text.starts_with("https://")};
  if (!url.tls && !text.starts_with("http://")) return refusal("must start with http:// or https://");
  // libcurl gets only the origin: it would rewrite the path, and find a host in that of "http:///bucket".
  const std::string origin(text.substr(0, text.find_first_of("/?#", text.find(':') + 3)));
  if (origin.contains('@')) return refusal("must not contain credentials");
  const std::unique_ptr<CURLU, decltype(&::curl_url_cleanup)> parsed(::curl_url(), &::curl_url_cleanup);
  const CURLUcode code = ::curl_url_set(parsed.get(), CURLUPART_URL, origin.c_str(), 0);
  if (code == CURLUE_BAD_PORT_NUMBER) return refusal("has an invalid port");
  if (code != CURLUE_OK || origin.contains('\0')) return refusal("has an invalid host");
  url.port = parse_decimal<uint16_t>(url_part(parsed.get(), CURLUPART_PORT)).value_or(0);
  if (url.port == 0 || origin.ends_with(':')) return refusal("has an invalid port");

  url.host = url_part(parsed.get(), CURLUPART_HOST);
  // Versions of libcurl differ in which others they accept.
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || std::string_view(".-_:[]").contains(static_cast<char>(c));
  };
  if (origin.contains('%') || !std::ranges::all_of(url.host, is_plain)) return refusal("has an invalid host");
  for (char& c : url.host) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  url.rest = text.substr(origin.size());
  return url;
}

std::string Url::authority() const { return port == (tls ? 443 : 80) ? host : fmt::format("{}:{}", host, port); }

}  // namespace cairn::system
