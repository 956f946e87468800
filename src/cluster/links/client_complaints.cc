#include "cluster/links/client_complaints.h"

#include <algorithm>
#include <utility>

namespace cairn::cluster {

void ClientComplaints::take(const Id128& client, const std::string& host, const std::set<Id128>& nodes, Time now) {
  if (nodes.empty()) {
    clients_.erase(client);
    return;
  }
  Client& known = clients_[client];
  known.heard_at = now;
  known.host = host;
  std::erase_if(known.since, [&](const auto& item) { return !nodes.contains(item.first); });
  for (const Id128& node : nodes) known.since.try_emplace(node, now);
}

void ClientComplaints::expire(Duration lifetime, Time now) {
  std::erase_if(clients_, [&](const auto& item) { return item.second.heard_at + lifetime <= now; });
}

std::optional<Id128> ClientComplaints::accused() const {
  std::optional<Id128> found;
  for (const auto& [id, client] : clients_) {
    for (const auto& [node, since] : client.since) {
      if (found && *found != node) return std::nullopt;
      found = node;
    }
  }
  return found;
}

std::vector<LinkFault> ClientComplaints::faults(Time now) const {
  std::map<std::pair<std::string, Id128>, Duration> longest;
  for (const auto& [id, client] : clients_) {
    for (const auto& [node, since] : client.since) {
      Duration& lasted = longest[{client.host, node}];
      lasted = std::max(lasted, now - since);
    }
  }
  std::vector<LinkFault> faults;
  faults.reserve(longest.size());
  for (const auto& [link, lasted] : longest)
    faults.push_back({.peer = link.second, .since = lasted, .client = link.first});
  return faults;
}

}  // namespace cairn::cluster
