#include "cli/cluster/other_nodes.h"

#include <fmt/format.h>

namespace cairn::cli {
namespace {

// `node` is an element of GET /v1/nodes.
json devices_or_ids(const Session& session, const json& node) {
  const std::string name = text_of(node, "name");
  std::string why = fmt::format("node {} does not respond; see cairn health", name);
  if (text_of(node, "state") == "up") {
    const auto answer = devices_of(session, name);
    if (answer) return list_of(*answer, "devices");
    why = answer.error().message;
  }
  json devices = json::array();
  for (const json& id : list_of(node, "devices")) {
    devices.push_back({{"id", id}, {"node", name}, {"state", "unknown"}, {"health", why}});
  }
  return devices;
}

}  // namespace

std::string path_at(const std::string& node, std::string_view path) {
  return node.empty() ? fmt::format("/v1{}", path) : fmt::format("/v1/nodes/{}{}", percent_encode(node), path);
}

CLI::Option* add_node_option(CLI::App& command, std::string& node, const char* help) {
  return command.add_option("--node", node, help)->type_name("NODE")->check([](const std::string& value) {
    return std::string(value.empty() ? "give an id or address from cairn node list" : "");
  });
}

std::string render_silent_nodes(const json& answer, const Style& style) {
  std::string text;
  for (const json& node : list_of(answer, "silent")) {
    text += fmt::format("{} node {} is not included: {}\n", style(Tone::warning, "warning:"),
                        text_of(node, "node_name"), text_of(part_of(node, "error"), "message"));
  }
  return text;
}

AdminClient::Answer devices_of(const Session& session, const std::string& node) {
  auto answer = session.client.get(path_at(node, "/devices"));
  if (!answer || node.empty() || list_of(*answer, "devices").empty()) return answer;
  for (json& device : (*answer)["devices"]) {
    if (device.is_object()) device["node"] = node;
  }
  return answer;
}

AdminClient::Answer all_devices(const Session& session) {
  TRY(auto nodes, session.client.get("/v1/nodes"));
  json all = json::array();
  for (const json& node : list_of(nodes, "nodes")) {
    for (const json& device : devices_or_ids(session, node)) all.push_back(device);
  }
  return json{{"devices", std::move(all)}};
}

AdminClient::Answer device_by_id(const Session& session, const std::string& prefix) {
  const auto matches = [&](const json& id) { return id.is_string() && id.get<std::string>().starts_with(prefix); };
  TRY(auto nodes, session.client.get("/v1/nodes"));
  const json* owner = nullptr;
  for (const json& node : list_of(nodes, "nodes")) {
    for (const json& id : list_of(node, "devices")) {
      if (!matches(id)) continue;
      if (owner != nullptr) return wrong_usage(fmt::format("several device ids begin with '{}'", prefix));
      owner = &node;
    }
  }
  for (const json& device : owner == nullptr ? json::array() : devices_or_ids(session, *owner)) {
    if (text_of(device, "id").starts_with(prefix)) return device;
  }
  return json();
}

}  // namespace cairn::cli
