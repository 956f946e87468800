// What a browser's request says about where it comes from, and its cookies.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "gateway/http/request.h"

namespace cairn::admin {

// A page of another origin has caused it. SameSite doesn't cover that: the S3 port, which serves pages that users have
// stored, is the same site as the admin port.
bool is_cross_origin(const http::Headers& headers, std::string_view host);

// Cookies ignore ports, so the name has the port: the nodes of one machine would replace each other's sessions.
std::string session_cookie_name(std::string_view host);
// There may be several, since a page on another port can set one, too.
std::vector<std::string_view> cookie_values(const http::Headers& headers, std::string_view name);
// The value of Set-Cookie. An empty `value` removes the cookie.
std::string session_cookie(const http::Request& request, std::string_view value);

}  // namespace cairn::admin
