#include "gateway/s3/cors.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

namespace cairn::s3 {
namespace {

// A pattern has at most one "*".
bool fits_any(const std::vector<std::string>& patterns, std::string_view text) {
  const std::string lower = http::to_lower(text);
  return std::ranges::any_of(patterns, [&](const std::string& written) {
    const std::string pattern = http::to_lower(written);
    const size_t star = pattern.find('*');
    if (star == std::string::npos) return pattern == lower;
    return lower.size() + 1 >= pattern.size() && lower.starts_with(pattern.substr(0, star)) &&
           lower.ends_with(pattern.substr(star + 1));
  });
}

const object::CorsRule* find_cors_rule(const Call& call, std::string_view method, std::string_view header_list) {
  const std::string_view origin = call.request.headers().value("origin");
  for (const object::CorsRule& rule : call.config().cors) {
    const auto allowed = [&](const auto& item) {
      const std::string_view name = http::trim(std::string_view(item));
      return name.empty() || fits_any(rule.allowed_headers, name);
    };
    if (std::ranges::count(rule.methods, method) > 0 && fits_any(rule.origins, origin) &&
        std::ranges::all_of(std::views::split(header_list, ','), allowed)) {
      return &rule;
    }
  }
  return nullptr;
}

void describe_cors_rule(Call& call, const object::CorsRule& rule) {
  const bool any_origin = std::ranges::count(rule.origins, "*") > 0;
  call.response.set_header("Access-Control-Allow-Origin", any_origin ? "*" : call.request.headers().value("origin"));
  if (!any_origin) call.response.set_header("Access-Control-Allow-Credentials", "true");
  call.response.set_header("Access-Control-Allow-Methods", fmt::format("{}", fmt::join(rule.methods, ", ")));
  if (!rule.exposed_headers.empty())
    call.response.set_header("Access-Control-Expose-Headers", fmt::format("{}", fmt::join(rule.exposed_headers, ", ")));
  if (rule.max_age_s) call.response.set_header("Access-Control-Max-Age", std::to_string(*rule.max_age_s));
}

constexpr std::string_view kCorsVary = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method";

}  // namespace

Answer preflight(Call& call) {
  const http::Headers& headers = call.request.headers();
  const std::string_view method = headers.value("access-control-request-method");
  if (headers.value("origin").empty() || method.empty()) {
    co_return S3Error(Code::InvalidRequest, "OPTIONS needs the headers Origin and Access-Control-Request-Method.");
  }
  call.response.set_header("Vary", kCorsVary);
  const std::string_view asked = headers.value("access-control-request-headers");
  const object::CorsRule* const rule = find_cors_rule(call, method, asked);
  if (rule == nullptr) co_return Code::AccessForbidden;
  describe_cors_rule(call, *rule);
  if (!asked.empty()) call.response.set_header("Access-Control-Allow-Headers", asked);
  co_return co_await send_nothing(call, 200);
}

void add_cors_headers(Call& call) {
  if (call.config().cors.empty()) return;
  call.response.set_header("Vary", kCorsVary);
  const std::string_view method =
      call.request.headers().get("access-control-request-method").value_or(call.request.head().method_text);
  if (const object::CorsRule* const rule = find_cors_rule(call, method, "")) describe_cors_rule(call, *rule);
}

}  // namespace cairn::s3
