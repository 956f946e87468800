// Spread: how many positions of one set each device and failure domain has.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "control/topology.h"

namespace cairn::cluster {

class Spread {
 public:
  // How many positions beyond the pool's rule a device and a domain may have.
  struct Slack {
    uint32_t on_device = 0;
    uint32_t in_domain = 0;
  };

  Spread(const control::Topology& topology, control::PoolId pool)
      : topology_(&topology), pool_(&topology.pool(pool)), domain_(topology.map().rule_of(pool).domain) {}

  void add(uint32_t device) { devices_.push_back(device); }
  bool allows(uint32_t device) const { return allows(device, Slack()); }
  // A removed pool has no data to protect.
  bool allows(uint32_t device, Slack slack) const {
    const auto domain_of = [this](uint32_t one) { return topology_->domain_of(domain_, one); };
    return pool_->removed ||
           (std::ranges::count(devices_, device) <= slack.on_device &&
            std::ranges::count(devices_, domain_of(device), domain_of) < pool_->fragments_per_domain + slack.in_domain);
  }

 private:
  const control::Topology* topology_;
  const control::PoolEntry* pool_;
  control::FailureDomain domain_;
  std::vector<uint32_t> devices_;
};

}  // namespace cairn::cluster
