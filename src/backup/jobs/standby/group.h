// Keeps the standbys of a consistency group at one instant.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "backup/jobs/manager_state.h"

namespace cairn::backup {

// Their tombstones are corrupt, so they may have been removed.
void drop_backups_with_tombstones(BackupListing& listing);

using ChainLister = std::function<Task<Result<BackupListing>>(std::string chain, size_t newest)>;

struct GroupSearch {
  std::vector<std::string> own_chains{};
  std::vector<std::pair<std::string, Id128>> other_chains{};  // with their volumes; likely members first
  int64_t since_unix_ns = 0;                                  // older snapshots are ignored
  ChainLister list_other{};
};

struct CompleteGroup {
  std::optional<BackupInfo> backup{};  // the volume's newest one that is not part of an incomplete group
  std::set<Id128> peers{};             // the other volumes of its group
  std::set<Id128> departed_peers{};    // those with a later backup outside the group
  std::string unreadable{};            // the error of a manifest that may complete a newer group
  int64_t waiting_since_unix_ns = 0;   // when the first newer backup was completed, or 0
};

Task<Result<CompleteGroup>> find_complete_group(Repository& repository, GroupSearch search);

// Whether `other` has a copy of another volume of the standby's group. Promotions from before the standby do not count.
bool is_standby_peer(const JobRecord& standby, const JobRecord& other);

// The jobs of promoted peers whose volumes no longer exist.
Task<std::set<Id128>> find_removed_peers(ManagerState& state, const JobRecord& standby);

// Names the peers that cannot reach the standby's instant. Empty if there are none.
// `group` is that of the standby's backup, or empty if the remote has not confirmed it.
std::string describe_group_mismatch(const ManagerState& state, const JobRecord& standby, const CompleteGroup& group,
                                    const std::set<Id128>& removed_jobs);

// The standby's instant, and the differing ones of volumes that were promoted from its remote, whatever their groups.
std::string describe_promoted_instants(const ManagerState& state, const JobRecord& standby);

}  // namespace cairn::backup
