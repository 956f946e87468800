#include "admin/console/browser_request.h"

#include <fmt/format.h>

#include <ranges>

#include "base/decimal.h"

namespace cairn::admin {

bool is_cross_origin(const http::Headers& headers, std::string_view host) {
  // Browsers send it to HTTPS and to localhost. It stays right behind a proxy that rewrites Host.
  if (const auto site = headers.get("sec-fetch-site")) return *site != "same-origin" && *site != "none";
  const auto origin = headers.get("origin");
  if (!origin) return false;
  const size_t scheme_end = origin->find("://");
  return scheme_end == std::string_view::npos || !http::equals_ignoring_case(origin->substr(scheme_end + 3), host);
}

std::string session_cookie_name(std::string_view host) {
  const size_t colon = host.rfind(':');
  const auto port = colon == std::string_view::npos ? std::nullopt : parse_decimal<uint16_t>(host.substr(colon + 1));
  return port ? fmt::format("cairn_session_{}", *port) : "cairn_session";
}

std::vector<std::string_view> cookie_values(const http::Headers& headers, std::string_view name) {
  std::vector<std::string_view> values;
  for (const http::Headers::Field& field : headers) {
    if (field.name != "cookie") continue;
    for (const auto range : std::views::split(field.value, ';')) {
      const std::string_view cookie = http::trim(std::string_view(range));
      if (cookie.starts_with(name) && cookie.substr(name.size()).starts_with('='))
        values.push_back(cookie.substr(name.size() + 1));
    }
  }
  return values;
}

std::string session_cookie(const http::Request& request, std::string_view value) {
  const bool is_secure = request.is_tls() || request.headers().value("origin").starts_with("https://");
  return fmt::format("{}={}; Path=/; HttpOnly; SameSite=Strict{}{}", session_cookie_name(request.host()), value,
                     is_secure ? "; Secure" : "", value.empty() ? "; Max-Age=0" : "");
}

}  // namespace cairn::admin
