// DATA/rotation: a cluster::RotationMessage that exists from the node's first rotation on. The devices have a copy,
// and its sequence number tells whether their secrets are newer than the data directory's. Everything here blocks.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "node/store/node_record.h"

namespace cairn::node {

inline constexpr const char* kRotationFileName = "rotation";

// Zero: the record has no copy.
uint64_t rotation_sequence(const NodeRecord& record);
// The record keeps the copy that it has if the file is missing, corrupt or older.
void copy_rotation_file(const std::string& directory, NodeRecord& record);
// Before a node stores secrets that it has fetched with a join token.
Result<void> reset_rotation_file(const std::string& directory);
// Keeps a data directory from a backup from undoing a rotation. `record` is of the same node.
Result<void> restore_rotated_secrets(const std::string& directory, const NodeRecord& record);

}  // namespace cairn::node
