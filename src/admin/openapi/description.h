// The text of openapi.json, which the build embeds.
#pragma once

#include <string_view>

namespace cairn::admin {

std::string_view openapi_description();

}  // namespace cairn::admin
