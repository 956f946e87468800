#include "gateway/s3/query_headers.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "gateway/s3/checksum.h"

namespace cairn::s3 {
namespace {

constexpr std::array<std::string_view, 8> kSignatureParameters = {
    "x-amz-algorithm", "x-amz-content-sha256", "x-amz-credential",    "x-amz-date",
    "x-amz-expires",   "x-amz-signature",      "x-amz-signedheaders", "x-amz-security-token"};

// The JavaScript SDK computes a checksum when it presigns an upload, at which time there is no body.
bool is_checksum_of_nothing(const std::pair<std::string, std::string>& parameter) {
  const auto kind = checksum_by_header(http::to_lower(parameter.first));
  return kind && ChecksumStream(*kind).finish() == parameter.second;
}

}  // namespace

bool can_be_header(std::string_view name, std::string_view value) {
  const auto is_token = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || std::string_view("!#$%&'*+-.^_`|~").contains(c);
  };
  const auto is_control = [](unsigned char c) { return (c < 0x20 && c != '\t') || c == 0x7f; };
  return std::ranges::all_of(name, is_token) && std::ranges::none_of(value, is_control);
}

bool is_standard_query_header(std::string_view name) {
  return http::equals_ignoring_case(name, "content-type") || http::equals_ignoring_case(name, "content-md5") ||
         http::equals_ignoring_case(name, "cache-control") || http::equals_ignoring_case(name, "content-disposition") ||
         http::equals_ignoring_case(name, "content-language");
}

S3Result<void> QueryHeaders::merge(const http::Headers& headers, const QueryParameters& query) {
  for (const auto& parameter : query) {
    const bool is_standard = is_standard_query_header(parameter.first);
    if (!is_standard && !http::equals_ignoring_case(std::string_view(parameter.first).substr(0, 6), "x-amz-")) continue;
    std::string name = http::to_lower(parameter.first);
    const std::string_view value = http::trim(parameter.second);
    if (std::ranges::count(kSignatureParameters, name) > 0 || is_checksum_of_nothing(parameter)) continue;
    if (name == "x-amz-sdk-checksum-algorithm" && std::ranges::any_of(query, is_checksum_of_nothing)) continue;
    if (!can_be_header(name, value)) {
      return S3Error(Code::InvalidArgument, "The query parameter " + uri_encode(name, false) +
                                                " stands for a header, and contains characters that no header may.");
    }
    if (const auto sent = headers.get(name)) {
      // Browsers add a type and a cache directive of their own. The digest is what the signer insists on.
      if (*sent == value || (is_standard && name != "content-md5")) continue;
      return S3Error(Code::InvalidArgument, "The header " + name + " differs from the query parameter of that name.");
    }
    if (merged_.size() == 0) merged_ = headers;
    merged_.add(names_.emplace_front(std::move(name)), value);
  }
  return {};
}

}  // namespace cairn::s3
