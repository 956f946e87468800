// Values of ReplicationStatus::last_error that callers act on.
#pragma once

#include <string_view>

namespace cairn::object {

inline constexpr std::string_view kRemoteLossError = "the remote has lost objects; run cairn replication resync";

}  // namespace cairn::object
