// The command line of `cairn-bench replication`, and the plan that follows from it.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "tools/bench/command_support.h"
#include "tools/bench/measured.h"
#include "tools/bench/nvme_load.h"

namespace cairn::bench {

struct ReplicationOptions {
  std::vector<std::string> operations = {"write"};
  std::string size = "4KiB";
  std::vector<uint32_t> depths = {1, 2, 4, 8, 16, 32, 64};
  uint32_t queues = 1;
  double seconds = 2;
  std::string span = "512MiB";
  std::string svg = "replication.svg";
  bool json = false;
  bool overwrite = false;

  // Clusters that exist.
  std::vector<std::string> targets;
  std::string nqn = kDefaultSubsystem;
  std::string host_nqn = kDefaultHost;
  uint32_t namespace_id = 1;

  // Nodes that it starts.
  std::string address = "127.0.0.1";
  std::vector<std::string> devices;
  std::string scratch;
  std::vector<std::string> settings;
};

struct ReplicationPlan {
  struct Target {
    std::string label;
    NvmeTarget::Name name;
  };
  std::vector<Workload> workloads;  // by operation, then by ascending depth; all with the same span and seed
  std::vector<Target> targets;      // empty: nodes on this machine
};

// Changes nothing. Every error is the user's, and names the option.
Result<ReplicationPlan> plan_replication(const ReplicationOptions& options);

}  // namespace cairn::bench
