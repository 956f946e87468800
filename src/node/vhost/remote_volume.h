// RemoteVolume: one volume in a process that is no node: its look-up by name, and its session.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "block/guest_session.h"
#include "node/remote/remote_cluster.h"
#include "srpc/key_file.h"

namespace cairn::node {

class RemoteVolume {
 public:
  using Context = RemoteCluster::Context;
  RemoteVolume(const Context& context, const srpc::Credentials& keys, bool tls);

  // In this order. Of several nodes, the first that responds is asked for the map.
  Task<Result<void>> connect(std::vector<std::string> nodes, CancelToken cancel);
  // Prefers `in_use` if that volume still exists, under any name.
  Task<Result<Id128>> find(std::string name, std::optional<Id128> in_use, CancelToken cancel);
  Task<Result<void>> open(block::DirectClient own, bool incoming, CancelToken cancel);
  block::GuestSession& session() { return *session_; }
  void follow_key_file(const std::string& path) { cluster_.follow_key_file(path); }
  // Also after a failure. No request is left.
  Task<void> close();

 private:
  Task<Result<control::ClusterMap>> fetch_first_map(std::string node, CancelToken cancel);

  Context context_;
  RemoteCluster cluster_;
  block::VolumeInfo found_;
  std::optional<block::GuestSession> session_;
  Scope background_;
};

}  // namespace cairn::node
