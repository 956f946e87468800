// Bucket replication: its status, which remote a bucket may use, and pulling a bucket back.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"
#include "gateway/s3/names.h"
#include "object/replication.h"

namespace cairn::admin {
namespace {

json bucket_replication_json(const object::ReplicationStatus& status) {
  json failures = json::array();
  for (const object::ReplicationFailure& failure : status.failures)
    failures.push_back({{"key", failure.key}, {"error", failure.error}});
  json pull;
  if (const auto& progress = status.pull) {
    pull = {{"remote", progress->remote},
            {"versions", progress->versions},
            {"bytes", progress->bytes},
            {"failed", progress->failed},
            {"first_failure", progress->first_failure},
            {"finished", progress->finished},
            {"dated", progress->limits != object::PullLimits()},
            {"obstacle", progress->obstacle},
            {"ambiguous", progress->ambiguous},
            {"first_ambiguous", progress->first_ambiguous}};
  }
  return {{"bucket", status.bucket},
          {"configured", status.configured},
          {"remote", status.remote},
          {"allowed_remote", status.allowed_remote},
          {"covers_all", status.covers_all},
          {"pending", status.pending},
          {"failed", status.failed},
          {"truncated", status.truncated},
          {"oldest_pending_unix_ns", status.oldest_pending_unix_ns},
          {"last_error", status.last_error},
          {"failures", std::move(failures)},
          {"scanning", status.scanning},
          {"scanned", status.scanned},
          {"pull", std::move(pull)}};
}

Result<std::string> replication_remote_of(const json& body) {
  TRY(std::string remote, text_member(body, "remote", kMaxNameBytes));
  if (remote.empty()) return Error(Errc::invalid_argument, "'remote' must name a remote; see 'cairn remote list'");
  return remote;
}

Result<object::Replication*> replication_service(const Call& call) {
  if (call.api.objects.replication() == nullptr) return Error(Errc::unsupported, "this node can't replicate buckets");
  return call.api.objects.replication();
}

JsonTask status_after(const Call& call, Result<void> change) {
  if (!change) co_return naming("bucket", call.name, change.error());
  CO_TRY(auto* const replication, replication_service(call));
  CO_TRY(const auto status, naming("bucket", call.name, co_await replication->status(call.name, call.within())));
  co_return bucket_replication_json(status);
}

JsonTask list_replications(const Call& call) {
  CO_TRY(auto* const replication, replication_service(call));
  CO_TRY(const auto statuses, co_await replication->statuses(call.within()));
  co_return json{{"buckets", json_list(statuses, &bucket_replication_json)}};
}

JsonTask enable_replication(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote", "delete_markers"}));
  CO_TRY(const std::string remote, replication_remote_of(body));
  CO_TRY(const auto delete_markers, optional_flag_member(body, "delete_markers"));
  CO_TRY(auto* const replication, replication_service(call));
  CO_TRY(const auto bucket,
         naming("bucket", call.name, co_await call.api.objects.find_bucket(call.name, call.within())));
  // A move is one step, so that a refusal leaves the old rules in force.
  const object::ReplicationConfig& current = bucket->config.replication;
  const bool moves = !current.rules.empty() && current.remote != remote;
  if (!moves) {
    // It checks the remote, which must come first, because versioning can't be switched off again.
    CO_TRY(naming("bucket", call.name, co_await replication->allow(call.name, remote, call.within())));
  }
  const auto enable_versioning = [](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    config.versioning = object::Versioning::enabled;
    return Result<void>();
  };
  CO_TRY(co_await call.api.objects.update_bucket(call.name, enable_versioning, call.within()));
  object::Replication::Rules rules{.destination = remote, .by_administrator = moves, .by_name_only = true};
  rules.rules.push_back({.id = "everything",
                         .enabled = true,
                         .priority = 0,
                         .has_filter = true,
                         .delete_markers = delete_markers.value_or(true),
                         .existing_objects = true,
                         .named_key_objects = true,
                         .destination_arn = "arn:aws:s3:::" + remote});
  co_return co_await status_after(call, co_await replication->configure(call.name, std::move(rules), call.within()));
}

Task<Result<void>> require_no_expiring_backlog(const Call& call) {
  CO_TRY(const auto bucket,
         naming("bucket", call.name, co_await call.api.objects.find_bucket(call.name, call.within())));
  const auto expires = [](const object::LifecycleRule& rule) {
    return rule.enabled && (rule.expire_days || rule.expire_unix_s || rule.noncurrent_days || rule.noncurrent_kept);
  };
  if (std::ranges::none_of(bucket->config.lifecycle, expires)) co_return Result<void>();
  CO_TRY(auto* const replication, replication_service(call));
  CO_TRY(const object::ReplicationStatus status, co_await replication->status(call.name, call.within()));
  if (status.pending + status.failed == 0 && !status.scanning) co_return Result<void>();
  co_return Error(Errc::condition_failed,
                  "the bucket has unsent versions, which its lifecycle rules could then expire; wait with 'cairn "
                  "replication status --wait', move to another remote with 'cairn replication enable', or run "
                  "'cairn replication disable --force'");
}

JsonTask disable_replication(const Call& call) {
  CO_TRY(const bool force, flag_parameter(call.request, "force"));
  if (!force) CO_TRY(co_await require_no_expiring_backlog(call));
  CO_TRY(auto* const replication, replication_service(call));
  co_return co_await status_after(call, co_await replication->allow(call.name, "", call.within()));
}

JsonTask allow_replication(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote"}));
  CO_TRY(const std::string remote, replication_remote_of(body));
  CO_TRY(auto* const replication, replication_service(call));
  co_return co_await status_after(call, co_await replication->allow(call.name, remote, call.within()));
}

JsonTask retry_replication(const Call& call) {
  CO_TRY(auto* const replication, replication_service(call));
  co_return co_await status_after(call, co_await replication->retry(call.name, call.within()));
}

JsonTask resync_replication(const Call& call) {
  CO_TRY(auto* const replication, replication_service(call));
  co_return co_await status_after(call, co_await replication->resync(call.name, call.within()));
}

JsonTask pull_bucket(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote"}));
  CO_TRY(const std::string remote, replication_remote_of(body));
  CO_TRY(auto* const replication, replication_service(call));
  // A wrong remote is reported before a missing bucket, so it leaves none behind.
  Result<void> started = co_await replication->start_pull(call.name, remote, {}, call.within());
  if (started.code() == Errc::not_found) {
    if (const auto valid = s3::check_bucket_name(call.name); !valid)
      co_return Error(Errc::invalid_argument, std::string(valid.error().message()));
    // The replicas carry their ACLs, but not the setting that may have disabled the public ones.
    const object::BucketConfig config{.public_access_block = access::PublicAccessBlock{.ignore_public_acls = true}};
    CO_TRY(
        naming("bucket", call.name, co_await call.api.objects.add_bucket({.name = call.name}, config, call.within())));
    started = co_await replication->start_pull(call.name, remote, {}, call.within());
  }
  co_return co_await status_after(call, std::move(started));
}

JsonTask cancel_pull(const Call& call) {
  CO_TRY(auto* const replication, replication_service(call));
  co_return co_await status_after(call, co_await replication->cancel_pull(call.name, call.within()));
}

JsonTask show_replication(const Call& call) { return status_after(call, {}); }

}  // namespace

std::vector<Route> replication_routes() {
  return {
      {"GET", "/v1/replication", kViewers, &list_replications},
      {"GET", "/v1/buckets/{}/replication", kViewers, &show_replication},
      {"POST", "/v1/buckets/{}/replication", kAdministrators, &enable_replication, Input::body},
      {"DELETE", "/v1/buckets/{}/replication", kAdministrators, &disable_replication, Input::query},
      {"POST", "/v1/buckets/{}/replication/allow", kAdministrators, &allow_replication, Input::body},
      {"POST", "/v1/buckets/{}/replication/retry", kOperators, &retry_replication},
      {"POST", "/v1/buckets/{}/replication/resync", kOperators, &resync_replication},
      {"POST", "/v1/buckets/{}/replication/pull", kAdministrators, &pull_bucket, Input::body},
      {"DELETE", "/v1/buckets/{}/replication/pull", kAdministrators, &cancel_pull},
  };
}

}  // namespace cairn::admin
