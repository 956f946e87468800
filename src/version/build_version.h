// The version of this build.
#pragma once

#include <string_view>

namespace cairn {

// The release (base/version.h) with the UTC time and the hash of the commit, such as
// "0.5.0+git20261229191540.fb3a8bbe". It is for people and package managers. Compatibility is decided by formats and
// protocol versions, never by this.
std::string_view build_version();

}  // namespace cairn
