// An object's attributes from the headers of a PUT, a POST or a copy.
#pragma once

#include <string>
#include <string_view>

#include "gateway/swift/call.h"

namespace cairn::swift {

// Over what `attributes` has: metadata, the stored headers, the type if one is given, the time of deletion, and
// X-Object-Manifest. Errors: 400.
Outcome<void> read_attributes(const Call& call, const http::Headers& headers, object::Attributes& attributes);

// By the name's extension.
std::string guess_content_type(std::string_view name);
// A header's value with its percent-encoding undone, if it has a valid one.
std::string decoded_header(std::string_view value);

}  // namespace cairn::swift
