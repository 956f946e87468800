#include "cluster/links/link_problems.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <span>

namespace cairn::cluster {
namespace {

// Of several nodes about one.
struct Complaints {
  std::vector<std::string> from;
  Duration since{};
  Duration latency{};

  std::string names() const {
    constexpr size_t kNamed = 5;
    const std::span named = std::span(from).first(std::min(kNamed, from.size()));
    return fmt::format("{} {}{}", from.size() == 1 ? "node" : "nodes", fmt::join(named, ", "),
                       from.size() > kNamed ? fmt::format(" and {} more", from.size() - kNamed) : "");
  }
};

}  // namespace

bool is_known_to_run(const Survey& survey, const Id128& node) {
  return survey.is_up(node) || std::ranges::any_of(survey.nodes, [&](const auto& item) {
           const std::optional<NodeReport>& report = item.second.report;
           return report && std::ranges::count(report->heard_from, node) > 0;
         });
}

void explain_links(const Survey& survey, Health& health) {
  std::map<Id128, Complaints> down;
  std::map<Id128, Complaints> slow;
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!survey.is_up(node.id)) continue;
    for (const LinkFault& fault : survey.nodes.at(node.id).report->link_faults) {
      if (!survey.nodes.contains(fault.peer)) continue;
      Complaints& about = (fault.is_down() ? down : slow)[fault.peer];
      about.from.push_back(node.name);
      about.since = std::max(about.since, fault.since);
      about.latency = std::max(about.latency, fault.latency);
    }
  }
  for (const auto& [id, complaints] : down) {
    if (!is_known_to_run(survey, id)) continue;
    const control::NodeEntry& node = *survey.map.find_node(id);
    health.healthy = false;
    health.problems.emplace_back(
        "link_down",
        fmt::format("{} can't call node {} at {}, although it runs", complaints.names(), node.name, node.address),
        complaints.since, "leadership moves to nodes that all can call; one more failure can stop I/O",
        fmt::format("check the firewalls, routes and MTU on the way from {} to {}", complaints.names(), node.address));
  }
  for (const auto& [id, complaints] : slow) {
    const control::NodeEntry& node = *survey.map.find_node(id);
    health.problems.emplace_back("node_slow",
                                 fmt::format("node {} at {} is slow: it takes {} ms to respond to {}", node.name,
                                             node.address, complaints.latency.ms(), complaints.names()),
                                 complaints.since,
                                 "its own clients are slow; it leads no group that another node can lead",
                                 "check its machine for swapping and CPU starvation, and its network for packet loss");
  }
}

}  // namespace cairn::cluster
