#include "cluster/links/link_problems.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/health_codes.h"

namespace cairn::cluster {
namespace {

// Of several nodes or clients about one node.
struct Complaints {
  std::set<std::string> from;
  Duration since{};
  Duration latency{};

  std::string list() const {
    constexpr size_t kNamed = 5;
    const std::vector named(from.begin(), std::ranges::next(from.begin(), kNamed, from.end()));
    return fmt::format("{}{}", fmt::join(named, ", "),
                       from.size() > kNamed ? fmt::format(" and {} more", from.size() - kNamed) : "");
  }
  std::string names() const { return (from.size() == 1 ? "node " : "nodes ") + list(); }
};

Problem link_down(const std::string& callers, const control::NodeEntry& node, Duration since, std::string danger) {
  return {health_code::kLinkDown,
          fmt::format("{} can't call node {} at {}, although it runs", callers, node.name, node.address), since,
          std::move(danger),
          fmt::format("check the firewalls, routes and MTU on the way from {} to {}", callers, node.address)};
}

}  // namespace

bool is_known_to_run(const Survey& survey, const Id128& node) {
  return survey.is_up(node) || std::ranges::any_of(survey.nodes, [&](const auto& item) {
           const std::optional<NodeReport>& report = item.second.report;
           return report && std::ranges::count(report->heard_from, node) > 0;
         });
}

bool is_found_slow(const Survey& survey, const Id128& node) {
  const auto names_it = [&](const LinkFault& fault) { return fault.peer == node && !fault.is_down(); };
  return std::ranges::any_of(survey.nodes, [&](const auto& item) {
    const std::optional<NodeReport>& report = item.second.report;
    return report && std::ranges::any_of(report->link_faults, names_it);
  });
}

void explain_links(const Survey& survey, Health& health) {
  std::map<Id128, Complaints> down;
  std::map<Id128, Complaints> slow;
  std::map<Id128, Complaints> of_clients;
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!survey.is_up(node.id)) continue;
    for (const LinkFault& fault : survey.nodes.at(node.id).report->link_faults) {
      if (!survey.nodes.contains(fault.peer)) continue;
      auto& of_nodes = fault.is_down() ? down : slow;
      Complaints& about = (fault.client.empty() ? of_nodes : of_clients)[fault.peer];
      about.from.insert(fault.client.empty() ? node.name : fault.client);
      about.since = std::max(about.since, fault.since);
      about.latency = std::max(about.latency, fault.latency);
    }
  }
  for (const auto& [id, complaints] : down) {
    if (!is_known_to_run(survey, id)) continue;
    health.healthy = false;
    health.problems.push_back(link_down(complaints.names(), *survey.map.find_node(id), complaints.since,
                                        "leadership moves to nodes that all can call; one more failure can stop I/O"));
  }
  for (const auto& [id, complaints] : of_clients) {
    health.healthy = false;
    health.problems.push_back(
        link_down("gateways or mounts at " + complaints.list(), *survey.map.find_node(id), complaints.since,
                  of_clients.size() == 1 ? "leadership moves to the other nodes; one more failure can stop their I/O"
                                         : "their requests fail for the groups which that node leads"));
  }
  for (const auto& [id, complaints] : slow) {
    const control::NodeEntry& node = *survey.map.find_node(id);
    health.problems.emplace_back(health_code::kNodeSlow,
                                 fmt::format("node {} at {} is slow: it takes {} ms to respond to {}", node.name,
                                             node.address, complaints.latency.ms(), complaints.names()),
                                 complaints.since,
                                 "its own clients are slow; it leads no group that another node can lead",
                                 "check its machine for swapping and CPU starvation, and its network for packet loss");
  }
}

}  // namespace cairn::cluster
