// EtcdSupervisor: this node's member of etcd. Brings it to what the map says, a step at each call. Blocks.
//
//   the map names the node    it has data    step
//   yes                       no             replace its old membership, if any, by a learner; start
//   yes                       yes            start if it has ended; promote a learner; discard the data of a removed
//   one no                        yes            keep it running until the controller has removed it; then discard the
//   data
//
// A member that has lost its data never comes back under its old identity: it could vote twice.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/time.h"
#include "cluster/etcd/child_process.h"
#include "cluster/etcd/client.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

class EtcdSupervisor {
 public:
  struct Options {
    Id128 node;
    std::string directory;  // its own; made when needed
    std::string program;
    std::string authority_certificate;
    Certificate own;
  };

  // `client` outlives it.
  EtcdSupervisor(EtcdClient& client, Options options) : client_(client), options_(std::move(options)) {}

  // Starts a new, empty etcd with this node as its only member, in place of whatever ran here.
  Result<void> found(const control::ClusterMap& map);
  Result<void> step(const control::ClusterMap& map);
  // The part of a step that needs no other member: starts the process if it has data and does not run.
  Result<void> restart(const control::ClusterMap& map);
  bool running() { return process_.running(); }
  // It has had to be started again a moment ago, has failed to join, or hangs.
  bool failing() const { return clock_.now() < failing_until_; }
  void stop() { process_.stop(); }
  // Stops the member, because etcd reads its authorities only at a start. The next step starts it again. Returns
  // whether it was running.
  bool set_credentials(std::string authority_certificate, Certificate own);
  void switch_generation(uint32_t generation);
  void discard_data();
  // A mark that lasts as long as the data, also across restarts.
  void distrust_data() const;
  bool is_distrusted(const control::ClusterMap& map) const;
  std::string log_path() const { return options_.directory + "/etcd.log"; }

 private:
  Result<void> probe(const std::string& endpoint);
  std::string data_path() const;
  bool has_data() const;
  Result<void> join(const control::ClusterMap& map);
  // `others` matter only at the first start as part of an existing etcd.
  Result<void> start(const control::ClusterMap& map, const std::vector<EtcdMember>& others, bool founds);

  EtcdClient& client_;
  Options options_;
  SystemClock clock_;
  ChildProcess process_;
  uint32_t generation_ = 0;
  bool votes_ = false;  // known of the running process
  Time next_start_{};
  Time failing_until_{};
  Time next_probe_{};
  uint32_t failed_probes_ = 0;  // in a row
};

}  // namespace cairn::cluster
