// What a restore remembers across attempts. It derives all other progress from the state of the cluster.
#pragma once

#include <string>
#include <tuple>
#include <vector>

#include "backup/types.h"

namespace cairn::restore {

// Invariant: it is stored before the driver creates the copy, and until that is published or discarded.
struct StagedCopy {
  backup::SourceKind kind = backup::SourceKind::volume;
  Id128 job{};
  std::string name{};
  std::string backup{};
  std::string driver_state{};

  auto fields(this auto& self) { return std::tie(self.kind, self.job, self.name, self.backup, self.driver_state); }
};

struct Checkpoint {
  Id128 cluster{};
  int64_t completed_unix_ns = 0;   // see BackupLimits
  bool accounts_restored = false;  // no user or group is missing, and no account has failed
  std::vector<StagedCopy> staged{};
  bool pulling = false;         // pulls that the job has started may be running
  std::vector<Id128> pulled{};  // buckets whose pull has passed its checks
  bool had_unreadable = false;  // when the job chose its backups
  // Sorted hashes of the accounts, targets, shares and pulls that it has restored. A missing one has been revoked.
  std::vector<uint64_t> restored{};
  std::vector<uint64_t> key_ids{};  // sorted; of all versions of the encryption keys with saved names

  auto fields(this auto& self) {
    return std::tie(self.cluster, self.completed_unix_ns, self.accounts_restored, self.staged, self.pulling,
                    self.pulled, self.had_unreadable, self.restored, self.key_ids);
  }
};

}  // namespace cairn::restore
