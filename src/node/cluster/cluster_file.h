// DATA/cluster.json: what a node of a cluster must know before its metadata store is open. While the file exists, the
// node never starts as a single node with a new map.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "cluster/etcd/certificates.h"

namespace cairn::node {

struct ClusterFile {
  // `founding` and `joining` last until the node's own map is the cluster's.
  enum class Stage : uint8_t { founding, joining, member };

  Id128 cluster{};
  Stage stage = Stage::founding;
  // This node's, as host:port.
  std::string address{};
  std::string etcd_client{};
  std::string etcd_peer{};
  std::vector<std::string> seeds{};  // where etcd is, for a join that has no map yet
  cluster::Certificate authority{};
  std::string host{};           // cluster.address, if that was a name
  uint64_t key_generation = 0;  // as in cluster::Secrets

  bool operator==(const ClusterFile&) const = default;

  static std::string path_in(const std::string& directory) { return directory + "/cluster.json"; }
  // None: there is no such file. Errors: corrupt, the file system's.
  static Result<std::optional<ClusterFile>> load(const std::string& directory);
  Result<void> save(const std::string& directory) const;
};

}  // namespace cairn::node
