// OPTIONS, and cross-origin requests of browsers, by the container's X-Container-Meta-Access-Control-* headers.
#pragma once

#include <string_view>

#include "gateway/swift/call.h"

namespace cairn::swift {

// For Allow.
std::string_view allowed_methods(const Call& call);
Answer options(Call& call);
// To the response of any other request.
void add_cors_headers(Call& call);

}  // namespace cairn::swift
