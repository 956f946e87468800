// ControlPlane: what a node keeps in etcd, and its own member of it.
//
//   /cairn/map          the cluster map, changed by compare-and-swap (stored_map.h)
//   /cairn/nodes/ID     under a lease that the node renews. The oldest key names the controller
//
// Two nodes may take themselves for the controller for a moment. That is harmless: each change of the map is made from
// the one before it.
//
// Everything but interrupt() blocks, and runs on one thread that lives as long as the control plane (child_process.h).
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/etcd/client.h"
#include "cluster/etcd/stored_map.h"
#include "cluster/etcd/supervisor.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

// Gets the current map with the next epoch. It may be called again, also on a map that has its change already.
using MapChange = std::function<Result<void>(control::ClusterMap& map)>;

// The client addresses of etcd's members; that of `self` first.
std::vector<std::string> etcd_endpoints(const control::ClusterMap& map, const Id128& self);

class ControlPlane {
 public:
  struct Options {
    Id128 cluster;
    Id128 node;
    std::string host;       // this node's IP address
    std::string directory;  // for etcd's files
    std::string program;
    Certificate authority;
  };
  static Result<std::unique_ptr<ControlPlane>> create(const Options& options);
  ControlPlane(const Options& options, const Certificate& own);

  // Trusts all certificates in `authority`, and has the first sign its own. Returns whether its member was stopped for
  // that; follow() starts it again.
  Result<bool> set_authority(const Certificate& authority);

  // For a node that has no map yet.
  void use_endpoints(std::vector<std::string> endpoints) { client_.set_endpoints(std::move(endpoints)); }
  // Finds etcd by this node's map from now on, and brings its own member a step toward it.
  void follow(const control::ClusterMap& map);
  // The same, but leaves its own member alone.
  void locate(const control::ClusterMap& map);
  // Stops its own member, and discards its data once the others have shown a quorum without it. If they can never have
  // one, the member stays. Errors: unavailable (call it again instead of follow()).
  Result<void> discard_member(const control::ClusterMap& map);
  // That has been begun, perhaps before a restart, or the member has a corrupt map.
  bool must_discard_member(const control::ClusterMap& map) const { return supervisor_.is_distrusted(map); }
  // Only starts its own member, if that has data. Waits for no other member.
  void start_member(const control::ClusterMap& map) {
    if (!must_discard_member(map)) (void)supervisor_.restart(map);
  }
  // A new etcd on this node alone, which holds `map`.
  Result<void> found(const control::ClusterMap& map);

  struct Round {
    std::optional<control::ClusterMap> map;  // if it is newer than the one that follow() got
    std::vector<Id128> live_nodes;           // the controller first
  };
  // Renews this node's lease. Errors: unavailable.
  Result<Round> poll();
  // Goes to the end of the line for the controller's role.
  void resign();

  // The map after the change. Errors: those of `change`; unavailable (nothing has changed), timed_out (unknown).
  Result<control::ClusterMap> change(const MapChange& change);
  // Within a change: etcd's map has an old format, which the change would raise.
  bool holds_old_map() const { return stored_.is_old(); }

  bool member_failing() const { return supervisor_.failing(); }
  EtcdClient& client() { return client_; }
  void interrupt() { client_.interrupt(); }

 private:
  Result<void> read_map();
  Result<void> read_map_from_sound_member();
  Result<void> read_live_nodes();
  Result<void> announce();

  const Id128 cluster_;
  const Id128 node_;
  const std::string host_;
  Certificate authority_;
  EtcdClient client_;
  EtcdSupervisor supervisor_;
  StoredMap stored_{client_};
  uint32_t generation_ = 0;
  uint64_t known_epoch_ = 0;  // of this node's map: etcd can't have an older one
  std::vector<Id128> live_nodes_;
  size_t rounds_to_skip_ = 0;  // until live_nodes_ is read again
  uint64_t lease_ = 0;
  std::string last_problem_;
};

}  // namespace cairn::cluster
