// ClientComplaints: the running nodes that gateway processes and mounts have told this node they can't call.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/links/link_fault.h"

namespace cairn::cluster {

class ClientComplaints {
 public:
  // Replaces the client's earlier ones.
  void take(const Id128& client, const std::string& host, const std::set<Id128>& nodes, Time now);
  void expire(Duration lifetime, Time now);

  // The node to demote. None if there are several: a client's firewall must not move all leaders to one node.
  std::optional<Id128> accused() const;
  // One for each host and node.
  std::vector<LinkFault> faults(Time now) const;

 private:
  struct Client {
    Time heard_at{};
    std::string host{};
    std::map<Id128, Time> since{};  // by node
  };

  std::map<Id128, Client> clients_;
};

}  // namespace cairn::cluster
