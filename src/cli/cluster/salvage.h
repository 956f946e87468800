// device salvage: takes fragments back from a device that has left the cluster.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// Waits for the end, with progress, and returns the last status. `node`: as path_at() takes it.
std::expected<nlohmann::json, Failure> salvage_device(const Session& session, const std::string& node,
                                                      const std::string& path);
std::string render_salvage(const nlohmann::json& status, const Style& style);

// While objects are lost, takes their fragments back from a removed device that is about to be erased. If that fails,
// the operator must agree to go on.
std::expected<void, Failure> salvage_before_format(const Session& session, const std::string& node,
                                                   const std::string& path);

}  // namespace cairn::cli
