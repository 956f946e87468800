// A volume or a file system of Cairn, and the labels in which the driver keeps all its state.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/resource_labels.h"
#include "csi/common/handles.h"

namespace cairn::csi {

// The name in the request that created it.
inline constexpr const char* kNameLabel = "csi/name";
// The handle of the volume or snapshot that it was cloned from.
inline constexpr const char* kSourceLabel = "csi/source";
// Present on a clone that serves as a snapshot.
inline constexpr const char* kSnapshotLabel = "csi/snapshot";
// The size that its creation ends with. A clone starts with that of its source.
inline constexpr const char* kBytesLabel = "csi/bytes";
// Present on a volume without a source until it is first attached.
inline constexpr const char* kUnusedLabel = "csi/unused";
// The pool's `last_loss` when it, or its source, was first attached. After a later loss, it may only look unwritten.
inline constexpr const char* kFirstUseLabel = "csi/loss-at-first-use";
// Set on a file system before the last check for snapshots, and read after taking one. So of two controllers that
// delete it and snapshot it at once, at least one fails.
inline constexpr const char* kDeletingLabel = "csi/deleting";

struct FileSnapshot {
  std::string name{};
  int64_t created_unix_ns = 0;
  bool automatic = false;  // made by a schedule or a backup; unknown in a list of file systems
};

struct Resource {
  VolumeHandle handle{};
  std::string pool{};
  uint64_t bytes = 0;        // 0: a file system without a quota
  uint32_t block_bytes = 1;  // 1: a file system
  int64_t created_unix_ns = 0;
  ResourceLabels labels{};
  std::vector<std::string> targets{};
  std::vector<std::string> exports{};  // networks
  std::vector<FileSnapshot> snapshots{};
  uint16_t nfs_port = 0;  // of the node that has described it; 0: unknown

  std::string label(const char* name) const { return labels.contains(name) ? labels.at(name) : ""; }
  bool is_snapshot() const { return labels.contains(kSnapshotLabel); }
  // These two labels are Cairn's.
  bool is_complete_copy() const { return labels.contains("cairn/copy-of") && !labels.contains("cairn/copy-position"); }
};

// Cairn exports a new file system to these.
inline bool is_loopback_export(const std::string& network) { return network == "127.0.0.0/8" || network == "::1/128"; }

}  // namespace cairn::csi
