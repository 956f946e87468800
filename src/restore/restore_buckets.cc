// Buckets, and the objects of those that were replicated.
//
// Replication rules come back disabled, because the original may still write to their remote. Lifecycle rules wait for
// the pull: they would misjudge a key of which only some versions have arrived.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "object/records.h"
#include "object/replication.h"
#include "reactor/backoff.h"
#include "remote/registry.h"
#include "restore/capture.h"
#include "restore/records.h"
#include "restore/replica_sample.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

// The checkpoint has 64 KiB.
constexpr size_t kMaxRememberedPulls = 1024;

// What the saved rules did not send.
std::vector<std::string_view> omitted_by_rules(object::ReplicationConfig config) {
  using Rule = object::ReplicationRule;
  if (config.rules.empty()) return {};
  std::erase_if(config.rules, [](const Rule& rule) { return !rule.enabled; });
  if (config.rules.empty()) return {"changes since the saved cluster's rules were disabled"};
  const auto all = [&](auto holds) { return std::ranges::all_of(config.rules, holds); };
  std::vector<std::string_view> omitted;
  if (all([](const Rule& rule) { return !rule.prefix.value_or("").empty() || !rule.tags.empty(); }))
    omitted.emplace_back("objects outside the rules' filters");
  if (!config.scans_all && !all([](const Rule& rule) { return rule.existing_objects == true; }))
    omitted.emplace_back("objects older than the rules");
  if (!all([](const Rule& rule) { return rule.named_key_objects == true; })) omitted.emplace_back("SSE-KMS objects");
  if (!all(&Rule::delete_markers)) omitted.emplace_back("delete markers");
  return omitted;
}

std::string bucket_warnings(const RestoreRun& run, const SavedBucket& saved, const object::BucketConfig& config) {
  std::string text;
  const auto warn = [&](std::string_view warning) { text.append(text.empty() ? "" : "; ").append(warning); };
  if (saved.freshness == Freshness::earlier) warn("from an earlier backup, since it was unavailable");
  warn(config.replication.rules.empty() ? "without objects, since it was not replicated"
                                        : "its replication rules are disabled; see 'cairn replication enable'");
  if (const auto omitted = omitted_by_rules(config.replication); !omitted.empty())
    warn(fmt::format("it was only partly replicated, and may lack {}", fmt::join(omitted, ", ")));
  std::set<std::string> missing;
  for (const object::LifecycleRule& rule : config.lifecycle) {
    for (const object::Transition& transition : rule.transitions) missing.insert(transition.storage_class);
  }
  for (const std::string& name : run.services.objects.storage_classes()) missing.erase(name);
  for (const std::string& name : missing) warn("its lifecycle rules need a pool with storage class " + name);
  return text;
}

// Follows any advice to pull by hand.
std::string pull_date_warning(const RestoreRun& run) {
  return run.has_date_limit() ? "; that pull also fetches the versions and deletions after the restore's date" : "";
}

Result<void> check_saved_replica(RestoreRun& run, BucketPull& pull, Id128 id, bool replicated) {
  const std::string& name = pull.bucket;
  const std::string& record = run.archive[Section::replica][id.to_string()];
  if (record.empty()) return {};
  TRY(auto replica, decode_saved<SavedReplica>(record));
  if (!replicated) replica.earlier_urls.push_back(replica.url);
  pull.expects_versions = replica.has_versions;
  pull.sample = run.archive[Section::replica][sample_record_name(id)];
  if (const std::string& count = run.archive[Section::replica][count_record_name(id)]; !count.empty()) {
    TRY(pull.count, decode_saved<SavedObjectCount>(count));
  }
  if (replica.earlier_urls.empty() && !replica.scanning && replica.failed_key.empty()) return {};
  std::string message =
      "its existing objects, or a backlog of versions, were still being sent at the time of the backup, so some may be "
      "missing; check the bucket, then cancel the job";
  if (replicated && !replica.failed_key.empty() && (!replica.scanning || replica.earlier_urls.empty())) {
    message = fmt::format(
        "some versions had failed to replicate at the time of the backup, such as one of '{}'; check the bucket, then "
        "cancel the job",
        replica.failed_key);
    if (replica.failed_key == SavedReplica::kLostAtRemote)
      message = "its remote had lost objects at the time of the backup; check the bucket, then cancel the job";
    if (replica.scanning) message += "; other versions were still being sent";
    if (!replica.earlier_urls.empty())
      message += fmt::format("; what was replicated before its move can be pulled from {}",
                             fmt::join(replica.earlier_urls, " and "));
  } else if (!replica.earlier_urls.empty()) {
    message = fmt::format(
        "{}; for the missing objects, register {} as a remote, and run 'cairn replication pull {} --remote NAME'",
        replicated ? "its move to " + replica.url + " was unfinished" : "replication had been disabled",
        fmt::join(replica.earlier_urls, " and "), name);
  }
  if (!replica.earlier_urls.empty()) message += pull_date_warning(run);
  const bool fails = replicated && !run.job.request.configuration_only;
  run.report.add({"replica", name}, fails ? Result<Outcome>(Error(Errc::condition_failed, message))
                                          : Result<Outcome>(Outcome::skip(message)));
  return {};
}

// Policies cannot be ordered, and even a missing one may have denied something, so any difference counts.
bool has_same_bucket_access(const object::BucketConfig& current, const object::BucketConfig& saved) {
  const auto rules = [](const object::BucketConfig& config) {
    const auto block = config.public_access_block.value_or(access::PublicAccessBlock());
    auto swift = config.container_headers;
    std::erase_if(swift, [](const auto& header) {
      return header.first != "x-container-read" && header.first != "x-container-write" &&
             !header.first.contains("temp-url-key");
    });
    return std::tuple(config.policy, config.acl, config.ownership, swift, block.block_public_acls,
                      block.ignore_public_acls, block.block_public_policy, block.restrict_public_buckets);
  };
  return rules(current) == rules(saved);
}

Error bucket_access_error(bool prevents_pull) {
  return {Errc::condition_failed,
          fmt::format("the bucket's owner, policy, ACL or public access block differs from the saved one, {}",
                      prevents_pull ? "so its objects are not pulled; undo the change, or pull into a new bucket"
                                    : "and may allow more; check them, then cancel the job")};
}

// For a bucket that the job must not pull into.
Result<Outcome> check_existing_bucket(const RestoreRun& run, const object::Bucket& found, Id128 saved_id,
                                      bool replicated) {
  const bool wants_objects = !run.job.request.configuration_only;
  if (wants_objects && run.has_date_limit() && (replicated || !found.config.replication.remote.empty()))
    return Error(Errc::condition_failed,
                 "it already exists, and may hold objects of a later date; save what you need, remove it, and restore "
                 "again; to keep it, cancel the job");
  if (!replicated) return Outcome::exists();
  const std::string message =
      "it already exists, and is left as it is; 'cairn replication pull' adds missing objects" + pull_date_warning(run);
  if (wants_objects && found.id != saved_id) return Error(Errc::condition_failed, message + "; then cancel the job");
  return Outcome::skip(message);
}

// The cluster may have had a remote of that name for a bucket of its own, whose objects the pull would hand over.
Task<Result<void>> require_unused_remote(RestoreRun& run, std::string remote, Id128 saved_id) {
  const std::string& record = run.archive[Section::replica][saved_id.to_string()];
  if (record.empty()) co_return Result<void>();
  CO_TRY(const auto saved, decode_saved<SavedReplica>(record));
  remote::Registry registry(run.services.client);
  const auto current = co_await registry.get(remote, run.services.call());
  if (!current && current.code() != Errc::not_found) co_return current.error();
  if (!current || current->settings.url == saved.url) co_return Result<void>();
  CO_TRY(const auto buckets, co_await run.services.objects.list_buckets(run.services.object_call()));
  for (const object::BucketInfo& info : buckets) {
    const auto other = co_await run.services.objects.find_bucket(info.name, run.services.object_call());
    if (!other && other.code() != Errc::not_found) co_return other.error();
    if (!other || (*other)->config.replication.allowed_remote != remote) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("remote '{}' serves bucket '{}' here; move that bucket to a remote of another name, "
                                "remove this one, and restore again",
                                remote, info.name));
  }
  co_return Result<void>();
}

Task<Result<void>> cancel_own_pull(RestoreRun& run, object::Replication& replication, std::string name);

Task<Result<Outcome>> restore_bucket(RestoreRun& run, const std::string& name, const std::string& record) {
  object::ObjectStore& objects = run.services.objects;
  CO_TRY(const auto saved, decode_saved<SavedBucket>(record));
  auto current = co_await objects.find_bucket(name, run.services.object_call());
  if (!current && current.code() != Errc::not_found) co_return current.error();
  if (saved.freshness == Freshness::unknown || run.missing_users.contains(saved.user)) {
    if (current) co_return check_existing_bucket(run, **current, saved.id, !replication_remote(saved).empty());
    if (saved.freshness == Freshness::unknown)
      co_return Error(Errc::not_found, "it was unavailable during the backup; choose an earlier one with --before");
    co_return Error(Errc::condition_failed,
                    fmt::format("its owner '{}' is not restored; remove any other user of that name", saved.user));
  }
  CO_TRY(object::BucketConfig config, object::decode_bucket_config(saved.config));
  const Outcome done{bucket_warnings(run, saved, config)};
  object::ReplicationConfig& replication = config.replication;
  const bool replicated = !replication.rules.empty();
  for (object::ReplicationRule& rule : replication.rules) rule.enabled = false;
  replication.scan = 0;
  replication.scans_all = false;
  replication.allowed_remote = replication.remote;
  BucketPull pull{.bucket = name, .remote = replication.remote};
  if (replicated) pull.lifecycle = std::exchange(config.lifecycle, {});
  if (replicated && !current) CO_TRY(co_await require_unused_remote(run, pull.remote, saved.id));

  if (current) {
    const bool same_access = (*current)->info.user == saved.user && has_same_bucket_access((*current)->config, config);
    // The disabled rules identify an earlier attempt's bucket: its owner alone can't connect one to the remote.
    const object::Bucket& found = **current;
    const bool restored = replicated && found.id != saved.id && found.info.user == saved.user &&
                          found.config.replication.remote == pull.remote &&
                          found.config.replication.rules == replication.rules;
    const bool wants_pull = restored && !run.job.request.configuration_only;
    if (!same_access) run.report.add({"access", name}, bucket_access_error(wants_pull));
    if (!restored) co_return check_existing_bucket(run, found, saved.id, replicated);
    if (!same_access && wants_pull) {
      if (run.checkpoint.pulling && !run.is_dry() && objects.replication() != nullptr)
        CO_TRY(co_await cancel_own_pull(run, *objects.replication(), name));
      co_return Outcome::skip("no objects are pulled while its access rules differ; correct them, and restore again");
    }
    if (!found.config.lifecycle.empty()) pull.lifecycle.clear();
  } else if (!run.is_dry()) {
    object::BucketInfo info{
        .name = name, .owner = saved.creator, .user = saved.user, .pool = run.mapped_pool(saved.pool)};
    if (info.pool.empty() && std::ranges::count(objects.pools(), saved.pool) > 0) info.pool = saved.pool;
    CO_TRY(co_await objects.add_bucket(std::move(info), std::move(config), run.services.object_call()));
    CO_TRY(current, co_await objects.find_bucket(name, run.services.object_call()));
  }
  CO_TRY(check_saved_replica(run, pull, saved.id, replicated));
  if (current) pull.id = (*current)->id;
  if (replicated) run.pulls.push_back(std::move(pull));
  co_return done;
}

class PullWatch {
 public:
  PullWatch(RestoreRun& run, BucketPull& pull) : run_(run), pull_(pull), last_progress_(run.services.clock.now()) {}

  // Starts the pull if necessary. None: it is still running.
  Task<Result<std::optional<Outcome>>> poll(Duration timeout) {
    const bool wanted = !run_.job.request.configuration_only;
    const Outcome unwanted = Outcome::skip("only the configuration is restored");
    const Outcome planned = wanted ? Outcome{"from remote " + pull_.remote + known_gaps()} : unwanted;
    object::Replication* const replication = run_.services.objects.replication();
    if (run_.is_dry() && (pull_.id.is_zero() || replication == nullptr)) co_return planned;
    if (replication == nullptr) co_return Error(Errc::unsupported, "this node can't replicate buckets");
    CO_TRY(const auto progress, co_await replication->pull_of(pull_.bucket, call()));
    if (wanted && progress) CO_TRY(check_dates(*progress));
    if (run_.is_dry()) co_return planned;
    pull_.running = progress && !progress->finished;
    const bool first = !std::exchange(polled_, true);
    const object::PullLimits limits = dates();
    // Another pull would bring back the versions and delete markers that users have removed since.
    if (wanted && progress && progress->finished && !progress->precedes_loss &&
        std::ranges::count(run_.checkpoint.pulled, pull_.id) > 0 && run_.has_restored("pull", name_of(*progress))) {
      pull_.lifecycle.clear();
      co_return co_await describe_earlier_pull(*progress);
    }
    if (std::erase(run_.checkpoint.pulled, pull_.id) > 0) CO_TRY(co_await run_.store_checkpoint());
    if (first) repeated_ = progress && progress->versions > 0;
    // The remote may have changed behind an earlier pull. One that is still running ends first.
    if (wanted && !started_ && (first || (progress && progress->finished))) {
      started_ = !pull_.running;
      CO_TRY(co_await replication->start_pull(pull_.bucket, pull_.remote, limits, call()));
      pull_.running = true;
      co_return std::optional<Outcome>();
    }
    if (progress) {
      CO_TRY(follow(*progress, timeout));
      if (!progress->finished) co_return std::optional<Outcome>();
    }
    if (wanted && !progress) co_return Error(Errc::condition_failed, "the pull was cancelled");
    if (wanted && (progress->remote != pull_.remote || progress->limits != limits))
      co_return Error(Errc::condition_failed, "a pull from another remote or date has replaced this job's");
    if (wanted && progress->failed > 0)
      co_return Error(Errc::io_error, fmt::format("{} versions can't be pulled, such as {}", progress->failed,
                                                  progress->first_failure));
    if (wanted && progress->versions == 0 && pull_.expects_versions) co_return empty_remote_error();
    SampleComparison sample;
    if (wanted) {
      CO_TRY(sample,
             co_await compare_with_sample(run_.services, pull_.bucket, pull_.id, pull_.sample, limits.before_unix_ns));
    }
    CO_TRY(check_sample(sample));
    // Counts versions, because a deletion after the backup lowers the number of objects without any loss.
    if (wanted && progress->versions < expected_min())
      co_return missing_error(
          fmt::format("has only {} versions, but at least {} objects existed", progress->versions, expected_min()));
    // Before lifecycle rules can expire any.
    CO_TRY(const object::Usage usage, co_await run_.services.objects.usage(pull_.bucket, call()));
    CO_TRY(co_await restore_deferred_settings());
    if (!wanted) co_return unwanted;
    if (run_.checkpoint.pulled.size() < kMaxRememberedPulls) {
      run_.checkpoint.pulled.push_back(pull_.id);
      run_.set_restored("pull", name_of(*progress));
      CO_TRY(co_await run_.store_checkpoint());
    }
    co_return Outcome{
        (repeated_ ? "pulled again, so versions and delete markers that were removed here are back; " : "") +
        summary(*progress, sample, usage.objects)};
  }

  // After poll() has returned an outcome. The pulls of other buckets may have taken much longer.
  Task<Result<void>> recheck() {
    if (run_.is_dry() || run_.job.request.configuration_only) co_return Result<void>();
    CO_TRY(const auto progress, co_await run_.services.objects.replication()->pull_of(pull_.bucket, call()));
    if (progress) CO_TRY(check_dates(*progress));
    if (!progress || !progress->finished)
      co_return Error(Errc::condition_failed,
                      "another pull was started since this job's, and has not finished; restore again to check them");
    if (!progress->precedes_loss) co_return Result<void>();
    co_return Error(Errc::io_error, "the cluster has lost data since they were pulled; restore again to replace it");
  }

 private:
  object::CallContext call() const { return run_.services.object_call(pull_.id); }
  object::PullLimits dates() const { return {run_.job.request.before_unix_ns, run_.job.as_of_unix_ns}; }
  // The job has checked only its own pull, not one that was started by hand since.
  std::string name_of(const object::PullProgress& progress) const {
    return fmt::format("{} {}", pull_.id.to_string(), progress.started_unix_ns);
  }

  Result<void> check_dates(const object::PullProgress& progress) const {
    if (!progress.reached || !progress.reached->reaches_beyond(dates())) return {};
    return Error(Errc::condition_failed,
                 "the bucket has been pulled up to a later date; save and verify what only it has, remove it, and "
                 "restore again");
  }

  Task<Result<std::optional<Outcome>>> describe_earlier_pull(object::PullProgress progress) {
    CO_TRY(const SampleComparison sample, co_await compare_with_sample(run_.services, pull_.bucket, pull_.id,
                                                                       pull_.sample, run_.job.request.before_unix_ns));
    CO_TRY(const object::Usage usage, co_await run_.services.objects.usage(pull_.bucket, call()));
    co_return Outcome{"pulled by an earlier attempt; " + summary(progress, sample, usage.objects)};
  }

  // The count is taken after the time of its backup, so it may include objects that a date leaves out.
  uint64_t expected_min() const {
    return pull_.count && pull_.count->covers_all && !run_.has_date_limit() ? pull_.count->objects : 0;
  }

  std::string known_gaps() const {
    std::string text;
    if (!pull_.count) return text;
    if (pull_.count->pending > 0)
      text = fmt::format("; at least {} versions were still pending at the backup", pull_.count->pending);
    if (!pull_.count->covers_all) text += "; replication covered only some objects";
    return text;
  }

  Error missing_error(const std::string& what) const {
    return {Errc::io_error,
            fmt::format("remote {} {}{}; check the remote's lifecycle rules and the bucket, then cancel the job",
                        pull_.remote, what, known_gaps())};
  }

  Result<void> check_sample(const SampleComparison& sample) const {
    if (sample.missing.count > 0)
      return missing_error(fmt::format("lacks the current version of {} of {} sampled objects, such as '{}'",
                                       sample.missing.count, sample.checked, sample.missing.first));
    if (sample.diverged.count == 0) return {};
    return Error(Errc::condition_failed,
                 fmt::format("{} of {} sampled objects, such as '{}', are behind a version or delete marker that was "
                             "deleted by its id before the backup, or written at the remote{}; check their versions, "
                             "then cancel the job",
                             sample.diverged.count, sample.checked, sample.diverged.first, known_gaps()));
  }

  std::string summary(const object::PullProgress& progress, const SampleComparison& sample, int64_t objects) const {
    std::string message = fmt::format("{} versions from remote {}", progress.versions, pull_.remote);
    if (pull_.count) {
      const uint64_t saved = pull_.count->objects;
      message += fmt::format("; {} objects now, {} at the backup", objects, saved);
      if (std::cmp_less(objects, saved))
        message += ", so some were deleted since, not replicated, or lost at the remote";
    }
    message += pull_.count && sample.checked == pull_.count->objects
                   ? fmt::format("; {} were checked by name", sample.checked)
                   : fmt::format("; only {} objects were checked by name, so others may be missing or outdated",
                                 sample.checked);
    if (progress.ambiguous > 0)
      message += fmt::format(
          "; check {} keys that reached it out of order, were edited there, or have edits of uncertain date, such as "
          "'{}'",
          progress.ambiguous, progress.first_ambiguous);
    if (sample.deleted.count > 0)
      message += fmt::format("; delete markers hide {} of {} sampled objects that existed at the backup, such as '{}'",
                             sample.deleted.count, sample.checked, sample.deleted.first);
    if (sample.replaced.count > 0)
      message += fmt::format("; {} of {} sampled objects have a newer version than at the backup, such as '{}'",
                             sample.replaced.count, sample.checked, sample.replaced.first);
    return message + known_gaps();
  }

  Error empty_remote_error() const {
    const std::string cure =
        run_.has_date_limit()
            ? fmt::format("remove the empty bucket, run 'cairn remote set {} --url URL', and restore again",
                          pull_.remote)
            : fmt::format("run 'cairn replication pull {} --remote NAME'", pull_.bucket);
    return {Errc::not_found,
            fmt::format("the bucket had objects, but remote {} has none for that date{}; if they have moved, {}",
                        pull_.remote, known_gaps(), cure)};
  }

  Result<void> follow(const object::PullProgress& progress, Duration timeout) {
    const Time now = run_.services.clock.now();
    if (progress.finished || progress.obstacle.empty() || progress.versions != seen_.versions) last_progress_ = now;
    run_.job.work.progress->done_bytes += progress.bytes - std::min(progress.bytes, seen_.bytes);
    seen_ = progress;
    if (now <= last_progress_ + timeout) return {};
    return Error(Errc::io_error, "the pull is waiting, and continues in the background: " + progress.obstacle);
  }

  Task<Result<void>> restore_deferred_settings() {
    const auto edit = [this](object::BucketInfo& /*info*/, object::BucketConfig& config) {
      if (config.lifecycle.empty()) config.lifecycle = pull_.lifecycle;
      return Result<void>();
    };
    if (!pull_.lifecycle.empty()) CO_TRY(co_await run_.services.objects.update_bucket(pull_.bucket, edit, call()));
    pull_.lifecycle.clear();
    co_return Result<void>();
  }

  RestoreRun& run_;
  BucketPull& pull_;
  bool polled_ = false;
  bool repeated_ = false;  // an earlier pull had fetched versions
  bool started_ = false;   // this attempt has begun a pull at the first key
  object::PullProgress seen_;
  Time last_progress_;
};

// Of a lost bucket and a later one with its name, only one can come back: preferably one that has replicas.
Result<Outcome> choose_among_namesakes(RestoreRun& run, const std::string& name, const std::string& lost_record) {
  std::string& record = run.archive[Section::bucket][name];
  TRY(const auto lost, decode_saved<SavedBucket>(lost_record));
  TRY(const auto later, decode_saved<SavedBucket>(record));
  const std::string remote = replication_remote(lost);
  if (remote.empty()) return Outcome::skip("a later bucket has its name, and it was not replicated");
  if (!replication_remote(later).empty()) {
    return Error(Errc::condition_failed,
                 fmt::format("a later bucket has its name; pull its objects into a new one with 'cairn replication "
                             "pull BUCKET --remote {}'",
                             remote) +
                     pull_date_warning(run));
  }
  record = lost_record;
  return Outcome{"it is chosen in place of a later bucket with its name, which was not replicated"};
}

Task<Result<void>> store_pulling(RestoreRun& run, bool pulling) {
  if (run.job.request.configuration_only || std::exchange(run.checkpoint.pulling, pulling) == pulling)
    co_return Result<void>();
  co_return co_await run.store_checkpoint();
}

// The job's pulls have its dates, and the remote of a restored bucket's disabled rules.
Task<Result<void>> cancel_own_pull(RestoreRun& run, object::Replication& replication, std::string name) {
  CO_TRY(const auto bucket, co_await run.services.objects.find_bucket(name, run.services.object_call()));
  const object::ReplicationConfig& config = bucket->config.replication;
  if (config.rules.empty() || std::ranges::any_of(config.rules, &object::ReplicationRule::enabled))
    co_return Result<void>();
  const object::PullLimits limits{run.job.request.before_unix_ns, run.job.as_of_unix_ns};
  CO_TRY(const auto pull, co_await replication.pull_of(name, run.services.object_call(bucket->id)));
  if (!pull || pull->finished || pull->remote != config.remote || pull->limits != limits) co_return Result<void>();
  CO_TRY(co_await replication.cancel_pull(name, run.services.object_call(bucket->id)));
  for (backup::JobItem& item : *run.job.items) {
    if (item.kind == "pull" && item.name == name) item.message = "it was cancelled, so the bucket is incomplete";
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> restore_buckets(RestoreRun& run) {
  for (const auto& [name, record] : run.archive[Section::lost_bucket])
    run.report.add({"lost_bucket", name}, choose_among_namesakes(run, name, record));
  return run.restore_each(Section::bucket, "bucket", &restore_bucket);
}

Task<Result<void>> restore_objects(RestoreRun& run, backup::Tuning tuning) {
  std::map<std::string, PullWatch> running;
  std::map<std::string, PullWatch> done;
  for (BucketPull& pull : run.pulls) running.try_emplace(pull.bucket, run, pull);
  if (!running.empty()) CO_TRY(co_await store_pulling(run, true));
  Backoff backoff(run.services.clock, {tuning.tick}, Time::never(), run.services.cancel);
  while (!running.empty()) {
    for (auto watch = running.begin(); watch != running.end();) {
      const auto polled = co_await watch->second.poll(tuning.retry_timeout);
      if (polled && !polled->has_value()) {
        ++watch;
        continue;
      }
      const Result<Outcome> outcome = polled ? Result<Outcome>(**polled) : Result<Outcome>(polled.error());
      CO_TRY(co_await run.finish({"objects", watch->first}, outcome));
      if (outcome) done.insert(*watch);
      watch = running.erase(watch);
    }
    if (!running.empty()) CO_TRY(co_await backoff.wait());
  }
  for (auto& [bucket, watch] : done) {
    const Result<void> intact = co_await watch.recheck();
    CO_TRY(run.may_continue());
    if (!intact) run.report.fail({"objects", bucket}, intact.error());
  }
  co_return co_await store_pulling(run, std::ranges::any_of(run.pulls, &BucketPull::running));
}

Task<Result<void>> cancel_pulls(RestoreRun& run) {
  object::Replication* const replication = run.services.objects.replication();
  Result<void> outcome;
  if (!run.checkpoint.pulling || replication == nullptr) co_return outcome;
  CO_TRY(const auto buckets, co_await run.services.objects.list_buckets(run.services.object_call()));
  for (const object::BucketInfo& bucket : buckets) {
    Result<void> cancelled = co_await cancel_own_pull(run, *replication, bucket.name);
    if (outcome && cancelled.code() != Errc::not_found) outcome = std::move(cancelled);
    co_await run.services.clock.yield();
  }
  co_return outcome;
}

void report_unfinished_buckets(RestoreRun& run) {
  if (run.is_dry()) return;
  for (const BucketPull& pull : run.pulls) {
    if (pull.running)
      run.report.add({"pull", pull.bucket},
                     Outcome::skip("it continues in the background; 'cairn replication cancel-pull' stops it"));
    if (!pull.lifecycle.empty())
      run.report.add({"lifecycle", pull.bucket},
                     Outcome::skip("the rules are set only after the pull; to get them, restore again, if necessary "
                                   "with --configuration-only, before you enable replication"));
  }
}

}  // namespace cairn::restore
