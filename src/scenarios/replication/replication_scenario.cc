#include "scenarios/replication/replication_scenario.h"

#include <algorithm>
#include <map>
#include <utility>

#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/replication.h"
#include "object/small_data.h"
#include "remote/registry.h"
#include "remote/testing/fake_server.h"
#include "scenarios/cluster/cluster_troubles.h"
#include "scenarios/replication/remote_clients.h"
#include "scenarios/replication/replication_workload.h"
#include "scenarios/runner/run_outcome.h"

namespace cairn::scenarios {
namespace {

// In the form of a multipart upload's, because the fake's ETags are no MD5.
constexpr std::string_view kRewrittenEtag = "rewritten-1";

class ReplicationScenario {
 public:
  explicit ReplicationScenario(const RunInput& input) : world_(input, draw_shape(input)) {}
  RunOutcome run();

 private:
  static constexpr const char* kSource = ReplicationWorkload::kBucket;
  static constexpr const char* kPulled = "pulled";
  static constexpr const char* kRemote = "offsite";
  // Above the pauses of one storm and the remote's latest request together.
  static constexpr Duration kRecheckDelay = seconds(16);
  // An error says what isn't so yet.
  using Goal = Task<Result<void>> (ReplicationScenario::*)(ClusterMachine* machine);

  static ClusterWorld::Shape draw_shape(const RunInput& input);
  void prepare();
  void work_for(Duration time, bool writes);
  void set_remote_faults();
  void storm(uint64_t strikes, bool writes);
  void maybe_storm();
  void calm();
  void lose_replica();
  void archive_replica();
  void forge_replicas();
  void land_stale_uploads();
  void pull_into_new_bucket();
  void use_remote_during_outage();
  void pull_during_backlog();
  void skip_time(Duration time);
  void reach(Goal goal, std::string_view what);
  object::CallContext within() const { return {.deadline = world_.sim.now() + seconds(20)}; }

  Task<Result<void>> make_buckets(ClusterMachine* machine);
  Task<Result<void>> enable_replication(ClusterMachine* machine);
  Task<Result<void>> marks_are_gone(ClusterMachine* machine);
  Task<Result<void>> remote_has_converged(ClusterMachine* machine);
  Result<void> check_replicas(const object::ObjectInfo& version);
  Task<Result<void>> start_pull(ClusterMachine* machine) {
    return machine->node().objects().replication()->start_pull(kPulled, kRemote, {}, within());
  }
  Task<Result<void>> loss_is_reported(ClusterMachine* machine) {
    CO_TRY(const auto status, co_await machine->node().objects().replication()->status(kSource, within()));
    if (!status.has_lost_replicas) co_return Error(Errc::condition_failed, "status: " + status.last_error);
    co_return Result<void>();
  }
  Task<Result<void>> resync(ClusterMachine* machine) {
    return machine->node().objects().replication()->resync(kSource, within());
  }
  Task<Result<void>> pull_has_failed(ClusterMachine* machine) {
    CO_TRY(const auto pull, co_await machine->node().objects().replication()->pull_of(kPulled, within()));
    if (!pull || !pull->finished || pull->failed == 0) co_return Error(Errc::condition_failed, "no version has failed");
    co_return Result<void>();
  }
  Task<Result<void>> expire_keys(ClusterMachine* machine);
  Task<Result<void>> backlog_is_done(ClusterMachine* machine) {
    CO_TRY(const auto status, co_await machine->node().objects().replication()->status(kSource, within()));
    if (status.pending > 0 || status.scanning) co_return Error(Errc::condition_failed, "status: " + status.last_error);
    world_.coverage.hit("replication.later_write", status.failed);
    co_return Result<void>();
  }
  Task<Result<void>> start_pull_into_source(ClusterMachine* machine) {
    return machine->node().objects().replication()->start_pull(kSource, kRemote, {}, within());
  }
  Task<Result<void>> source_has_later_writes(ClusterMachine* machine) { return has_later_writes(machine, kSource); }
  Task<Result<void>> pull_has_later_writes(ClusterMachine* machine) { return has_later_writes(machine, kPulled); }
  Task<Result<void>> has_later_writes(ClusterMachine* machine, std::string bucket);
  Task<Result<void>> deletions_agree(ClusterMachine* machine);
  Task<Result<void>> retry(ClusterMachine* machine) {
    return machine->node().objects().replication()->retry(kSource, within());
  }
  Task<Result<void>> pull_is_complete(ClusterMachine* machine);
  Task<Result<void>> check_pulled(ClusterMachine* machine, const object::ObjectInfo* version);

  ClusterWorld world_;
  ReplicationWorkload workload_{world_};
  ClusterTroubles troubles_{world_, nullptr, false};
  remote::FakeServer server_{world_.sim};
  RemoteClients remote_clients_{world_, server_, kRemote};
  std::map<uint32_t, remote::FakeFactory> factories_;  // by machine
};

ClusterWorld::Shape ReplicationScenario::draw_shape(const RunInput& input) {
  SeededRng rng(input.seed);
  return {.machines = rng.chance(3, 4) ? 3U : 4U,
          .groups = static_cast<uint32_t>(1 + rng.below(2)),
          .replicas = 3,
          .data_bytes = uint64_t{8} << 20,
          .checkpoint_interval = seconds(30),
          .format = draw_format(input)};
}

void ReplicationScenario::prepare() {
  for (const char* const name :
       {"replication.existing", "replication.marker", "replication.duplicate", "replication.edited",
        "replication.parts", "replication.index_split", "replication.later_write"})
    world_.coverage.expect(name);
  const bool rechecks_early = world_.input.sabotage == Sabotage::recheck_at_once;
  world_.bucket_worker = {.lifecycle_interval = milliseconds(800),
                          .replication = {.poll = milliseconds(400),
                                          .recheck_delay = rechecks_early ? Duration() : kRecheckDelay,
                                          .buffer_bytes = object::kSmallObjectBytes}};
  if (world_.rng.chance(1, 2)) world_.bucket_worker->index_limits.versions = 4 + world_.rng.below(12);
  world_.replication_remotes = [this](ClusterMachine& machine) {
    return &factories_.try_emplace(machine.number(), server_, machine.loop()).first->second;
  };
  remote::FakeBucket& bucket = server_.create_bucket(kRemote);
  bucket.versioning = remote::Versioning::enabled;
  bucket.min_part_bytes = 1;
  server_.options().latency_max = world_.rng.chance(1, 2) ? milliseconds(20) : microseconds(200);
  server_.options().late_max = seconds(4);
  server_.options().short_pages = world_.rng.chance(1, 4);
  troubles_.prepare();
  world_.start();
  world_.check.that(world_.wait_for_leaders(seconds(10)), "a new group has no leader");
}

void ReplicationScenario::work_for(Duration time, bool writes) {
  for (const Time end = world_.sim.now() + time; world_.sim.now() < end && world_.check.ok();) {
    if (writes) workload_.fire(1 + world_.rng.below(3));
    world_.sim.run_for(milliseconds(static_cast<int64_t>(world_.rng.below(250))));
    troubles_.control(false);
  }
}

void ReplicationScenario::set_remote_faults() {
  using Fault = remote::FakeServer::Fault;
  server_.set_fault_hook([this, one_in = 4 + world_.rng.below(20)](auto /*operation*/, const std::string& /*key*/) {
    if (world_.rng.below(one_in) != 0) return Fault::none;
    return static_cast<Fault>(1 + world_.rng.below(std::to_underlying(Fault::repeat_late)));
  });
}

void ReplicationScenario::storm(uint64_t strikes, bool writes) {
  Rng& rng = world_.rng;
  set_remote_faults();
  for (; strikes > 0 && world_.check.ok(); --strikes) {
    work_for(milliseconds(static_cast<int64_t>(rng.below(700))), writes);
    server_.options().reachable = !rng.chance(1, 8);
    server_.bucket(kRemote).capacity_bytes = rng.chance(1, 8) ? 0 : UINT64_MAX;
    troubles_.strike();
    work_for(milliseconds(static_cast<int64_t>(rng.below(1300))), writes);
    if (rng.chance(2, 3)) troubles_.repair();
  }
  troubles_.repair();
  server_.options().reachable = true;
  server_.bucket(kRemote).capacity_bytes = UINT64_MAX;
}

void ReplicationScenario::maybe_storm() {
  if (!world_.check.ok() || !world_.rng.chance(1, 2)) return;
  storm(1, false);
  calm();
}

void ReplicationScenario::calm() {
  server_.set_fault_hook({});
  for (const auto& machine : world_.machines) machine->loop().freeze({});
  work_for(milliseconds(800), false);
  const auto is_whole = [this] {
    troubles_.control(true);
    return workload_.is_idle() && troubles_.is_settled() && world_.replicas_are_level();
  };
  if (!world_.wait_until(is_whole, seconds(60)))
    world_.check.fail("nothing is broken, and the cluster doesn't come to rest:{}", world_.describe());
  server_.land_late_requests();
}

// All copies of one key's current version.
void ReplicationScenario::lose_replica() {
  remote::FakeBucket& bucket = server_.bucket(kRemote);
  const std::vector<std::string> keys = bucket.keys("k");
  if (keys.empty()) return;
  const std::string& key = keys[world_.rng.below(keys.size())];
  const std::string body = bucket.find(key)->body;
  std::erase_if(bucket.objects.at(key), [&](const remote::FakeVersion& version) { return version.body == body; });
  if (bucket.objects.at(key).empty()) bucket.lose(key);
  reach(&ReplicationScenario::loss_is_reported, "a lost replica is not reported");
  reach(&ReplicationScenario::resync, "the resync can't be started");
  reach(&ReplicationScenario::remote_has_converged, "the resync does not replace a lost replica");
}

// All copies of one key's current version become unreadable, which only a pull notices.
void ReplicationScenario::archive_replica() {
  remote::FakeBucket& bucket = server_.bucket(kRemote);
  const std::vector<std::string> keys = bucket.keys("k");
  if (keys.empty()) return;
  const std::string& key = keys[world_.rng.below(keys.size())];
  const std::string body = bucket.find(key)->body;
  // With more, the sender would give up.
  if (std::ranges::count(bucket.objects.at(key), body, &remote::FakeVersion::body) > 3) return;
  for (remote::FakeVersion& version : bucket.objects.at(key)) version.archived = version.body == body;
  reach(&ReplicationScenario::start_pull, "the pull can't be started");
  reach(&ReplicationScenario::pull_has_failed, "an unreadable replica is not reported");
  storm(1, false);
  calm();
  reach(&ReplicationScenario::remote_has_converged, "an unreadable replica is not replaced");
}

// A writer at the remote stores other data with the origins of the current versions.
void ReplicationScenario::forge_replicas() {
  remote::FakeBucket& bucket = server_.bucket(kRemote);
  for (const std::string& key : bucket.keys("k")) {
    const remote::FakeVersion real = *bucket.find(key);
    const auto forged = bucket.put(key, std::string(real.body.size(), '!'),
                                   {.headers = real.headers, .tags = real.tags}, server_.now_unix_s());
    ASSERT(forged.has_value());
    bucket.find(key)->etag = kRewrittenEtag;
  }
}

// Each key's first upload lands again, after the last recheck.
void ReplicationScenario::land_stale_uploads() {
  remote::FakeBucket& bucket = server_.bucket(kRemote);
  for (const std::string& key : bucket.keys("k")) {
    const remote::FakeVersion old =
        *std::ranges::find(bucket.objects.at(key), false, &remote::FakeVersion::is_delete_marker);
    const auto landed =
        bucket.put(key, old.body, {.headers = old.headers, .tags = {{"outdated", "yes"}}}, server_.now_unix_s());
    ASSERT(landed.has_value());
  }
}

void ReplicationScenario::skip_time(Duration time) {
  world_.advance_calendar(time);
  server_.options().epoch_unix_s += world_.wall_clock().unix_ns() / seconds(1).ns - server_.now_unix_s();
}

// Nothing that the source has queued, edits or expires meanwhile may hide what clients write at the remote.
void ReplicationScenario::use_remote_during_outage() {
  const auto work = [this] {
    work_for(milliseconds(static_cast<int64_t>(world_.rng.below(900))), true);
    calm();
  };
  server_.options().reachable = false;
  work();
  skip_time(seconds(7));
  for (uint64_t rounds = 1 + world_.rng.below(3); rounds > 0; --rounds) {
    remote_clients_.write();
    skip_time(seconds(2));
  }
  workload_.only_edit();
  work();
  reach(&ReplicationScenario::expire_keys, "the keys can't be expired");
  if (world_.rng.chance(1, 2)) reach(&ReplicationScenario::resync, "the resync can't be started");
  storm(1, false);
  calm();
  reach(&ReplicationScenario::backlog_is_done, "the backlog stays");
  remote_clients_.check_current("after the backlog");
  reach(&ReplicationScenario::start_pull_into_source, "the pull can't be started");
  maybe_storm();
  reach(&ReplicationScenario::source_has_later_writes, "the pull into the source is incomplete");
  reach(&ReplicationScenario::retry, "the retry can't be started");
  maybe_storm();
  reach(&ReplicationScenario::marks_are_gone, "versions still fail after the pull");
  remote_clients_.check_current("after the retry");
  reach(&ReplicationScenario::start_pull, "the pull can't be started");
  reach(&ReplicationScenario::pull_has_later_writes, "the pull is incomplete");
}

// An upload that crosses the import of a client's deletion must not leave the key current only at the remote.
void ReplicationScenario::pull_during_backlog() {
  server_.options().reachable = false;
  workload_.only_edit();
  work_for(milliseconds(900), true);
  skip_time(seconds(7));
  remote::FakeBucket& bucket = server_.bucket(kRemote);
  for (const std::string& key : bucket.keys("k")) (void)bucket.remove(key, {}, server_.now_unix_s());
  server_.options().latency_max = milliseconds(static_cast<int64_t>(20 + world_.rng.below(300)));
  server_.options().reachable = true;
  reach(&ReplicationScenario::start_pull_into_source, "the pull can't be started");
  reach(&ReplicationScenario::deletions_agree, "the pull or the backlog does not end");
}

Task<Result<void>> ReplicationScenario::deletions_agree(ClusterMachine* machine) {
  CO_TRY(co_await source_has_later_writes(machine));
  CO_TRY(co_await backlog_is_done(machine));
  for (const std::string& key : server_.bucket(kRemote).keys("k")) {
    const Result<object::ObjectInfo> current = co_await machine->node().objects().head(kSource, key, within());
    if (!current && current.code() != Errc::not_found) co_return current.error();
    world_.check.that(current.has_value(), "the deleted key {} is current at the remote", key);
  }
  co_return Result<void>();
}

Task<Result<void>> ReplicationScenario::expire_keys(ClusterMachine* machine) {
  for (const auto& [key, etag] : remote_clients_.written()) {
    if (!world_.rng.chance(1, 3)) continue;
    CO_TRY(co_await machine->node().objects().remove(kSource, key, {.by_lifecycle = true, .only_if_stored = true},
                                                     within()));
  }
  co_return Result<void>();
}

Task<Result<void>> ReplicationScenario::has_later_writes(ClusterMachine* machine, std::string bucket) {
  object::ObjectStore& store = machine->node().objects();
  CO_TRY(const auto pull, co_await store.replication()->pull_of(bucket, within()));
  if (!pull || !pull->finished) co_return Error(Errc::condition_failed, "it has not finished");
  world_.check.that(pull->failed == 0, "the pull gave up on {}", pull->first_failure);
  for (const auto& [key, etag] : remote_clients_.written()) {
    const Result<object::ObjectInfo> current = co_await store.head(bucket, key, within());
    if (!current && current.code() != Errc::not_found) co_return current.error();
    world_.check.that(current && current->etag == etag, "the write {} of {} is not current in {}", etag, key, bucket);
  }
  co_return Result<void>();
}

void ReplicationScenario::reach(Goal goal, std::string_view what) {
  for (const Time end = world_.sim.now() + seconds(150); world_.check.ok(); world_.sim.run_for(milliseconds(500))) {
    ClusterMachine* const machine = world_.any_of(world_.machines).get();
    const Result<void> reached = world_.sim.run(machine->loop(), goal, this, machine);
    if (reached) return;
    world_.check.that(world_.sim.now() < end, "nothing is broken, and {}: {}", what, reached.error().to_string());
  }
}

Task<Result<void>> ReplicationScenario::make_buckets(ClusterMachine* machine) {
  object::BucketConfig config;
  if (world_.rng.chance(1, 4)) config.encryption.mode = object::EncryptionMode::managed;
  for (const char* const name : {kSource, kPulled}) {
    const auto made =
        co_await machine->node().objects().add_bucket({.name = name}, std::exchange(config, {}), within());
    if (!made && made.code() != Errc::already_exists) co_return made.error();
  }
  remote::Registry registry(machine->client());
  const auto made =
      co_await registry.create({Id128{{1}}, remote::FakeServer::settings(kRemote)}, {.deadline = within().deadline});
  co_return made || made.code() == Errc::already_exists ? Result<void>() : made.error();
}

Task<Result<void>> ReplicationScenario::enable_replication(ClusterMachine* machine) {
  object::ObjectStore& store = machine->node().objects();
  const auto enable_versioning = [](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    config.versioning = object::Versioning::enabled;
    return Result<void>();
  };
  CO_TRY(co_await store.update_bucket(kSource, enable_versioning, within()));
  workload_.fire(4);
  object::Replication::Rules rules{.destination = kRemote, .by_administrator = true};
  rules.rules.push_back({.enabled = true, .delete_markers = true, .existing_objects = true});
  co_return co_await store.replication()->configure(kSource, std::move(rules), within());
}

Result<void> ReplicationScenario::check_replicas(const object::ObjectInfo& version) {
  const auto wrong = [&](std::string_view what) {
    return Error(Errc::condition_failed,
                 fmt::format("version {} of {} {}", object::format_version(version.version), version.key, what));
  };
  if (version.replication.state != object::ReplicationState::completed) return wrong("is not completed");
  remote::FakeBucket& bucket = server_.bucket(kRemote);
  const std::string content = ReplicationWorkload::content_of(version.etag, version.size);
  const remote::FakeVersion* const current = bucket.find(version.key);
  if (version.latest && (current == nullptr ? "" : current->body) != content) return wrong("is not current there");
  world_.coverage.hit("replication.marker", version.delete_marker ? 1 : 0);
  if (version.delete_marker) return {};
  if (!bucket.objects.contains(version.key)) return wrong("is missing");
  uint64_t copies = 0;
  for (const remote::FakeVersion& replica : bucket.objects.at(version.key)) {
    if (replica.body != content) continue;
    ++copies;
    if (!std::ranges::equal(replica.tags, version.attributes.tags)) return wrong("has other tags there");
  }
  if (copies == 0) return wrong("is missing");
  world_.coverage.hit("replication.duplicate", copies - 1);
  world_.coverage.hit("replication.existing", version.version == object::kNullVersion ? 1 : 0);
  world_.coverage.hit("replication.edited", version.replication.edits);
  return {};
}

Task<Result<void>> ReplicationScenario::marks_are_gone(ClusterMachine* machine) {
  // No request is late any more, so the rechecks need not be waited for.
  world_.advance_calendar(kRecheckDelay);
  client::Client& client = machine->client();
  const kv::ScanOptions work{.begin = std::string(object::keys::kReplicationWork),
                             .end = kv::prefix_end(object::keys::kReplicationWork),
                             .max_items = 1};
  for (const engine::GroupId group : client.all_groups()) {
    CO_TRY(const auto page, co_await client.kv_scan(group, work, {.deadline = within().deadline}));
    if (!page.items.empty())
      co_return Error(Errc::condition_failed, "a record in " + page.items.front().key.substr(0, 2));
  }
  co_return Result<void>();
}

Task<Result<void>> ReplicationScenario::remote_has_converged(ClusterMachine* machine) {
  CO_TRY(co_await marks_are_gone(machine));
  object::ObjectStore& store = machine->node().objects();
  CO_TRY(const auto listed, co_await store.list_versions(kSource, {}, within()));
  for (const object::ObjectInfo& version : listed.objects) CO_TRY(check_replicas(version));
  CO_TRY(const uint64_t ranges, co_await store.index_ranges(kSource, within()));
  world_.coverage.hit("replication.index_split", ranges - 1);
  co_return Result<void>();
}

Task<Result<void>> ReplicationScenario::check_pulled(ClusterMachine* machine, const object::ObjectInfo* version) {
  object::ObjectStore& store = machine->node().objects();
  if (version->delete_marker) {
    if (!version->latest) co_return Result<void>();
    const Errc found = (co_await store.head(kPulled, version->key, within())).code();
    world_.check.that(found != Errc::ok, "the deleted key {} is back after the pull", version->key);
    co_return found == Errc::ok || found == Errc::not_found ? Result<void>() : found;
  }
  CO_TRY(const auto reader, co_await store.open(kPulled, {version->key, version->version}, nullptr, within()));
  std::string content;
  for (bool more = true; more;) {
    CO_TRY(const mem::BufChain piece, co_await reader->next());
    content += object::pack_small_data(machine->pool(), piece);
    more = !piece.empty();
  }
  // The pull adds a rewritten copy as a new version.
  const remote::FakeVersion* const current = server_.bucket(kRemote).find(version->key);
  object::ObjectInfo expected = *version;
  if (current != nullptr && current->etag == kRewrittenEtag) {
    expected.latest = false;
    CO_TRY(const object::ObjectInfo pulled, co_await store.head(kPulled, version->key, within()));
    world_.check.that(pulled.etag == kRewrittenEtag, "the pull has dropped the rewrite of {}", version->key);
  }
  const auto fields = [](const object::ObjectInfo& info) {
    return std::tie(info.etag, info.modified_unix_ns, info.latest, info.encryption.mode, info.attributes.tags,
                    info.attributes.user_metadata);
  };
  world_.check.that(fields(reader->info()) == fields(expected) &&
                        content == ReplicationWorkload::content_of(version->etag, version->size),
                    "object {} of key {} differs after the pull", version->etag, version->key);
  world_.coverage.hit("replication.parts", reader->info().parts.size());
  co_return Result<void>();
}

Task<Result<void>> ReplicationScenario::pull_is_complete(ClusterMachine* machine) {
  object::ObjectStore& store = machine->node().objects();
  CO_TRY(const auto found, co_await store.replication()->pull_of(kPulled, within()));
  const object::PullProgress progress = found.value_or(object::PullProgress());
  if (!progress.finished) co_return Error(Errc::condition_failed, "it waits: " + progress.obstacle);
  world_.check.that(progress.failed == 0, "the pull gave up on {}", progress.first_failure);
  CO_TRY(const auto listed, co_await store.list_versions(kSource, {}, within()));
  for (const object::ObjectInfo& version : listed.objects) CO_TRY(co_await check_pulled(machine, &version));
  co_return Result<void>();
}

RunOutcome ReplicationScenario::run() {
  prepare();
  reach(&ReplicationScenario::make_buckets, "the buckets can't be made");
  work_for(milliseconds(200), true);
  reach(&ReplicationScenario::enable_replication, "replication can't be enabled");
  storm(1 + world_.rng.below(3), true);
  // So that the rechecks meet the remote's faults too.
  if (world_.input.seed % 8 == 0) work_for(kRecheckDelay, false);
  calm();
  reach(&ReplicationScenario::remote_has_converged, "the remote does not converge");
  if (world_.input.seed % 16 == 14) {
    pull_during_backlog();
  } else {
    world_.input.seed % 8 == 4 ? use_remote_during_outage() : pull_into_new_bucket();
  }
  world_.kill_all();  // Their workers refer to the remote.
  return outcome_of(world_.check, troubles_, world_.sim, world_.coverage);
}

void ReplicationScenario::pull_into_new_bucket() {
  // Rarely, because the audit is 90 seconds away.
  if (world_.input.seed % 128 == 102) lose_replica();
  if (world_.input.seed % 16 == 2) archive_replica();
  if (world_.input.seed % 4 == 1) forge_replicas();
  if (world_.input.seed % 4 == 3) land_stale_uploads();
  reach(&ReplicationScenario::start_pull, "the pull can't be started");
  maybe_storm();
  reach(&ReplicationScenario::pull_is_complete, "the pull is incomplete");
}

}  // namespace

RunOutcome run_replication_scenario(const RunInput& input) {
  ReplicationScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
