// The key of a file system's name in the system group.
#pragma once

#include <string>
#include <string_view>

namespace cairn::file {

inline constexpr std::string_view kCatalogPrefix = "F/";

inline std::string catalog_key(const std::string& name) { return std::string(kCatalogPrefix).append(name); }

}  // namespace cairn::file
