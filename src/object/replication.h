// Replication: the state and the administration of bucket replication, and the way back after a loss
// (docs/design/backups.md). ObjectStore::replication() returns it. Any reactor of any node answers for the whole
// cluster.
//
// The rules are part of BucketConfig, so restoring a bucket's configuration restores them. To restore its objects:
//
//   CO_TRY(co_await replication.start_pull(name, config.replication.remote, {}, context));
//   ...
//   CO_TRY(const auto progress, co_await replication.pull_of(name, context));   // until progress->finished
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <string_view>
#include "object/object_store.h"

namespace cairn::object {

// A source sends this header with the request that makes a replica. Other servers ignore it.
inline constexpr std::string_view kReplicaHeader = "x-cairn-replica";
// Errors: invalid_argument.
Result<ImportedVersion> parse_replica_header(std::string_view value);
// Responses about a replica have VersionReplication::origin in this one.
inline constexpr std::string_view kReplicaOriginHeader = "x-cairn-origin";
// A replica's id or time is not trusted if it is further ahead.
inline constexpr Duration kMaxReplicaClockLead = seconds(86'400);

// What a pull leaves out. 0: no limit.
struct PullLimits {
  int64_t before_unix_ns = 0;  // versions that their source made later
  int64_t as_of_unix_ns = 0;   // all that reached the remote later

  bool operator==(const PullLimits&) const = default;
  bool reaches_beyond(const PullLimits& wanted) const {
    const auto exceeds = [](int64_t date, int64_t limit) { return limit != 0 && (date == 0 || date > limit); };
    return exceeds(before_unix_ns, wanted.before_unix_ns) || exceeds(as_of_unix_ns, wanted.as_of_unix_ns);
  }
};

struct PullProgress {
  std::string remote{};
  uint64_t versions = 0;  // that the bucket now has, with delete markers
  uint64_t bytes = 0;
  uint64_t failed = 0;  // versions that can't be pulled. A new pull tries them again.
  std::string first_failure{};
  bool finished = false;
  std::string obstacle{};  // why it waits; it continues by itself
  PullLimits limits{};
  uint64_t ambiguous = 0;  // keys whose current version is uncertain, because their versions arrived out of order
  std::string first_ambiguous{};
  bool precedes_loss = false;  // the cluster has lost data since it finished
  int64_t started_unix_ns = 0;
  std::optional<PullLimits> reached{};  // the latest dates up to which it or an earlier one may have added versions
};

struct ReplicationFailure {
  std::string key{};
  std::string error{};
};

struct ReplicationStatus {
  std::string bucket{};
  bool configured = false;  // it has an enabled rule
  std::string remote{};
  std::string allowed_remote{};
  // The rules have no filter, and also cover the objects that are older than they are. No version is a replica.
  bool covers_all = false;
  // Versions and delete markers. Counting stops at a limit, and then sets `truncated`.
  uint64_t pending = 0;
  uint64_t failed = 0;
  bool truncated = false;
  int64_t oldest_pending_unix_ns = 0;          // 0: nothing is pending
  std::string last_error{};                    // why pending versions wait; else why one has failed; else empty
  std::vector<ReplicationFailure> failures{};  // the first few
  bool scanning = false;                       // a scan runs, or pending versions may be older than they seem
  uint64_t scanned = 0;
  std::optional<PullProgress> pull{};
  bool has_lost_replicas = false;  // an audit has missed versions at the remote; `last_error` says so
};

class Replication {
 public:
  virtual ~Replication() = default;

  // Errors of all: Reason::no_bucket; invalid_argument and condition_failed, with a message for the user.
  virtual Task<Result<ReplicationStatus>> status(std::string bucket, CallContext context) = 0;
  // Of every bucket, also of those without rules. One that can't be read has only its name and `last_error`.
  virtual Task<Result<std::vector<ReplicationStatus>>> statuses(CallContext context) = 0;

  // Lets the bucket's owner name this remote in rules. Empty: none, which also removes the rules.
  // It is refused while the bucket has rules for another remote.
  virtual Task<Result<void>> allow(std::string bucket, std::string remote, CallContext context) = 0;
  // Replaces the rules; without any, replication ends. `destination` names a remote, or a remote's bucket. The
  // administrator needs no allow(). Errors also: permission_denied.
  struct Rules {
    std::string destination{};
    std::string role{};
    std::vector<ReplicationRule> rules{};
    bool by_administrator = false;
    bool by_name_only = false;  // `destination` does not match a remote's bucket
  };
  virtual Task<Result<void>> configure(std::string bucket, Rules rules, CallContext context) = 0;
  // Tries the failed versions again now. They count as pending until then.
  virtual Task<Result<void>> retry(std::string bucket, CallContext context) = 0;
  // Checks in the background every version that a rule matches, and sends those that the remote lacks.
  virtual Task<Result<void>> resync(std::string bucket, CallContext context) = 0;

  // Copies all versions and delete markers of the remote into the bucket, which must exist, and enables versioning if
  // that is off. It runs in the background and survives restarts. Versions that the bucket has are kept. While a pull
  // from that remote with those limits is unfinished, this does nothing.
  virtual Task<Result<void>> start_pull(std::string bucket, std::string remote, PullLimits limits,
                                        CallContext context) = 0;
  // Of the last pull, if there was one.
  virtual Task<Result<std::optional<PullProgress>>> pull_of(std::string bucket, CallContext context) = 0;
  virtual Task<Result<void>> cancel_pull(std::string bucket, CallContext context) = 0;
};

}  // namespace cairn::object
