// Percent-encoding as S3 does it, and query strings.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "system/uri.h"

namespace cairn::s3 {

using system::uri_decode;
using system::uri_encode;

// Decoded names and values in the order they came; a parameter without "=" has an empty value.
using QueryParameters = std::vector<std::pair<std::string, std::string>>;
// None for a malformed percent-encoding.
std::optional<QueryParameters> parse_query(std::string_view query);

}  // namespace cairn::s3
