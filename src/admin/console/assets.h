// The console's files, as the build has embedded them.
#pragma once

#include <span>
#include <string_view>

namespace cairn::admin {

struct Asset {
  std::string_view path;  // as it is requested
  std::string_view content_type;
  std::string_view body;
  std::string_view gzip_body;
};

// Defined by the library cairn_console_assets.
std::span<const Asset> console_assets();

}  // namespace cairn::admin
