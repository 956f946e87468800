#include "gateway/swift/cors.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "gateway/swift/metadata.h"

namespace cairn::swift {
namespace {

std::string_view cors_setting(const Call& call, std::string_view name) {
  return call.bucket ? value_of(call.bucket->config.container_headers,
                                fmt::format("x-container-meta-access-control-{}", name).c_str())
                     : "";
}

// Sets the header if the request's origin is allowed.
bool allow_origin(Call& call) {
  const std::string_view origin = call.headers().value("origin");
  const std::string_view allowed = cors_setting(call, "allow-origin");
  const auto fits = [&](const auto& entry) {
    return std::string_view(entry) == origin || std::string_view(entry) == "*";
  };
  if (origin.empty() || std::ranges::none_of(std::views::split(allowed, ' '), fits)) return false;
  call.response.set_header("Access-Control-Allow-Origin", allowed == "*" ? allowed : origin);
  if (allowed != "*") call.response.set_header("Vary", "Origin");
  return true;
}

}  // namespace

std::string_view allowed_methods(const Call& call) {
  if (call.container.empty()) return "GET, HEAD, POST, OPTIONS";
  return call.object.empty() ? "GET, HEAD, PUT, POST, DELETE, OPTIONS" : "GET, HEAD, PUT, POST, DELETE, COPY, OPTIONS";
}

Answer options(Call& call) {
  call.response.set_header("Allow", allowed_methods(call));
  if (call.headers().has("origin") && !call.container.empty()) {
    if (!http::list_has_token(allowed_methods(call), call.headers().value("access-control-request-method")) ||
        !allow_origin(call))
      co_return Failure{401};
    call.response.set_header("Access-Control-Allow-Methods", allowed_methods(call));
    if (const std::string_view age = cors_setting(call, "max-age"); !age.empty())
      call.response.set_header("Access-Control-Max-Age", age);
    if (const auto asked = call.headers().get("access-control-request-headers")) {
      call.response.set_header("Access-Control-Allow-Headers", *asked);
      call.response.set_header("Vary", "Access-Control-Request-Headers");
    }
  }
  co_return co_await send(call, 200);
}

void add_cors_headers(Call& call) {
  if (!allow_origin(call)) return;
  std::string exposed =
      "cache-control, content-language, content-type, expires, last-modified, pragma, etag, x-timestamp, x-trans-id, "
      "x-openstack-request-id";
  for (const auto name : std::views::split(cors_setting(call, "expose-headers"), ' ')) {
    if (!name.empty()) exposed.append(", ").append(std::string_view(name));
  }
  call.response.set_header("Access-Control-Expose-Headers", exposed);
}

}  // namespace cairn::swift
