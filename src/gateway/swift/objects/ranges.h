// A Range header with any number of ranges (RFC 9110 section 14), on an object of known size.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "object/object_store.h"

namespace cairn::swift {

// None: the header is malformed, and counts as absent. Empty: 416, because no range can be satisfied, or because there
// are too many or they overlap so much that the response would be far larger than the object.
std::optional<std::vector<object::ByteRange>> parse_ranges(std::string_view header, uint64_t size);

}  // namespace cairn::swift
