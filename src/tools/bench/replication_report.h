// What `cairn-bench replication` prints and draws.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/bench/local_cluster.h"
#include "tools/bench/nvme_report.h"

namespace cairn::bench {

// One cluster's results.
struct Curve {
  struct Point {
    Run run;
    uint64_t rdma_bytes = 0;  // between the nodes, meanwhile
  };
  std::string label;
  std::optional<LocalCluster::Kind> kind{};  // unknown for a --target
  std::vector<Point> points{};
};

// All curves have the same workloads, in the same order; there is at least one of each.
struct ReplicationReport {
  std::vector<Curve> curves;
  std::string setup;               // what was measured, in a sentence
  std::vector<std::string> notes;  // what was left out, and why

  std::string table() const;
  std::string json() const;
  std::string svg() const;
};

}  // namespace cairn::bench
