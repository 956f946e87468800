// ReplicationService: one reactor's implementation of Replication, and the owner of its worker.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "object/replication.h"
#include "object/replication/worker.h"

namespace cairn::object {

class ReplicationService final : public Replication {
 public:
  ReplicationService(Core& core, ObjectStore& store, Buckets& buckets, Objects& objects, Registry& registry)
      : core_(core), context_{core, store, buckets, objects, ReplicationMetrics(registry)} {}

  // Once.
  void start(const ReplicationOptions& options, LocalGroups local_groups);

  Task<Result<ReplicationStatus>> status(std::string bucket, CallContext context) override;
  Task<Result<std::vector<ReplicationStatus>>> statuses(CallContext context) override;
  Task<Result<void>> allow(std::string bucket, std::string remote, CallContext context) override;
  Task<Result<void>> configure(std::string bucket, Rules rules, CallContext context) override;
  Task<Result<void>> retry(std::string bucket, CallContext context) override;
  Task<Result<void>> resync(std::string bucket, CallContext context) override;
  Task<Result<void>> start_pull(std::string bucket, std::string remote, PullLimits limits,
                                CallContext context) override;
  Task<Result<std::optional<PullProgress>>> pull_of(std::string bucket, CallContext context) override;
  Task<Result<void>> cancel_pull(std::string bucket, CallContext context) override;

 private:
  Task<Result<std::optional<ReplicationJob>>> read_job(std::string_view tag, Id128 bucket, CallContext context);
  // Unlike pull_of(), it also returns a cancelled pull, as unfinished.
  Task<Result<std::optional<ReplicationJob>>> last_pull(Id128 bucket, CallContext context);
  Task<Result<void>> require_not_ahead(Id128 bucket, std::string remote, CallContext context);
  Task<Result<void>> count_marks(std::string prefix, uint64_t revision, ReplicationStatus* status, CallContext context);
  // The name of the remote that the rules mean, if their author may use it.
  Task<Result<std::string>> choose_remote(BucketPtr bucket, const Rules* rules, CallContext context);
  Task<Result<void>> require_unshared(std::string bucket, std::string remote, CallContext context);
  Task<Result<bool>> has_pulled(BucketPtr bucket, std::string remote, CallContext context);
  // Records the bucket as the prefix's owner, in place of another only after a pull.
  Task<Result<void>> claim_remote(BucketPtr bucket, std::string remote, CallContext context);
  Task<Result<void>> check_remote(BucketPtr bucket, std::string remote, CallContext context);
  // Allows the remote before any rule uses it. Of two buckets that race for one, at least one fails.
  // `checked` is the place_of() that its checks have seen.
  Task<Result<void>> reserve(std::string bucket, std::string remote, std::string checked, CallContext context);
  // Empty: there is no such remote.
  Task<Result<std::string>> place_of(std::string remote, CallContext context);
  Task<Result<void>> change(std::string bucket, std::function<Result<void>(ReplicationConfig&)> edit,
                            CallContext context);

  Core& core_;
  ReplicationContext context_;
  std::optional<ReplicationWorker> worker_;
};

}  // namespace cairn::object
