#include "cluster/member.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "base/log.h"
#include "cluster/bucket_indexes.h"
#include "cluster/health/election_watch.h"
#include "cluster/join/token.h"
#include "reactor/address.h"
#include "reactor/backoff.h"
#include "reactor/offload.h"
#include "reactor/turn.h"
#include "replica/old_clients.h"
#include "replica/small_or_data.h"
#include "upgrade/formats.h"

namespace cairn::cluster {
namespace {

// Longer than etcd needs to start and elect a leader, and than a ping takes to bring the newest map.
constexpr Duration kEtcdGraceTime = seconds(8);
constexpr Duration kEtcdRetryPause = milliseconds(250);
constexpr Duration kSpreadTime = seconds(10);
constexpr Duration kSpreadPause = milliseconds(100);
// An election timeout, and three durable writes in a row on saturated disks.
constexpr Duration kElectionWait = seconds(4);
constexpr Duration kElectionPoll = milliseconds(100);

Result<void> no_change(control::ClusterMap&) { return {}; }

constexpr const char* kNoJoinInRotation =
    "no node can join during a rotation of the keys; finish it with: cairn cluster rotate-keys";

// The nodes that are up have the epoch, and the groups of all but the first `old_pools` have leaders.
bool has_spread(const Survey& survey, uint64_t epoch, size_t old_pools) {
  const std::vector<GroupCondition> groups = assess(survey);
  for (size_t group = 0; group < groups.size(); ++group) {
    if (survey.map.groups[group].pool.value >= old_pools && !groups[group].leader) return false;
  }
  return std::ranges::all_of(survey.nodes,
                             [&](auto& node) { return !node.second.report || node.second.report->epoch >= epoch; });
}

// Otherwise it does not matter where the index of a bucket is.
bool has_weaker_replicated_pool(const Health& health) {
  return std::ranges::any_of(health.pools, [&](const PoolSummary& index) {
    return !index.code && std::ranges::any_of(health.pools, [&](const PoolSummary& data) {
      return index.tolerance.failures < data.tolerance.failures || index.tolerance.domain < data.tolerance.domain;
    });
  });
}

}  // namespace

Member::Member(const Context& context)
    : context_(context),
      local_(context.watch.local),
      peers_(context.watch),
      controller_({.reactor = context.reactor,
                   .registry = context.watch.registry,
                   .control_thread = context.control_thread,
                   .local = local_,
                   .peers = peers_,
                   .node = context.watch.node,
                   .change_alone = std::bind_front(&Founder::change_alone, &context.founder)}),
      health_metrics_({.reactor = context.reactor,
                       .registry = context.watch.registry,
                       .control_thread = context.control_thread,
                       .local = local_,
                       .peers = peers_,
                       .controller = controller_,
                       .node = context.watch.node,
                       .read_bucket_indexes = context.read_bucket_indexes}),
      founding_(context.reactor, 1),
      witness_({.loop = context.reactor,
                .registry = context.watch.registry,
                .pool = context.watch.pool,
                .connectors = context.watch.connectors,
                .keys = &context.watch.keys,
                .alarms = context.alarms,
                .node = context.witnessed,
                .id = context.watch.node}),
      addresses_({.reactor = context.reactor,
                  .control_thread = context.control_thread,
                  .watch = context_.watch,
                  .controller = controller_,
                  .witness = witness_,
                  .alarms = context.alarms,
                  .founding = founding_,
                  .stop_node = context.stop_node}) {}

void Member::register_with(srpc::Server& server) {
  peers_.register_with(server);
  witness_.register_with(server);
  addresses_.register_with(server);
  server.register_method<methods::Join>(
      *this, &Member::on_join,
      {.max_concurrent = 16, .max_data = 0, .max_tail = methods::kRenewTail.size(), .guests = true});
}

void Member::start(ControlPlane* plane, const OwnAddress& own, std::string_view marks) {
  peers_.open();
  health_metrics_.start();
  plane_ = plane;
  if (plane != nullptr) {
    addresses_.start(*plane, own);
    witness_.start(marks);
  }
  controller_.start(plane, own.node);
}

Task<void> Member::close() {
  plane_ = nullptr;
  closed_ = true;
  addresses_.cancel();
  co_await controller_.close();
  co_await health_metrics_.close();
  co_await addresses_.close();
  co_await witness_.close();
  // The sweep ends later, and its survey uses the peers.
  (void)co_await sweep_check_.take();
  sweep_check_.give();
  co_await peers_.close();
}

Result<void> Member::require_cluster() const {
  if (plane_ != nullptr) return {};
  return Error(Errc::condition_failed, "this node is not part of a cluster; form one with: cairn cluster init");
}

Result<void> Member::require_planner() const {
  const bool plans_alone = !closed_ && !local_.map().is_cluster() && local_.map().redundant_groups() > 0;
  return plans_alone ? Result<void>() : require_cluster();
}

uint64_t Member::now_unix_s() const { return static_cast<uint64_t>(context_.watch.wall.unix_ns() / seconds(1).ns); }

Task<Result<void>> Member::change(MapChange change) {
  co_return co_await retry(
      context_.reactor, {kEtcdRetryPause}, context_.reactor.now() + kEtcdGraceTime, {},
      [&] { return controller_.change(change); },
      [this](Errc code) { return code == Errc::unavailable && plane_ != nullptr; });
}

Task<Survey> Member::survey_with_buckets() {
  Result<BucketIndexes> listed = BucketIndexes();
  if (local_.map().pools.size() > 1) listed = co_await context_.read_bucket_indexes();
  Survey survey = co_await controller_.survey();
  survey.bucket_indexes = possible_indexes(survey.map, listed);
  co_return survey;
}

Task<Health> Member::health() {
  Survey survey = co_await controller_.survey();
  Backoff backoff(context_.reactor, {kElectionPoll}, context_.reactor.now() + kElectionWait, {});
  for (ElectionWatch elections; elections.should_wait(survey) && co_await backoff.wait();)
    survey = co_await controller_.survey();
  Health health = health_of(survey);
  const bool has_weaker_pool = has_weaker_replicated_pool(health);
  const bool has_removed_pool = std::ranges::any_of(survey.map.pools, &control::PoolEntry::removed);
  if (!has_weaker_pool && !(has_removed_pool && health.healthy)) co_return health;
  const Result<BucketIndexes> listed = co_await context_.read_bucket_indexes();
  if (listed) explain_removed_pools(local_.map(), *listed, health);
  if (!has_weaker_pool) co_return health;
  survey.bucket_indexes = possible_indexes(survey.map, listed);
  if (survey.bucket_indexes.empty()) co_return health;
  Health with_indexes = health_of(survey);
  health.pools = std::move(with_indexes.pools);
  // A mere possibility is no reason to change a pool.
  if (listed) health.advice = std::move(with_indexes.advice);
  co_return health;
}

Task<Result<void>> Member::reconfigure(std::function<Result<MapChange>(const Survey&)> prepare) {
  CO_TRY(co_await founding_.take());
  const Turn turn(founding_);
  const Survey before = co_await controller_.survey();
  CO_TRY(const MapChange prepared, prepare(before));
  if (before.map.is_cluster()) CO_TRY(require_cluster());
  CO_TRY(co_await change(prepared));
  // The next command may go to another node.
  const uint64_t epoch = local_.map().epoch;
  Backoff backoff(context_.reactor, {kSpreadPause}, context_.reactor.now() + kSpreadTime, {});
  while (!has_spread(co_await controller_.survey(), epoch, before.map.pools.size())) {
    if (!co_await backoff.wait() || (before.map.is_cluster() && plane_ == nullptr)) break;
  }
  co_return Result<void>();
}

Task<Result<void>> Member::init(uint32_t replicas, bool trusted_network) {
  ASSERT(replicas >= 1 && replicas <= kMaxReplicas);
  CO_TRY(co_await founding_.take());
  const Turn turn(founding_);
  if (local_.map().is_cluster()) {
    co_return Error(Errc::already_exists,
                    "this node is already part of a cluster; to add a node, get a token with: cairn cluster token");
  }
  const NodeReport report = co_await local_.report();
  for (const ShardReport& shard : report.shards) {
    if (shard.problem.empty()) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("a device has failed ({}); repair or remove it first: cairn status", shard.problem));
  }
  CO_TRY(co_await controller_.planning_alone().take());
  const Turn without_plans(controller_.planning_alone());
  CO_TRY(const Founder::Prepared prepared, co_await context_.founder.prepare());
  control::ClusterMap map = with_new_etcd(local_.map(), prepared.own.node);
  set_cluster_replicas(map, replicas);
  map.encrypts_network = !trusted_network && !prepared.trusts_network;
  const Result<void> founded = co_await controller_.found(*prepared.plane, std::move(map));
  co_await context_.founder.conclude();
  CO_TRY(founded);
  if (!local_.map().is_cluster())
    co_return Error(Errc::busy, "a device was added or removed during the request; try again");
  LOG(info, "this node has formed a cluster with {} replicas", replicas);
  start(prepared.plane, prepared.own, "");
  co_return Result<void>();
}

Task<Result<uint32_t>> Member::upgrade(bool force) {
  const uint32_t before = local_.map().format;
  if (upgrade::is_stepped(local_.map())) co_return before;
  CO_TRY(co_await reconfigure([force](const Survey& survey) -> Result<MapChange> {
    const Formats formats = formats_of(survey);
    if (Result<void> checked = check_format_step(formats, force); !checked) {
      return std::move(checked).error().with_context("the format can't be upgraded yet");
    }
    return MapChange([formats](control::ClusterMap& map) { return take_format_step(map, formats); });
  }));
  LOG(info, "the cluster format was upgraded from {} to {}", before, upgrade::kLatestFormat);
  co_return before;
}

Result<IssuedToken> Member::token(Duration valid_for) {
  TRY(require_cluster());
  if (local_.is_rotating_keys()) return Error(Errc::condition_failed, kNoJoinInRotation);
  const control::ClusterMap& map = local_.map();
  std::vector<std::string> addresses;
  for (const control::NodeEntry& node : map.nodes) {
    if (!peers_.answers(node.id)) continue;
    const bool is_own = node.id == context_.watch.node;
    const std::string& host = is_own ? addresses_.own().host : node.host;
    addresses.insert(is_own ? addresses.begin() : addresses.end(),
                     host.empty() ? node.address : host + node.address.substr(node.address.rfind(':')));
  }
  const bool loopback = Address::parse(addresses_.own().node.address).value_or(Address()).is_loopback();
  const uint64_t expires = now_unix_s() + static_cast<uint64_t>((valid_for.ms() + 999) / 1000);
  JoinToken token = JoinToken::issue(context_.watch.keys.proving(), map.cluster, std::move(addresses), expires);
  token.key_generation = local_.secrets().key_generation;
  return IssuedToken{
      .text = token.to_string(), .expires_unix_s = expires, .loopback = loopback, .encrypted = map.encrypts_network};
}

Task<Result<srpc::Message<srpc::None>>> Member::on_join(srpc::CallContext& context,
                                                        srpc::Message<methods::JoinRequest> request) {
  if (plane_ == nullptr) co_return Error(Errc::unavailable, "the node is starting or stopping");
  CO_TRY(const srpc::SharedKey secret, check_request(request.meta, context_.watch.keys.accepted(), now_unix_s()));
  if (!replica::can_read_map(context.features, local_.map())) {
    // The only code with which an older release shows the message as it is, and tries no other node.
    co_return Error(Errc::permission_denied,
                    fmt::format("the cluster uses format {}, which this cairnd does not know; install the release that "
                                "the other nodes run, and join again",
                                local_.map().format));
  }
  // The quorum of etcd may depend on the member that returns.
  const bool needs_etcd = request.tail != methods::kRenewTail;
  // Said now, the joiner has changed nothing yet.
  const auto may_join = [&] { return !needs_etcd || controller_.etcd_problem().empty(); };
  (void)co_await poll_until(context_.reactor, {kEtcdRetryPause}, context_.reactor.now() + kEtcdGraceTime,
                            context.cancel, [&] { return may_join() || plane_ == nullptr; });
  if (!may_join()) co_return Error(Errc::unavailable, "no node can join while etcd is unavailable; see cairn health");
  if (local_.is_rotating_keys()) co_return Error(Errc::permission_denied, kNoJoinInRotation);
  // The keys may have changed during the wait.
  CO_TRY(check_request(request.meta, context_.watch.keys.accepted(), now_unix_s()));
  LOG(info, "a node at {} has presented a join token", context.peer);
  CO_TRY(const std::string sealed,
         seal_invitation({local_.secrets(), local_.map()}, secret, request.meta.nonce, context_.reactor.rng()));
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await replica::metadata_chain(&context.pool, sealed, mem::Purpose::internal, context.cancel));
  co_return reply;
}

Task<Result<Departed>> Member::depart(std::string node, Departure how) {
  CO_TRY(require_cluster());
  const Survey survey = co_await controller_.survey();
  CO_TRY(const control::NodeEntry entry, find_node(survey.map, node));
  CO_TRY(check_departure(survey, entry.id, how));
  Departed departed{.node = entry.id};
  if (how == Departure::remove_dead) {
    CO_TRY(co_await wait_until_dispensable(entry.id));
    CO_TRY(departed.lost_groups, co_await restart_groups_on(entry.id));
  } else if (how == Departure::remove_lost) {
    CO_TRY(departed.lost_groups, co_await accept_loss(entry.id));
  }
  if (how == Departure::remove_dead || how == Departure::remove_lost) {
    const std::set<Id128> owners{entry.id};
    CO_TRY(co_await write_off(owners, how == Departure::remove_lost));
  }
  CO_TRY(co_await change([&entry, how](control::ClusterMap& map) { return set_departure(map, entry.id, how); }));
  co_return departed;
}

Task<Result<void>> Member::set_rebuild_rate(uint64_t bytes_per_second) {
  CO_TRY(require_planner());
  co_return co_await change([bytes_per_second](control::ClusterMap& map) {
    map.rebuild_rate = bytes_per_second;
    return Result<void>();
  });
}

Task<Result<void>> Member::restore() {
  CO_TRY(require_cluster());
  ControlPlane& plane = *plane_;
  CO_TRY(co_await founding_.take());
  const Turn turn(founding_);
  if (co_await change(&no_change))
    co_return Error(Errc::condition_failed, "etcd is healthy; there is nothing to restore");
  const Survey survey = co_await controller_.survey();
  const auto up =
      static_cast<size_t>(std::ranges::count_if(survey.map.nodes, [&](auto& n) { return survey.is_up(n.id); }));
  // The others could have a working etcd, or found one as well.
  if (2 * up <= survey.map.nodes.size()) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("only {} of {} nodes respond; start more than half of them, and run this again. If they have new "
                    "addresses: cairn cluster readdress; if they are lost: cairn cluster recover",
                    up, survey.map.nodes.size()));
  }
  const bool is_newest = std::ranges::all_of(
      survey.nodes, [&](auto& item) { return !item.second.report || item.second.report->epoch <= survey.map.epoch; });
  if (!is_newest) co_return Error(Errc::busy, "another node has a newer cluster map; run this again in a moment");
  LOG(warn, "recreating etcd from epoch {} of the cluster map", survey.map.epoch);
  co_return co_await controller_.found(plane, with_new_etcd(survey.map, addresses_.own().node));
}

}  // namespace cairn::cluster
