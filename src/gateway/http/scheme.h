// How the client has sent a request, which may have passed a proxy that terminates TLS.
// X-Forwarded-Proto is believed from anyone, so these suit only decisions that protect the client itself.
#pragma once

#include <string>
#include <string_view>

#include "gateway/http/request.h"

namespace cairn::http {

inline bool client_uses_tls(const Request& request) {
  // Each proxy of a chain appends its own.
  const std::string_view schemes = request.headers().value("x-forwarded-proto");
  return request.is_tls() || equals_ignoring_case(trim(schemes.substr(0, schemes.find(','))), "https");
}

// "https://host", for links back to this server.
inline std::string origin_of(const Request& request) {
  return std::string(client_uses_tls(request) ? "https://" : "http://").append(request.host());
}

}  // namespace cairn::http
