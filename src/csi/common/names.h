// The names in Cairn that follow from names in Kubernetes. A repeated call finds its resource by them, also after an
// upgrade, so they must never change.
#pragma once

#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"

namespace cairn::csi {

// A prefix is what a token's scope can be. Errors: invalid_argument.
Result<void> check_prefix(std::string_view prefix);

// Short names of lower-case letters, digits and '-' are kept. Others are shortened, and end with '.' and their hash.
std::string name_of_volume(std::string_view prefix, std::string_view csi_name);
std::string name_of_snapshot_clone(std::string_view prefix, std::string_view csi_name);
std::string name_of_file_snapshot(std::string_view csi_name);
// Of the snapshot that exists while a file system is copied to this one.
std::string name_of_copy_snapshot(std::string_view destination);
std::string name_of_target(std::string_view prefix, std::string_view node_name);
std::string prefix_of_targets(std::string_view prefix);

// A node's identity in NVMe. It is not /etc/nvme/hostnqn, which machines from one image often share.
struct NvmeIdentity {
  std::string host_id{};
  std::string nqn{};

  // Equal for nodes of one name in two clusters. Only targets that already allow it use it.
  static NvmeIdentity of(std::string_view driver_name, std::string_view node_name);
  // For one target, whose NQN includes the prefix of the node's cluster.
  static NvmeIdentity scoped(std::string_view driver_name, std::string_view node_name, std::string_view subsystem);
};

// Tells NVMe secrets apart without revealing them. Never empty, even for no secret.
std::string id_of_secret(std::string_view secret);

// 8-4-4-4-12 digits.
std::string uuid_text(const Id128& id);

}  // namespace cairn::csi
