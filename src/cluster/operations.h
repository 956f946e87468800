// What an operator can do with a cluster, as the admin API calls it. Any node answers for all.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "cluster/health.h"
#include "cluster/map_changes.h"
#include "cluster/pool_changes.h"
#include "cluster/recovery/recovery.h"
#include "reactor/task.h"

namespace cairn::cluster {

struct IssuedToken {
  std::string text;
  uint64_t expires_unix_s = 0;
  bool loopback = false;   // only nodes on this machine can join
  bool encrypted = false;  // ClusterMap::encrypts_network
};

struct Departed {
  Id128 node{};
  uint32_t lost_groups = 0;  // that had their only replica there
};

class Operations {
 public:
  // Also of a single node.
  virtual Task<Health> health() = 0;
  virtual Task<Survey> survey() = 0;
  // With `bucket_indexes`, which has all possible ones if the system group does not respond.
  virtual Task<Survey> survey_with_buckets() = 0;
  // Applies the change that `prepare` returns (pool_changes.h). Waits a while until the nodes that are up have it, and
  // new groups have leaders.
  virtual Task<Result<void>> reconfigure(std::function<Result<MapChange>(const Survey&)> prepare) = 0;
  // Turns this single node into a cluster of one. Errors: already_exists.
  virtual Task<Result<void>> init(uint32_t replicas, bool trusted_network) = 0;
  // Raises the cluster format to the latest, and returns the one before. Errors: as check_format_step().
  virtual Task<Result<uint32_t>> upgrade(bool force) = 0;

  // These fail with condition_failed on a single node; those about rebuilds and losses only if it has no redundancy.
  virtual Result<IssuedToken> token(Duration valid_for) = 0;
  // Returns when the map says so; the controller does the work.
  virtual Task<Result<Departed>> depart(std::string node, Departure how) = 0;
  virtual Task<Result<void>> set_rebuild_rate(uint64_t bytes_per_second) = 0;
  // Replaces a lost etcd by a new one, from the newest map that the nodes have.
  virtual Task<Result<void>> restore() = 0;
  // Restarts what has no quorum from what is left, or only says what that would do. Errors: as Recovery::prepare().
  virtual Task<Result<Recovery>> recover(RecoveryOptions options) = 0;
  // Restarts the unreplicated_groups_on() a lost node or device, empty as a rule. Returns how many begin empty.
  // Its positions in coded pools get other owners.
  virtual Task<Result<uint32_t>> accept_loss(Id128 owner) = 0;
  // See AddressManager::readdress().
  virtual Task<Result<std::vector<control::NodeEntry>>> readdress(std::vector<std::string> addresses) = 0;

 protected:
  ~Operations() = default;
};

}  // namespace cairn::cluster
