// LocalCluster: three cairnd on this machine, without shared memory, with one volume that the first serves over
// NVMe/TCP on loopback. Destroying it kills the nodes and deletes their data.
#pragma once

#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "base/status.h"
#include "reactor/address.h"
#include "tools/bench/rdma_use.h"
#include "tools/bench/subprocess.h"

namespace cairn::bench {

class LocalCluster {
 public:
  // Also with one replica, so that only the number of copies differs between the curves.
  static constexpr size_t kNodes = 3;

  struct Options {
    std::string cairnd;
    std::string cairn;
    std::string address;                // cluster.address
    std::vector<std::string> devices;   // kNodes, or none for files in the folder; their data is destroyed
    std::vector<std::string> settings;  // KEY=VALUE
    uint64_t volume_bytes = 0;
  };
  struct Kind {
    uint32_t replicas = 1;
    bool rdma = false;
  };
  // Returns when the cluster is healthy and balanced. `folder` is made, and must not exist.
  static Result<std::unique_ptr<LocalCluster>> start(const Options& options, Kind kind, std::filesystem::path folder);
  LocalCluster(const LocalCluster&) = delete;
  LocalCluster& operator=(const LocalCluster&) = delete;
  ~LocalCluster();

  const Address& nvme_address() const { return nvme_address_; }
  // With RDMA, it first gives new connections a moment to be upgraded.
  Result<RdmaUse> rdma_use() const;
  // The nodes' last warning about RDMA, or "".
  std::string rdma_warning() const;
  // Errors: a node has ended; with the end of its log.
  Result<void> check_running();

 private:
  struct Node {
    Subprocess process;
    std::string admin{};  // HOST:PORT
  };

  LocalCluster(Options options, Kind kind, std::filesystem::path folder);
  std::vector<std::string> node_command(size_t index) const;
  Result<void> add_node();
  Result<void> form();
  Result<void> wait_balanced();
  // Runs `cairn` against the first node.
  Result<nlohmann::json> ask(const std::vector<std::string>& arguments) const;

  const Options options_;
  const Kind kind_;
  const std::filesystem::path folder_;
  std::vector<Node> nodes_;
  Address nvme_address_;
};

}  // namespace cairn::bench
