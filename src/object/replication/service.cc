#include "object/replication/service.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "object/keys.h"
#include "object/replication/prefix_owner.h"
#include "object/replication/remote_versions.h"
#include "object/replication/send/nested_keys.h"
#include "remote/overlap.h"
#include "remote/registry.h"

namespace cairn::object {
namespace {

// The latest dates up to which this pull or an earlier one may have added versions.
std::optional<PullLimits> dates_reached(const std::optional<ReplicationJob>& pull) {
  if (!pull) return std::nullopt;
  // An unfinished one's count proves nothing: a step that is in flight may go on importing after a cancellation.
  if (pull->progress.finished && pull->progress.versions + pull->progress.failed == 0) return pull->earlier;
  const PullLimits& own = pull->progress.limits;
  const PullLimits earlier = pull->earlier.value_or(own);
  const auto later = [](int64_t a, int64_t b) { return a == 0 || b == 0 ? 0 : std::max(a, b); };
  return PullLimits{later(own.before_unix_ns, earlier.before_unix_ns), later(own.as_of_unix_ns, earlier.as_of_unix_ns)};
}

// A pull with a date leaves its remote ahead of the bucket, until one without a date has fetched every version.
std::vector<std::string> remotes_ahead_after(const std::optional<ReplicationJob>& pull) {
  if (!pull) return {};
  std::vector<std::string> ahead = pull->remotes_ahead;
  const PullProgress& progress = pull->progress;
  const bool is_dated = progress.limits != PullLimits();
  if (is_dated || (progress.finished && progress.failed == 0)) std::erase(ahead, pull->remote_path);
  if (is_dated) ahead.push_back(pull->remote_path);
  return ahead;
}

// The new number outdates the links of senders and pulls, since the remote's URL can then change.
Result<void> clear_rules(ReplicationConfig& config) {
  config = {.allowed_remote = config.allowed_remote, .scan = config.scan + (config.rules.empty() ? 0 : 1)};
  return {};
}

Result<void> require_rules(const ReplicationConfig& config) {
  if (!config.rules.empty()) return {};
  return Error(Errc::condition_failed, "the bucket has no replication rules; see 'cairn replication enable'");
}

Error remote_not_allowed(std::string_view bucket) {
  return {Errc::permission_denied, fmt::format("the bucket may not replicate to this destination; the administrator "
                                               "allows one with 'cairn replication allow {} --remote NAME'",
                                               bucket)};
}

remote::Location location_of_remote(const std::vector<remote::Remote>& remotes, std::string_view name) {
  const auto found =
      std::ranges::find_if(remotes, [&](const remote::Remote& each) { return each.settings.name == name; });
  return found == remotes.end() ? remote::Location()
                                : remote::parse_url(found->settings.url).value_or(remote::Location());
}

// Without the host, because a server can have several names and ports.
std::string path_of_remote(const std::vector<remote::Remote>& remotes, std::string_view name) {
  const remote::Location location = location_of_remote(remotes, name);
  return location.bucket + "/" + location.prefix;
}

// For a bucket that was empty just before it got the `committed` rules. It needs a scan only if a write has come
// between. If this is interrupted, the bucket shows as partly covered.
Task<Result<void>> cover_empty_bucket(ReplicationContext* context, std::string bucket, ReplicationConfig committed,
                                      CallContext call) {
  // Their commit has fenced off the writes that follow the old rules.
  CO_TRY(const ListResult first, co_await context->store.list_versions(bucket, {.max_keys = 1}, call));
  const auto cover = [&](BucketInfo& /*info*/, BucketConfig& config) -> Result<void> {
    if (config.replication != committed) return {};
    config.replication.scans_all = true;
    if (!first.objects.empty() || first.truncated) ++config.replication.scan;
    return {};
  };
  CO_TRY(co_await context->store.update_bucket(bucket, cover, call));
  co_return Result<void>();
}

}  // namespace

void ReplicationService::start(const ReplicationOptions& options, LocalGroups local_groups) {
  ASSERT(!worker_);
  context_.options = options;
  context_.buffer_bytes.give(2 * options.buffer_bytes);
  worker_.emplace(context_, *this, std::move(local_groups));
}

Task<Result<std::optional<ReplicationJob>>> ReplicationService::read_job(std::string_view tag, Id128 bucket,
                                                                         CallContext context) {
  CO_TRY(const auto bytes, co_await core_.client.kv_get(core_.client.group_of_key(bucket),
                                                        keys::space_prefix(tag, bucket), core_.call(context)));
  if (!bytes) co_return std::optional<ReplicationJob>();
  CO_TRY(ReplicationJob job, ReplicationJob::decode(*bytes));
  co_return std::optional(std::move(job));
}

Task<Result<std::optional<ReplicationJob>>> ReplicationService::last_pull(Id128 bucket, CallContext context) {
  for (const std::string_view tag : {keys::kPulls, keys::kFinishedPulls}) {
    CO_TRY(const auto job, co_await read_job(tag, bucket, context));
    if (job) co_return job;
  }
  co_return std::optional<ReplicationJob>();
}

Task<Result<void>> ReplicationService::require_not_ahead(Id128 bucket, std::string remote, CallContext context) {
  CO_TRY(const auto pull, co_await last_pull(bucket, context));
  const std::vector<std::string> ahead = remotes_ahead_after(pull);
  if (ahead.empty()) co_return Result<void>();
  CO_TRY(const auto remotes, co_await context_.remotes.list(core_.call(context)));
  if (std::ranges::count(ahead, path_of_remote(remotes, remote)) > 0) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("the bucket was restored to an earlier date, and later versions would stay current at remote '{}'; "
                    "register another remote with a new prefix, or fetch them all with 'cairn replication pull'",
                    remote));
  }
  co_return Result<void>();
}

Task<Result<void>> ReplicationService::change(std::string bucket, std::function<Result<void>(ReplicationConfig&)> edit,
                                              CallContext context) {
  const auto apply = [&](BucketInfo& /*info*/, BucketConfig& config) { return edit(config.replication); };
  CO_TRY(co_await context_.store.update_bucket(std::move(bucket), apply, context));
  co_return Result<void>();
}

Task<Result<std::string>> ReplicationService::place_of(std::string remote, CallContext context) {
  const auto found = co_await context_.remotes.get(std::move(remote), core_.call(context));
  if (!found && found.code() != Errc::not_found) co_return found.error();
  co_return found ? found->id.to_string() + found->settings.url : "";
}

Task<Result<void>> ReplicationService::reserve(std::string bucket, std::string remote, std::string checked,
                                               CallContext context) {
  std::string before;
  const auto take = [&](ReplicationConfig& config) {
    before = std::exchange(config.allowed_remote, remote);
    return Result<void>();
  };
  CO_TRY(co_await change(bucket, take, context));
  Result<void> held = co_await require_unshared(bucket, remote, context);
  const Result<std::string> place = co_await place_of(remote, context);
  if (!place) held = place.error();
  if (place && *place != checked)
    held =
        Error(Errc::condition_failed, fmt::format("remote '{}' has changed while it was checked; try again", remote));
  if (held) co_return held;
  const auto give_back = [&](ReplicationConfig& config) {
    if (config.allowed_remote == remote) config.allowed_remote = before;
    return Result<void>();
  };
  CO_TRY(co_await change(std::move(bucket), give_back, context));
  co_return held;
}

// The keys of two buckets would mix, and a pull would hand the objects of one to the owner of the other.
Task<Result<void>> ReplicationService::require_unshared(std::string bucket, std::string remote, CallContext context) {
  CO_TRY(const auto remotes, co_await context_.remotes.list(core_.call(context)));
  const std::string wanted = path_of_remote(remotes, remote);
  const auto replicas = std::ranges::find_if(remotes, [&](const auto& each) { return each.settings.name == remote; });
  for (const remote::Remote& other : remotes) {
    if (replicas != remotes.end()) CO_TRY(remote::require_backups_apart(other, *replicas));
  }
  CO_TRY(const std::vector<BucketInfo> buckets, co_await context_.store.list_buckets(context));
  for (const BucketInfo& info : buckets) {
    const Result<BucketPtr> other = co_await context_.store.find_bucket(info.name, {context.deadline, context.cancel});
    if (info.name == bucket || other.code() == Errc::not_found) continue;
    if (!other) co_return other.error();
    const auto overlaps = [&](const std::string& name) {
      const std::string taken = path_of_remote(remotes, name);
      return !name.empty() && (taken.starts_with(wanted) || wanted.starts_with(taken));
    };
    const ReplicationConfig& config = (*other)->config.replication;
    if (!overlaps(config.allowed_remote) && !overlaps(config.remote)) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("remote '{}' is assigned to bucket '{}', or overlaps its remote if both hosts are one "
                                "server; register one with another bucket or prefix",
                                remote, info.name));
  }
  co_return Result<void>();
}

Task<Result<bool>> ReplicationService::has_pulled(BucketPtr bucket, std::string remote, CallContext context) {
  CO_TRY(const auto pull, co_await pull_of(bucket->info.name, context));
  CO_TRY(const auto job, co_await last_pull(bucket->id, context));
  CO_TRY(const auto remotes, co_await context_.remotes.list(core_.call(context)));
  // The remote's URL may have changed since.
  co_return pull && pull->remote == remote&& job && job->remote_path == path_of_remote(remotes, remote);
}

Task<Result<void>> ReplicationService::claim_remote(BucketPtr bucket, std::string remote, CallContext context) {
  CO_TRY(const bool pulled, co_await has_pulled(bucket, remote, context));
  const auto link = co_await context_.connect(std::move(bucket), std::move(remote), context);
  Result<void> claimed;
  if (link) claimed = co_await claim_prefix(&*link, pulled);
  // If the remote is down or full, the first sender writes a missing record.
  if (claimed.code() != Errc::condition_failed && claimed.code() != Errc::permission_denied) co_return Result<void>();
  co_return Error(Errc::condition_failed, claimed.error().message());
}

Task<Result<void>> ReplicationService::check_remote(BucketPtr bucket, std::string remote, CallContext context) {
  CO_TRY(const ReplicationLink link, co_await context_.connect(bucket, remote, context));
  if (bucket->config.replication.allowed_remote != remote)
    CO_TRY(co_await require_unshared(link.name(), remote, context));
  CO_TRY(require_unreserved_prefix(link));
  CO_TRY(const bool pulled, co_await has_pulled(bucket, remote, context));
  Result<void> fits = co_await require_remote_versioning(&link);
  if (fits) fits = co_await require_prefix_unused(&link);
  if (fits && !pulled)
    fits = co_await require_no_other_owner(&link, bucket->config.replication.allowed_remote == remote);
  if (fits && bucket->config.object_lock) {
    const auto lock = co_await link.client->lock_configuration(context.cancel);
    if (!lock) fits = lock.error();
    if (lock && !lock->enabled)
      fits = Error(Errc::condition_failed,
                   fmt::format("the bucket has object lock, so the bucket of remote '{}' needs it too", remote));
  }
  // The remote's codes would read as if they were about the caller's request.
  co_return fits ? fits : Error(Errc::condition_failed, describe_failure(fits.error()));
}

Task<Result<void>> ReplicationService::allow(std::string bucket, std::string remote, CallContext context) {
  if (!remote.empty()) {
    CO_TRY(const BucketPtr found, co_await context_.store.find_bucket(bucket, context));
    CO_TRY(co_await require_not_ahead(found->id, remote, context));
    CO_TRY(const std::string place, co_await place_of(remote, context));
    CO_TRY(co_await check_remote(found, remote, context));
    if (found->config.replication.rules.empty()) CO_TRY(co_await reserve(bucket, remote, place, context));
  }
  const auto edit = [&](ReplicationConfig& config) -> Result<void> {
    if (!remote.empty() && !config.rules.empty() && config.remote != remote)
      return Error(Errc::condition_failed,
                   fmt::format("the bucket has rules for remote '{}'; move it with 'cairn replication enable', or "
                               "remove them with 'cairn replication disable'",
                               config.remote));
    config.allowed_remote = remote;
    return config.remote != remote ? clear_rules(config) : Result<void>();
  };
  co_return co_await change(std::move(bucket), edit, context);
}

Task<Result<std::string>> ReplicationService::choose_remote(BucketPtr bucket, const Rules* rules, CallContext context) {
  CO_TRY(const auto remotes, co_await context_.remotes.list(core_.call(context)));
  const std::string& allowed = bucket->config.replication.allowed_remote;
  std::vector<std::string> by_bucket;
  for (const remote::Remote& each : remotes) {
    const std::string& name = each.settings.name;
    if (!rules->by_administrator && name != allowed) continue;
    if (name == rules->destination) co_return name;
    if (!rules->by_name_only && location_of_remote(remotes, name).bucket == rules->destination)
      by_bucket.push_back(name);
  }
  if (std::ranges::count(by_bucket, allowed) > 0) co_return allowed;
  if (by_bucket.size() == 1) co_return by_bucket.front();
  // Users don't learn which remotes there are.
  if (!rules->by_administrator) co_return remote_not_allowed(bucket->info.name);
  if (by_bucket.empty())
    co_return Error(Errc::invalid_argument,
                    fmt::format("there is no remote '{}'; register it with 'cairn remote create'", rules->destination));
  co_return Error(Errc::invalid_argument,
                  fmt::format("several remotes have a bucket '{}'; name the remote instead", rules->destination));
}

Task<Result<void>> ReplicationService::configure(std::string bucket, Rules rules, CallContext context) {
  if (rules.rules.empty()) {
    co_return co_await change(std::move(bucket), &clear_rules, context);
  }
  CO_TRY(const BucketPtr found, co_await context_.store.find_bucket(bucket, context));
  CO_TRY(const std::string remote, co_await choose_remote(found, &rules, context));
  const bool enables = std::ranges::any_of(rules.rules, &ReplicationRule::enabled);
  if (enables) CO_TRY(co_await require_not_ahead(found->id, remote, context));
  CO_TRY(const std::string place, co_await place_of(remote, context));
  // Rules can be changed while their remote is down.
  if (found->config.replication.remote != remote) CO_TRY(co_await check_remote(found, remote, context));
  if (rules.by_administrator && found->config.replication.allowed_remote != remote) {
    CO_TRY(co_await reserve(bucket, remote, place, context));
  } else if (enables) {
    // A restore, or a reservation that was interrupted, allows a remote without this check.
    const Result<void> unshared = co_await require_unshared(bucket, remote, context);
    if (unshared.code() == Errc::condition_failed && !rules.by_administrator) co_return remote_not_allowed(bucket);
    CO_TRY(unshared);
  }
  const ReplicationConfig& before = found->config.replication;
  // A restore leaves disabled rules.
  if (enables && (rules.by_administrator || before.remote != remote ||
                  std::ranges::none_of(before.rules, &ReplicationRule::enabled)))
    CO_TRY(co_await claim_remote(found, remote, context));
  CO_TRY(const auto scan, co_await read_job(keys::kReplicationScans, found->id, context));
  CO_TRY(const ListResult first, co_await context_.store.list_versions(bucket, {.max_keys = 1}, context));
  const bool asks = std::ranges::any_of(
      rules.rules, [](const ReplicationRule& rule) { return rule.enabled && rule.existing_objects == true; });
  ReplicationConfig committed;
  const auto edit = [&](ReplicationConfig& config) -> Result<void> {
    // Also for the administrator: once the permission is gone, the remote may have moved.
    if (config.allowed_remote != remote) return remote_not_allowed(bucket);
    config.role = rules.role;
    if (config.remote != remote || config.rules != rules.rules) {
      const bool resyncs = scan && config.scans_all && config.remote == remote;
      if (resyncs || asks || (!config.remote.empty() && config.remote != remote)) ++config.scan;
      config.scans_all = resyncs;
      config.remote = remote;
      config.rules = rules.rules;
    }
    committed = config;
    return {};
  };
  CO_TRY(co_await change(bucket, edit, context));
  if (asks || committed.scans_all || !first.objects.empty()) co_return Result<void>();
  co_return co_await cover_empty_bucket(&context_, std::move(bucket), std::move(committed), context);
}

// Any new revision of the configuration makes the failed marks due.
Task<Result<void>> ReplicationService::retry(std::string bucket, CallContext context) {
  return change(std::move(bucket), &require_rules, context);
}

Task<Result<void>> ReplicationService::resync(std::string bucket, CallContext context) {
  const auto edit = [](ReplicationConfig& config) {
    ++config.scan;
    config.scans_all = true;
    return require_rules(config);
  };
  return change(std::move(bucket), edit, context);
}

Task<Result<void>> ReplicationService::start_pull(std::string bucket, std::string remote, PullLimits limits,
                                                  CallContext context) {
  CO_TRY(co_await context_.connect(nullptr, remote, context));
  CO_TRY(const Buckets::Ref ref, co_await context_.buckets.resolve(bucket, context));
  CO_TRY(const ListResult first, co_await context_.store.list_versions(bucket, {.max_keys = 1}, context));
  CO_TRY(const auto last, co_await last_pull(ref.id, context));
  CO_TRY(const auto remotes, co_await context_.remotes.list(core_.call(context)));
  const std::optional<PullLimits> reached = dates_reached(last);
  if (reached && reached->reaches_beyond(limits))
    co_return Error(Errc::condition_failed,
                    "an earlier pull may have added versions after that date; "
                    "save and verify what only this bucket has, then remove the bucket, and restore again");
  if (!first.objects.empty() && ref.config().replication.allowed_remote != remote &&
      (!last || last->progress.remote != remote || last->remote_path != path_of_remote(remotes, remote))) {
    const Result<void> unshared = co_await require_unshared(bucket, remote, context);
    if (unshared.code() == Errc::condition_failed)
      co_return Error(Errc::condition_failed, fmt::format("remote '{}' is in use for other data, which would mix with "
                                                          "this bucket's objects; pull it into a new bucket",
                                                          remote));
    CO_TRY(unshared);
  }
  const auto enable = [](BucketInfo& /*info*/, BucketConfig& config) {
    config.versioning = Versioning::enabled;
    return Result<void>();
  };
  if (ref.config().versioning == Versioning::off)
    CO_TRY(co_await context_.store.update_bucket(bucket, enable, context));
  const std::string key = keys::space_prefix(keys::kPulls, ref.id);
  Commit commit;
  commit.require_present(Guard::bucket, keys::bucket_state(ref.id));
  commit.require_absent(Guard::record, key);
  commit.put(key, ReplicationJob{.bucket_name = bucket,
                                 .started_unix_ns = core_.wall.unix_ns(),
                                 .progress = {.remote = remote, .limits = limits},
                                 .remotes_ahead = remotes_ahead_after(last),
                                 .remote_path = path_of_remote(remotes, remote),
                                 .earlier = reached}
                      .encode());
  commit.erase(keys::space_prefix(keys::kFinishedPulls, ref.id));
  CO_TRY(const auto blocked, co_await commit.run_repeatable(core_, ref.group, mem::Purpose::client, context.deadline));
  if (!blocked) co_return Result<void>();
  CO_TRY(const auto running, co_await pull_of(bucket, context));
  if (running && running->remote == remote && running->limits == limits) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      fmt::format(
          "the bucket is being pulled from another remote or date; wait, or run 'cairn replication cancel-pull {}'",
          bucket));
}

Task<Result<std::optional<PullProgress>>> ReplicationService::pull_of(std::string bucket, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await context_.buckets.resolve(std::move(bucket), context));
  for (const std::string_view tag : {keys::kPulls, keys::kFinishedPulls}) {
    CO_TRY(auto job, co_await read_job(tag, ref.id, context));
    if (!job || (tag == keys::kFinishedPulls && !job->progress.finished)) continue;
    job->progress.precedes_loss = job->progress.finished && job->loss_epoch < context_.last_loss();
    job->progress.started_unix_ns = job->started_unix_ns;
    job->progress.reached = dates_reached(job);
    co_return std::optional(job->progress);
  }
  co_return std::optional<PullProgress>();
}

Task<Result<void>> ReplicationService::cancel_pull(std::string bucket, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await context_.buckets.resolve(std::move(bucket), context));
  const std::string key = keys::space_prefix(keys::kPulls, ref.id);
  for (;;) {
    CO_TRY(const auto stored, co_await core_.client.kv_get(ref.group, key, core_.call(context)));
    if (!stored) co_return Result<void>();
    Commit commit;
    commit.require_unchanged(Guard::record, key, stored);
    commit.erase(key);
    // Its dates still describe what the bucket has.
    commit.put(keys::space_prefix(keys::kFinishedPulls, ref.id), *stored);
    CO_TRY(const auto blocked, co_await commit.run(core_.client, ref.group, mem::Purpose::internal, context.deadline));
    if (!blocked) co_return Result<void>();
  }
}

}  // namespace cairn::object
