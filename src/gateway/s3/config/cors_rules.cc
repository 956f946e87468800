#include <algorithm>

#include "base/decimal.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kCorsMethods[] = {"GET", "PUT", "POST", "DELETE", "HEAD"};

S3Result<object::CorsRule> read_cors_rule(const XmlElement& element) {
  TRY(element.allow({"ID", "MaxAgeSeconds"}, {"AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"}));
  object::CorsRule rule{element.word("ID").value_or(""), element.words("AllowedOrigin"), element.words("AllowedMethod"),
                        element.words("AllowedHeader"), element.words("ExposeHeader")};
  if (rule.origins.empty() || rule.methods.empty())
    return malformed_xml("each <CORSRule> needs <AllowedOrigin> and <AllowedMethod>");
  for (const std::string& method : rule.methods) {
    if (std::ranges::count(kCorsMethods, method) == 0)
      return S3Error(Code::InvalidRequest, "A CORS rule can't allow the method '" + method + "'.");
  }
  const auto two_wildcards = [](const std::string& text) { return std::ranges::count(text, '*') > 1; };
  if (std::ranges::any_of(rule.origins, two_wildcards) || std::ranges::any_of(rule.allowed_headers, two_wildcards)) {
    return S3Error(Code::InvalidRequest, "An allowed origin or header has at most one wildcard.");
  }
  if (const auto age = element.word("MaxAgeSeconds")) {
    rule.max_age_s = parse_decimal<uint32_t>(*age);
    if (!rule.max_age_s) return malformed_xml("<MaxAgeSeconds> is not a number");
  }
  return rule;
}

}  // namespace

S3Result<std::vector<object::CorsRule>> parse_cors(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "CORSConfiguration"));
  TRY(root.allow({}, {"CORSRule"}));
  if (root.children.empty() || root.children.size() > kMaxCorsRules)
    return malformed_xml("there must be 1 to 100 rules");
  std::vector<object::CorsRule> rules;
  for (const XmlElement& element : root.children) {
    TRY(rules.emplace_back(), read_cors_rule(element));
  }
  return rules;
}

std::string render_cors(const std::vector<object::CorsRule>& rules) {
  XmlWriter xml("CORSConfiguration");
  for (const object::CorsRule& rule : rules) {
    xml.open("CORSRule");
    if (!rule.id.empty()) xml.element("ID", rule.id);
    for (const std::string& origin : rule.origins) xml.element("AllowedOrigin", origin);
    for (const std::string& method : rule.methods) xml.element("AllowedMethod", method);
    for (const std::string& header : rule.allowed_headers) xml.element("AllowedHeader", header);
    for (const std::string& header : rule.exposed_headers) xml.element("ExposeHeader", header);
    if (rule.max_age_s) xml.element("MaxAgeSeconds", uint64_t{*rule.max_age_s});
    xml.close();
  }
  return std::move(xml).finish();
}

}  // namespace cairn::s3
