// The stored work of replication. A mark names a version, in the index range that has its key:
//
//   commit ──▶ yp pending ──sent──▶ yr recheck, if a late request could spoil the replica ──▶ no mark
//                 └──refused──▶ yf failed, tried again every hour
//
// Invariant: a pending or failed version has exactly that one of the two marks, because the commit that changes its
// state changes them too. A mark may outlive its version.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "object/buckets/buckets.h"
#include "object/commits/commit.h"
#include "object/records.h"
#include "object/replication.h"

namespace cairn::object {

struct ReplicationMark {
  int64_t unix_ns = 0;     // when it was set
  bool may_exist = false;  // at the remote, so the sender looks first
  std::string error{};     // of the last attempt
  // Of the configuration under which it failed; any other is a reason to retry. A pending mark has the number of the
  // scan that set it, 1 if the version has failed or is in doubt, and otherwise 0.
  uint64_t revision = 0;

  std::string encode() const;
  static Result<ReplicationMark> decode(std::string_view bytes);
};

// A scan, a pull or an audit, in the group of the bucket's first range.
struct ReplicationJob {
  std::string bucket_name{};
  int64_t started_unix_ns = 0;  // tells a restarted job from the one that a worker has read
  std::string key{};            // the last one that is done
  VersionId version = kNullVersion;
  PullProgress progress{};
  std::string cursor{};     // of the remote's page on which a pull continues
  uint64_t loss_epoch = 0;  // ReplicationContext::last_loss() when a pull began
  // The paths whose later versions an earlier pull of the bucket had left out, when this one began.
  std::vector<std::string> remotes_ahead{};
  std::string remote_path{};            // the bucket and prefix that a pull reads
  std::optional<PullLimits> earlier{};  // the latest dates of the bucket's earlier pulls that may have added versions

  std::string encode() const;
  static Result<ReplicationJob> decode(std::string_view bytes);
};

// Null: the version is not to be replicated.
const ReplicationRule* replication_rule_for(const BucketConfig& config, std::string_view key,
                                            const ObjectRecord& record);
// Of a new version: pending or none.
ReplicationState first_replication_state(const BucketConfig& config, std::string_view key, const ObjectRecord& record);

// Both change the record's state. The caller stores it in the same commit.
void mark_pending(Commit& commit, Id128 range, std::string_view key, ObjectRecord& record, ReplicationMark mark);
void mark_edited(Commit& commit, const Buckets::Ref& ref, std::string_view key, ObjectRecord& record,
                 int64_t now_unix_ns);

}  // namespace cairn::object
