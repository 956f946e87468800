// device salvage: takes fragments back from a device that has left the cluster.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// Waits for the end, with progress, and returns the last status. `node`: as path_at() takes it.
std::expected<nlohmann::json, Failure> salvage_device(const Session& session, const std::string& node,
                                                      const std::string& path);
std::string render_salvage(const nlohmann::json& status, const Style& style);

}  // namespace cairn::cli
