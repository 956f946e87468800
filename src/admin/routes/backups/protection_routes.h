// What has an off-site copy: the backups of volumes and file systems, and the replicas of buckets.
#pragma once

#include <set>
#include <span>
#include <string>

#include "admin/requests/page.h"
#include "backup/backup_manager.h"
#include "object/replication.h"

namespace cairn::admin {

// `local_remotes`: the names of those that lead to a bucket of this cluster.
nlohmann::json protection_report(std::span<const backup::Protection> sources,
                                 std::span<const object::ReplicationStatus> buckets, int64_t now_unix_ns,
                                 bool summary_only, Page page = {}, const std::set<std::string>& local_remotes = {});

}  // namespace cairn::admin
