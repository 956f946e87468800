// Commands that act on the devices of other nodes than the one that is asked.
#pragma once

#include <string>
#include <string_view>

#include "cli/commands.h"

namespace cairn::cli {

// `path` is the part after /v1. An empty `node` is the one that is asked.
std::string path_at(const std::string& node, std::string_view path);

// Refuses an empty value: an unset shell variable must not select the node that is asked.
CLI::Option* add_node_option(CLI::App& command, std::string& node, const char* help);

// A line for each node that is missing from a response for the whole cluster.
std::string render_silent_nodes(const nlohmann::json& answer, const Style& style);

// {"devices": [...]} of a node, each with "node" unless that is empty.
AdminClient::Answer devices_of(const Session& session, const std::string& node);
// Of all nodes. The devices of a node that does not respond have only an id, and the state "unknown".
AdminClient::Answer all_devices(const Session& session);
// The device of the cluster whose id begins like this, as in all_devices(). Null: there is none.
AdminClient::Answer device_by_id(const Session& session, const std::string& prefix);

}  // namespace cairn::cli
