// What a command that gives up nodes or devices tells the operator before it does.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// A line for each item of the members "losses" and "unverified_pools".
std::string render_losses(const nlohmann::json& plan, const Style& style);

// Prints on standard error what is lost with the node or device at this path of the API, and asks at a terminal.
// Returns whether the operator has agreed to a loss.
std::expected<bool, Failure> announce_losses(const Session& session, const std::string& path);
// The same for a removal that accepts no loss, but may leave a single, unverified replica.
std::expected<void, Failure> announce_last_copy(const Session& session, const std::string& path);

}  // namespace cairn::cli
