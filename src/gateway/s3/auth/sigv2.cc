#include "gateway/s3/auth/sigv2.h"

#include <fmt/format.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>
#include <map>

#include "base/base64.h"
#include "base/decimal.h"
#include "gateway/http/date.h"
#include "gateway/http/headers.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/operation.h"

namespace cairn::s3 {
namespace {

// Clients write UTC as "GMT", "+0000" or "-0000".
std::optional<int64_t> parse_signed_date(std::string_view text) {
  if (text.ends_with("+0000") || text.ends_with("-0000"))
    return http::parse_http_date(std::string(text.substr(0, text.size() - 5)) + "GMT");
  return http::parse_http_date(text);
}

bool stands_for_header(std::string_view lower) {
  return lower.starts_with("x-amz-") || lower == "content-md5" || lower == "content-type";
}

// Everything up to the resource. A link has its headers in the query, where the gateway takes them for headers too.
std::string signed_head(const Authorization& authorization, const AuthRequest& request, const QueryParameters& query) {
  std::map<std::string, std::string> fields;
  for (const auto& [name, value] : request.headers) {
    const auto [field, is_first] = fields.emplace(name, value);
    if (!is_first) field->second.append(",").append(value);
  }
  for (const auto& [name, value] : query) {
    const std::string lower = http::to_lower(name);
    if (!stands_for_header(lower)) continue;
    const auto [field, is_first] = fields.emplace(lower, http::trim(value));
    if (!is_first && field->second != http::trim(value)) field->second.append(",").append(http::trim(value));
  }
  const std::string date = authorization.presigned         ? authorization.timestamp
                           : fields.contains("x-amz-date") ? ""
                                                           : fields["date"];
  std::string text =
      fmt::format("{}\n{}\n{}\n{}\n", request.method, fields["content-md5"], fields["content-type"], date);
  for (const auto& [name, value] : fields) {
    if (name.starts_with("x-amz-")) text += fmt::format("{}:{}\n", name, value);
  }
  return text;
}

// Every parameter that changes what a request does, so that a link can't be turned to another operation.
std::string signed_query(QueryParameters query) {
  std::erase_if(query, [](const auto& parameter) {
    const std::string& name = parameter.first;
    return !is_subresource(name) && name != "partNumber" && name != "versionId" && !name.starts_with("response-");
  });
  std::ranges::sort(query);
  std::string text;
  for (const auto& [name, value] : query)
    text.append(text.empty() ? "?" : "&").append(name).append(value.empty() ? "" : "=").append(value);
  return text;
}

}  // namespace

S3Result<Authorization> parse_version_2(const AuthRequest& request, const QueryParameters& query) {
  Authorization out;
  out.version_2 = true;
  out.payload_hash = request.header("x-amz-content-sha256").value_or("UNSIGNED-PAYLOAD");
  if (const auto header = request.header("authorization")) {
    // The signature can't tell a header from a parameter, so one that was moved there would go unchecked.
    for (const auto& [name, value] : query) {
      if (stands_for_header(http::to_lower(name)))
        return S3Error(Code::InvalidArgument, "With Signature Version 2 in a header, send " + name + " as a header.");
    }
    const std::string_view claim = header->substr(4);
    const size_t colon = claim.rfind(':');
    if (colon == std::string_view::npos)
      return S3Error(Code::InvalidArgument, "The Authorization header must read AWS ACCESS_KEY:SIGNATURE.");
    out.access_key = claim.substr(0, colon);
    out.signature = claim.substr(colon + 1);
    const auto at = parse_signed_date(request.header("x-amz-date").value_or(request.header("date").value_or("")));
    if (!at || *at < 0)
      return S3Error(Code::AccessDenied, "Authentication requires a valid Date or x-amz-date header.");
    out.signed_at_unix_s = *at;
    return out;
  }
  out.presigned = true;
  out.access_key = parameter(query, "AWSAccessKeyId");
  out.signature = parameter(query, "Signature");
  std::ranges::replace(out.signature, ' ', '+');  // Some clients don't encode it.
  out.timestamp = parameter(query, "Expires");
  const auto expires = parse_decimal<int64_t>(out.timestamp);
  if (!expires || out.signature.empty()) {
    return S3Error(Code::AccessDenied,
                   "A link with AWSAccessKeyId needs a Signature, and Expires in seconds since 1970.");
  }
  out.expires_s = *expires;  // counted from signed_at_unix_s, which is 0
  return out;
}

std::string sign_version_2(std::string_view secret, std::string_view text) {
  std::array<unsigned char, 20> mac{};
  ASSERT(HMAC(EVP_sha1(), secret.begin(), static_cast<int>(secret.size()),
              reinterpret_cast<const unsigned char*>(text.begin()), text.size(), mac.data(), nullptr) != nullptr);
  return to_base64(std::as_bytes(std::span(mac)));
}

S3Result<void> verify_version_2(std::string_view secret, const Authorization& authorization, const AuthRequest& request,
                                std::string_view host_bucket) {
  std::optional<QueryParameters> storage;
  const QueryParameters* const query = request.parameters(storage);
  if (query == nullptr) return Code::SignatureDoesNotMatch;
  const std::string head = signed_head(authorization, request, *query);
  const std::string tail = signed_query(*query);
  const std::string path = (host_bucket.empty() ? "" : "/" + std::string(host_bucket)).append(request.path);
  const auto matches = [&](std::string_view end) {
    return equal_secret(sign_version_2(secret, fmt::format("{}{}{}{}", head, path, end, tail)),
                        authorization.signature);
  };
  // botocore signs a bucket's path with a slash at its end, and sends it without.
  if (matches("") || (path.rfind('/') == 0 && matches("/"))) return {};
  return Code::SignatureDoesNotMatch;
}

}  // namespace cairn::s3
