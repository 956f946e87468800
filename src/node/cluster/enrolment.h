// Enrolment: how a node comes to be part of a cluster and finds its way back at each start. Owns cluster.json and the
// control plane. Everything here blocks.
//
//   join     token ─▶ secrets ─▶ data directory ─▶ devices ─▶ entered in etcd's map ─▶ own map ─▶ stage "member"
//   found    new authority ─▶ cluster.json ─▶ etcd with the map ─▶ own map ─▶ stage "member"
//
// All that can refuse a join comes before the data directory is touched. A join that is cut off later goes on at the
// next start; a founding that is cut off before the node's own map has changed is forgotten.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/addresses/node_probe.h"
#include "cluster/addresses/own_address.h"
#include "cluster/etcd/control_plane.h"
#include "cluster/join/token.h"
#include "cluster/rotation/rotation.h"
#include "node/cluster/cluster_file.h"
#include "node/config/command_line.h"
#include "node/directory/data_directory.h"
#include "node/network/ports.h"
#include "reactor/address.h"
#include "reactor/held_port.h"
#include "reactor/offload.h"
#include "upgrade/migration.h"

namespace cairn::node {

class Enrolment {
 public:
  // `line` outlives it.
  explicit Enrolment(CommandLine& line) : line_(line), thread_("cairn-control", 1) {}

  // First of all: reads cluster.json and --join, and sets the settings that follow from them.
  Result<void> load();
  // The ports by which the cluster knows this node. While they are held, no service gets one as "any free port".
  std::vector<HeldPort> hold_known_ports() const;
  // The data directory is new, and redeem() comes before it is opened.
  bool has_token() const { return token_.has_value(); }
  // `srpc`: where this node listens.
  Result<void> redeem(const Address& srpc);
  // Takes back redeem(), when the devices turn out to be unusable.
  void abandon();
  // A member whose token is newer than its secrets has missed a rotation, and fetches the current ones.
  Result<void> renew_secrets(DataDirectory& directory);
  // On thread(). Returns whether this node's etcd member is being restarted for it.
  Result<bool> rotate_authority(const cluster::Rotation& step);
  uint64_t key_generation() const { return file_ ? file_->key_generation : 0; }
  // Zero: a single node.
  Id128 cluster() const { return file_ ? file_->cluster : Id128{}; }

  // Asks the other nodes whether this one may raise its old map. Errors: as upgrade::check_migration().
  Result<void> check_migration(const upgrade::RaisedMap& stored, const DataDirectory& directory) const;
  // Whether the node starts as part of a cluster, with this map in its store. Errors: corrupt.
  Result<bool> is_clustered(const std::optional<control::ClusterMap>& stored);
  // On thread(). The cluster's map with this node as it is now; with its earlier address, if etcd can't be reached;
  // or without it, if it was removed. The caller stores it, and then calls confirm().
  Result<control::ClusterMap> enter(std::optional<control::ClusterMap> stored, control::NodeEntry self,
                                    const std::vector<control::DeviceEntry>& devices, const srpc::KeyRing& keys);
  Result<void> confirm();

  // On thread(), for `cairn cluster init`: this node as the cluster is to know it.
  Result<control::NodeEntry> prepare_founding(Id128 cluster, control::NodeEntry self);
  void forget_founding();

  // Where others reach a node that listens at `srpc`.
  std::string advertised(const Address& srpc) const;
  const cluster::Certificate& authority() const { return file_->authority; }
  // Null: a single node.
  cluster::ControlPlane* plane() { return plane_.get(); }
  OffloadPool& thread() { return thread_; }
  const cluster::OwnAddress& own_address() const { return own_; }
  // See cluster::Witness. What the file had at the start, or "".
  const std::string& marks() const { return marks_; }
  std::string marks_path() const { return DataDirectory::journal_marks_in(line_.data_directory); }

 private:
  Result<void> read_token();
  Result<void> derive_settings();
  // The newest map that the other nodes have. Errors: condition_failed (this node runs elsewhere).
  Result<control::ClusterMap> ask_other_nodes(const control::ClusterMap& stored, const srpc::KeyRing& keys);
  // Gives `self` its three addresses. With `probe`, the ports of etcd must be free.
  Result<void> choose_addresses(control::NodeEntry& self, bool probe) const;
  Result<std::string> etcd_address(Service service, const Address& host, const std::string& known, bool probe) const;
  void remember(const control::NodeEntry& self);
  Result<void> make_plane(const control::NodeEntry& self);
  Result<control::ClusterMap> register_with_etcd(const std::optional<control::ClusterMap>& stored,
                                                 const control::NodeEntry& self,
                                                 const std::vector<control::DeviceEntry>& devices);

  CommandLine& line_;
  std::optional<ClusterFile> file_;
  std::optional<cluster::JoinToken> token_;
  std::optional<cluster::JoinToken> renewal_token_;
  cluster::OwnAddress own_;
  std::string marks_;
  OffloadPool thread_;  // outlives the plane: etcd is its child
  std::unique_ptr<cluster::ControlPlane> plane_;
};

}  // namespace cairn::node
