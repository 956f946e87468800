// Percent-encoding, as URLs and the signatures of S3 need it.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace cairn::system {

// Encodes every byte but the unreserved ones (RFC 3986 section 2.3) with upper-case digits; "/" too unless kept. This
// is UriEncode of the signature's definition, and the encoding-type=url of listings.
std::string uri_encode(std::string_view text, bool keep_slash);
// None when a "%" isn't followed by two digits. "+" becomes a space only where asked (query strings, not paths).
std::optional<std::string> uri_decode(std::string_view text, bool plus_is_space);

}  // namespace cairn::system
