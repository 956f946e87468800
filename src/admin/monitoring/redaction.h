// Removes what may be a credential from text that leaves the cluster.
#pragma once

#include <string>
#include <string_view>

namespace cairn::admin {

// Of each URL in the text only the scheme, host and port stay.
std::string redact_urls(std::string_view text);

}  // namespace cairn::admin
