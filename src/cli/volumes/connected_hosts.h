// The hosts that are connected to a volume or a target: showing them, and asking before they lose data.
#pragma once

#include <expected>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "cli/commands.h"

namespace cairn::cli {

// A line for each session in the answer's "connected", after `label`.
std::string render_connected(const nlohmann::json& answer, std::string_view label);

// Fails if a host is connected to one of the volumes or targets at these API paths, or may be reconnecting, unless
// --yes was given or a person at the terminal agrees to `question`.
std::expected<void, Failure> confirm_if_in_use(const Session& session, const std::vector<std::string>& paths,
                                               std::string_view question);

}  // namespace cairn::cli
