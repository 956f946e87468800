// Tells the backups from before a data loss from the later ones, which may hold zeroes in place of the lost data.
#pragma once

#include <cstdint>
#include <tuple>

#include "backup/types.h"
#include "file/codec.h"

namespace cairn::backup {

// In a backup's copy of the snapshot's labels. Losses have no date, so an existing snapshot may be older than one.
inline constexpr const char* kUploadedAfterLossLabel = "cairn/uploaded-after-loss";
inline constexpr const char* kUploadedAfterLossWarning =
    "its pool lost data before the upload; if the snapshot is older than that loss, the backup may lack data";

// Snapshot::last_loss at the upload. The identity of a volume's or file system's snapshot ends with it.
inline uint64_t last_loss_of_backup(const BackupInfo& info) {
  const std::string_view identity = info.snapshot.identity;
  uint64_t epoch = 0;
  if (info.source.kind == SourceKind::configuration || identity.size() < sizeof(epoch)) return 0;
  return file::decode(identity.substr(identity.size() - sizeof(epoch)), epoch) ? epoch : 0;
}

// A restore prefers the highest. Of two backups of one snapshot, that is the one from before a loss.
inline auto restore_rank(const BackupInfo& info) {
  return std::tuple(info.snapshot.created_unix_ns, UINT64_MAX - last_loss_of_backup(info), info.completed_unix_ns,
                    info.sequence, std::string_view(info.chain));
}

}  // namespace cairn::backup
