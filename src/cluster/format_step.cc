#include "cluster/format_step.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <span>

#include "reactor/address.h"

namespace cairn::cluster {
namespace {

constexpr size_t kMostNamed = 10;

std::string name_some(std::span<const std::string> names) {
  if (names.size() <= kMostNamed) return fmt::format("{}", fmt::join(names, ", "));
  return fmt::format("{} and {} more", fmt::join(names.first(kMostNamed), ", "), names.size() - kMostNamed);
}

// A client has many connections, whose ports mean nothing to the operator.
std::string host_of_client(const std::string& peer, const control::NodeEntry& node) {
  const auto address = Address::parse(peer);
  if (!address || address->is_loopback()) return "the machine of node " + node.name;
  return peer.substr(0, peer.rfind(':'));
}

}  // namespace

Formats formats_of(const Survey& survey) {
  Formats formats{.current = survey.map.format};
  std::set<std::string> hosts;
  for (const control::NodeEntry& node : survey.map.nodes) {
    const std::optional<NodeReport>& report = survey.nodes.at(node.id).report;
    if (!report) {
      formats.silent_nodes.push_back(node.name);
      continue;
    }
    formats.releases[node.id] = {.version = report->version, .format = report->format};
    if (report->format < upgrade::kLatestFormat) formats.old_nodes.push_back(node.name);
    for (const std::string& peer : report->old_clients) hosts.insert(host_of_client(peer, node));
  }
  // An old node is an old client of the others, and can't be told from a gateway process on its machine.
  if (formats.old_nodes.empty()) formats.old_clients.assign(hosts.begin(), hosts.end());
  return formats;
}

Result<void> check_format_step(const Formats& formats, bool force) {
  std::vector<std::string> obstacles;
  if (!formats.old_nodes.empty()) {
    obstacles.push_back(
        fmt::format("these nodes run an older release: {} (install this release there and restart them)",
                    name_some(formats.old_nodes)));
  }
  if (!formats.silent_nodes.empty()) {
    obstacles.push_back(fmt::format("these nodes do not respond: {} (start them, or: cairn node remove NODE --dead)",
                                    name_some(formats.silent_nodes)));
  }
  if (!formats.old_clients.empty() && !force) {
    obstacles.push_back(
        fmt::format("gateway processes or mounts of an older release are connected from {} (restart them with this "
                    "release; with --force, their requests begin to fail)",
                    name_some(formats.old_clients)));
  }
  if (obstacles.empty()) return {};
  return Error(Errc::condition_failed, fmt::format("{}", fmt::join(obstacles, "; ")));
}

Result<void> take_format_step(control::ClusterMap& map, const Formats& checked) {
  if (upgrade::is_stepped(map)) return {};
  for (const control::NodeEntry& node : map.nodes) {
    if (checked.releases.contains(node.id)) continue;
    return Error(Errc::busy, fmt::format("node {} has just joined; run this again", node.name));
  }
  upgrade::take_step(map);
  return {};
}

}  // namespace cairn::cluster
