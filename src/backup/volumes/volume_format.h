// What a volume's backup stores. docs/internals/backup-volumes.md specifies these bytes, which later releases must
// read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "backup/tree/tree.h"
#include "backup/types.h"
#include "block/limits.h"

namespace cairn::backup {

struct VolumeAttributes {
  uint64_t bytes = 0;
  uint32_t block_bytes = 512;
  std::string pool{};
  block::Limits limits{};
  uint32_t width = 0;  // 0: the user has not chosen one

  std::string encode() const;
  // Errors: invalid_argument, for another kind of backup; unsupported; corrupt.
  static Result<VolumeAttributes> of(const BackupInfo& backup);
};

struct VolumeSnapshotIdentity {
  uint64_t family = 0;
  uint32_t layer = 0;
  int64_t created_unix_ns = 0;
  uint64_t last_loss = 0;  // a later loss may have changed the snapshot's content

  std::string encode() const;
  static std::optional<VolumeSnapshotIdentity> decode(std::string_view bytes);
};

std::string volume_block_key(uint64_t index);
// The offset of an entry that was scanned with its data. Errors: corrupt, unless it is a block of such a volume.
Result<uint64_t> volume_block_offset(const Entry& entry, uint64_t volume_bytes);

}  // namespace cairn::backup
