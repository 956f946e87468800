// NodeProbe: asks who listens at some addresses, without relying on the cluster map or on etcd.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "control/cluster_map.h"
#include "srpc/channel.h"
#include "upgrade/migration.h"

namespace cairn::cluster {

struct NodeIdentity {
  Id128 cluster{};
  uint64_t epoch = 0;         // of its map
  control::NodeEntry node{};  // only the id and the addresses

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<NodeIdentity> decode(std::string_view bytes);
};

struct ProbeFindings {
  std::map<std::string, NodeIdentity> nodes{};  // of this cluster, by the address that was asked
  std::optional<control::ClusterMap> newer_map{};
  size_t refusals = 0;  // of this node's key

  // Whether a process with the id of `self` runs at another address.
  bool has_twin_of(const control::NodeEntry& self) const;
};

class NodeProbe {
 public:
  // All outlive the probe.
  struct Context {
    Loop& loop;
    srpc::ChannelMetrics& metrics;
    const srpc::KeyRing& keys;
    std::function<std::unique_ptr<srpc::Connector>(const std::string& address)> connect;
  };

  explicit NodeProbe(Context context) : context_(std::move(context)) {}

  // `map` outlives the call.
  Task<ProbeFindings> ask(std::set<std::string> addresses, const control::ClusterMap* map, Duration timeout,
                          CancelToken cancel);
  // Of all nodes of `map` but `self`, whatever their release.
  Task<upgrade::RespondingNodes> ask_formats(const control::ClusterMap* map, Id128 self, Duration timeout);

 private:
  Task<void> ask_format(const control::NodeEntry* node, Id128 cluster, Time deadline, upgrade::RespondingNodes* found);
  std::unique_ptr<srpc::Channel> open(const std::string& address);
  Task<void> ask_one(std::string address, Id128 cluster, Time deadline, CancelToken cancel, ProbeFindings* findings);

  const Context context_;
};

// The same for a node whose reactors do not run yet. They block.
Result<ProbeFindings> probe_before_start(std::set<std::string> addresses, const control::ClusterMap& map,
                                         const srpc::KeyRing& keys, bool tls, Duration timeout);
Result<upgrade::RespondingNodes> probe_formats(const control::ClusterMap& map, Id128 self, const srpc::KeyRing& keys,
                                               bool tls, Duration timeout);

}  // namespace cairn::cluster
