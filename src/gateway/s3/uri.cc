#include "gateway/s3/uri.h"

#include "gateway/http/headers.h"

namespace cairn::s3 {

std::optional<QueryParameters> parse_query(std::string_view query) {
  QueryParameters parameters;
  if (!query.empty()) parameters.reserve(8);  // enough for a presigned URL
  while (!query.empty()) {
    const std::string_view item = http::take_item(query, '&');
    if (item.empty()) continue;
    const size_t equals = item.find('=');
    auto name = uri_decode(item.substr(0, equals), true);
    auto value = equals == std::string_view::npos ? std::string() : uri_decode(item.substr(equals + 1), true);
    if (!name || !value) return std::nullopt;
    parameters.emplace_back(*std::move(name), *std::move(value));
  }
  return parameters;
}

}  // namespace cairn::s3
