// The changes of pools, and of the labels that pools refer to. Each function checks against a survey that the change
// is valid and can be met, and returns it for the current map.
//
// Errors of all: invalid_argument, not_found, condition_failed, no_space.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/etcd/control_plane.h"
#include "cluster/survey.h"

namespace cairn::cluster {

// As a pool's device class, this means the same as none.
inline constexpr std::string_view kAnyClass = "any";

// What is not given stays as it is. A new pool has the default pool's replica count, on different nodes and any device.
struct PoolRule {
  std::optional<uint64_t> replicas{};
  std::optional<control::FailureDomain> domain{};
  std::optional<std::string> device_class{};
  std::optional<control::ErasureCode> code{};  // only for a new pool
  // Of a coded pool that is new or gets another domain: the fewest that fit.
  std::optional<uint64_t> fragments_per_domain{};
  std::optional<std::vector<std::string>> storage_classes{};
  std::optional<bool> for_new_buckets{};
};

// What is not given stays as it is; an empty text removes a label.
struct NodeLabels {
  std::optional<std::string> rack{};
  std::optional<std::string> zone{};
};

// Makes the map that of a cluster, whose default pool has so many replicas on different nodes.
void set_cluster_replicas(control::ClusterMap& map, uint32_t replicas);

// A coded pool gets an index pool that survives as many failures, if the failure domains allow: the default pool if it
// does so already or stores no chunks yet, or else a new one. It is on the SSDs if they have enough domains.
// Errors: also already_exists, too_large.
Result<MapChange> create_pool(const Survey& survey, const std::string& name, const PoolRule& rule);
Result<MapChange> change_pool(const Survey& survey, const std::string& name, PoolRule rule);
// The caller has made sure that nothing uses the pool. Its groups stay, with the default pool's rule, so that what is
// left in them is still deleted; those without a quorum are restarted. Errors: also busy.
Result<MapChange> remove_pool(const Survey& survey, const std::string& name);
// `node`: as find_node() takes it.
Result<MapChange> label_node(const Survey& survey, std::string_view node, const NodeLabels& labels);
Result<MapChange> label_device(const Survey& survey, const Id128& device, const std::string& device_class);

}  // namespace cairn::cluster
