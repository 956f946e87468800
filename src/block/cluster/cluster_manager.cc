// The election, and the course of a term.
#include "block/cluster_manager.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/log.h"
#include "block/cluster/leader_tracker.h"
#include "block/gateways/gateway_numbers.h"
#include "client/losses.h"
#include "control/sealed_message.h"
#include "reactor/deadline.h"

namespace cairn::block {
namespace {

constexpr Duration kManagerLease = seconds(2);
constexpr Duration kManagerTick = milliseconds(500);
constexpr Duration kElectionTimeout = seconds(2);
// On busy disks a commit takes seconds. An epoch that is stored after its candidate has given up has no manager.
constexpr Duration kEpochCommitTimeout = seconds(30);
constexpr Duration kLoadTimeout = seconds(30);
// A gateway that is well calls at least every second.
constexpr uint32_t kMaxSilentTicks = 6;
// After a longer gap between its renewals, the manager was cut off or stalled, and gateways may have to reconnect.
constexpr Duration kMaxRenewalGap = kManagerTick * 3;
// A demoted node stands only when no other has for so long, and then keeps the role for a while.
constexpr Duration kDemotedCandidateWait = seconds(6);
constexpr Duration kDemotedTerm = seconds(60);
// Stepping down fails the admin requests in progress, so a demoted manager gives them this long. It needs no lease for
// that, and gets none while the system group's disks hang: each change is conditional on its epoch.
constexpr Duration kStepDownGrace = seconds(20);

// Above those of the managers that the system group has forgotten, and that gateways may remember.
uint64_t first_manager_epoch(const client::Client& client) {
  return client::last_loss(client, client.system_group()) << 24;
}

Task<void> renew_candidate_lease(Loop& loop, client::Client* client, Id128 lease, CancelToken token) {
  while (co_await loop.sleep(kManagerTick, token)) {
    (void)co_await client->lease_renew(client->system_group(), lease, kManagerLease,
                                       {.deadline = loop.now() + kManagerTick * 2, .cancel = token});
  }
}

}  // namespace

client::CallContext ClusterManager::call_within(Duration time, CancelToken token) const {
  return {.deadline = context_.loop.now() + time, .cancel = token};
}

void ClusterManager::start(VolumeManager& volumes) {
  volumes_ = &volumes;
  scope_.spawn(&ClusterManager::run, this);
}

void ClusterManager::stop_cleaning() {
  if (volumes_ != nullptr) volumes_->cancel();
}

Task<void> ClusterManager::close() {
  if (term_ != nullptr) term_->scope.cancel();
  co_await scope_.close();
}

void ClusterManager::observe(View view, Event& elected) {
  if (term_ != nullptr && view.manager && view.manager->epoch > term_->record.epoch) term_->scope.cancel();
  view_ = std::move(view);
  elected_ = &elected;
  wake_.set();
}

Task<void> ClusterManager::yield_to(uint64_t epoch) {
  while (term_ != nullptr && term_->record.epoch < epoch) {
    term_->scope.cancel();
    (void)co_await term_ended_.wait();
  }
}

Task<void> ClusterManager::run() {
  Time vacant_since = Time::never();
  while (co_await wake_.wait(scope_.token()) && !scope_.token().cancelled()) {
    wake_.reset();
    const bool vacant = co_await is_vacant();
    const Time now = context_.loop.now();
    vacant_since = vacant ? std::min(vacant_since, now) : Time::never();
    if (!vacant || (context_.is_demoted() && now < vacant_since + kDemotedCandidateWait)) continue;
    vacant_since = Time::never();
    const auto record = co_await store_next_epoch();
    const bool failed = record && !scope_.token().cancelled() && !co_await hold_term(*record);
    // A node that can't manage lets its lease expire, so that others try.
    (void)co_await context_.loop.sleep(failed ? kManagerLease * 2 : kManagerTick, scope_.token());
  }
}

Task<bool> ClusterManager::is_vacant() {
  // The founding node may still be serving without a lease, as a single node.
  if (!view_->manager) co_return context_.map().nodes.front().id == context_.node;
  if (!view_->is_gateway) co_return false;
  const ManagerRecord seen = *view_->manager;
  if (seen.node == context_.node) co_return true;
  client::Client& client = context_.client;
  const auto leases = co_await client.lease_check(client.system_group(), std::vector<Id128>(1, seen.lease),
                                                  call_within(kElectionTimeout, scope_.token()));
  // A new leader of the system group doesn't know the leases that its predecessor granted.
  co_return leases && !leases->held.front() && leases->memory >= kManagerLease && view_->manager == seen;
}

Task<Result<ManagerRecord>> ClusterManager::store_next_epoch() {
  client::Client& client = context_.client;
  const std::optional<ManagerRecord> last = view_->manager;
  const ManagerRecord record{.epoch = std::max(last ? last->epoch + 1 : 1, first_manager_epoch(client)),
                             .node = context_.node,
                             .lease = Id128::random(context_.loop.rng())};
  kv::Batch batch{.conditions = {last ? last->condition() : kv::Condition{.key = ManagerRecord::key()}},
                  .mutations = {{ManagerRecord::key(), record.encode()}}};
  // Its hosts have known it by this number since it was a single node.
  if (!last) batch.mutations.push_back({gateway_number_key(1), control::id_bytes(context_.node)});
  const client::CallContext call = call_within(kElectionTimeout, scope_.token());
  CO_TRY(co_await client.lease_renew(client.system_group(), record.lease, kManagerLease, call));
  Scope renewals(context_.loop);
  renewals.spawn(&renew_candidate_lease, std::ref(context_.loop), &client, record.lease, renewals.token());
  const Result<void> stored = co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal,
                                                       call_within(kEpochCommitTimeout, scope_.token()));
  co_await renewals.close();
  if (!stored) co_return stored.error();
  co_return record;
}

Task<bool> ClusterManager::hold_term(ManagerRecord record) {
  Loop& loop = context_.loop;
  client::Client& client = context_.client;
  const auto term = std::make_shared<Term>(loop, record);
  const CancelToken token = term->scope.token();
  term_ = term;
  term->survivor = view_->survivor;
  LOG(info, "this node is now the volume manager, in epoch {}", record.epoch);
  term->scope.spawn(&ClusterManager::begin_term, this, term.get());
  const Time keeps_until = loop.now() + (context_.is_demoted() ? kDemotedTerm : Duration{});
  Time renewed_at = loop.now();
  Time fit_at = loop.now();
  while (co_await loop.sleep(kManagerTick, token) && (!term->loaded || volumes_->known())) {
    const bool may_yield = loop.now() >= keeps_until;
    if (!may_yield || !context_.is_demoted()) {
      fit_at = loop.now();
    } else if (term->admin_requests == 0 || loop.now() - fit_at > kStepDownGrace) {
      break;
    }
    // The catalog in memory may have changes that the system group has lost.
    if (record.epoch < first_manager_epoch(client)) break;
    // Silence counts only while the manager itself runs and is connected, or it would revoke everybody on its return.
    if (co_await client.lease_renew(client.system_group(), record.lease, kManagerLease,
                                    call_within(kManagerTick * 2, token))) {
      if (loop.now() - renewed_at > kMaxRenewalGap) {
        for (const auto& [slot, member] : term->members) member->silent_ticks = 0;
      }
      renewed_at = loop.now();
      // The gateways may be well, and unable to call this node.
      if (!may_yield || !context_.is_suspect()) count_silence(*term);
    }
    if (stopping_ && (loop.now() - renewed_at > kManagerLease || context_.is_suspect())) break;
  }
  // In this order and without a wait: a pause that an ended member cuts short must find the manager resigned.
  term->scope.cancel();
  volumes_->resign();
  for (const auto& [slot, member] : term->members) {
    if (member->remote) member->remote->end();
  }
  co_await term->scope.join();
  co_await volumes_->end_term();
  for (const auto& [slot, member] : std::exchange(term->members, {})) {
    if (member->remote) co_await member->remote->join();
  }
  term->changed.set();
  term->changed.reset();
  if (!scope_.token().cancelled()) LOG(info, "this node is no longer the volume manager");
  term_.reset();
  term_ended_.set();
  term_ended_.reset();
  co_return term->loaded;
}

void ClusterManager::count_silence(Term& term) {
  for (const auto& [slot, member] : term.members) {
    if (member->dropped.is_set()) continue;
    if (++member->silent_ticks < kMaxSilentTicks && !(member->remote && member->remote->failed())) continue;
    LOG(warn, "{} doesn't respond and is fenced", member->record.owner().name());
    member->dropped.set();
  }
}

Task<Result<void>> ClusterManager::load(Term* term) {
  const client::CallContext call = call_within(kLoadTimeout, term->scope.token());
  CO_TRY(const Roster roster, co_await Roster::load(context_.client, call));
  if (roster.manager != term->record)
    co_return Error(Errc::unavailable, "another node has been elected volume manager");
  CO_TRY(std::vector<SessionRecord> sessions, co_await load_direct_sessions(context_.client, call));
  for (const auto& [number, record] : roster.sessions) sessions.push_back(record);
  // Hosts see no change of their paths for gateways that rejoin.
  Paths paths = view_->paths;
  for (const auto& [number, gateway] : view_->paths.gateways()) {
    if (!roster.sessions.contains(number)) paths.remove(number);
  }
  CO_TRY(co_await volumes_->begin_term(term->record.condition(), std::move(paths), call));
  if (call.cancel.cancelled()) co_return Error(call.cancel.reason());
  for (const SessionRecord& record : sessions) {
    const auto member = add_member(*term, record);
    member->inherited = true;
    if (record.revoked) member->dropped.set();
  }
  term->loaded = true;
  co_return Result<void>{};
}

Task<void> ClusterManager::begin_term(Term* term) {
  const CancelToken token = term->scope.token();
  if (auto loaded = co_await load(term); !loaded) {
    if (!token.cancelled()) LOG(warn, "this node can't become the volume manager: {}", loaded.error().to_string());
    term->scope.cancel();
    co_return;
  }
  elected_->set();
  while (std::ranges::any_of(term->members, [](const auto& item) { return item.second->inherited; })) {
    if (!co_await term->changed.wait(token)) co_return;
  }
  // A node that was up all the time would have joined by now.
  const auto power = term->survivor ? VolumeManager::PowerLoss::no : VolumeManager::PowerLoss::yes;
  if (!co_await volumes_->open_term(power, call_within(kLoadTimeout, token))) {
    term->scope.cancel();
    co_return;
  }
  term->open = true;
  term->changed.set();
  term->changed.reset();
  term->scope.spawn(&ClusterManager::track_leaders, this, term);
  co_await free_numbers(term);
}

Task<void> ClusterManager::track_leaders(Term* term) {
  const CancelToken token = term->scope.token();
  LeaderTracker tracker(context_.loop, context_.client);
  do {
    LeaderTracker::NodeGateways gateways;
    for (const auto& [number, gateway] : volumes_->paths().gateways()) {
      const auto member = term->members.find(gateway.slot());
      if (member != term->members.end()) gateways[member->second->identity] = number;
    }
    auto leaders = co_await tracker.poll(&volumes_->catalog(), std::move(gateways), token);
    if (leaders && !token.cancelled()) co_await volumes_->admission().publish_leaders(*std::move(leaders), token);
  } while (co_await context_.loop.sleep(kManagerTick, token));
}

Task<void> ClusterManager::free_numbers(Term* term) {
  const CancelToken token = term->scope.token();
  size_t freed = 0;
  do {
    const size_t removed = context_.map().removed_nodes.size();
    if (removed == freed) continue;
    if (co_await forget_gateways(context_.client, context_.map().removed_nodes, call_within(kLoadTimeout, token))) {
      freed = removed;
    }
  } while (co_await context_.loop.sleep(kManagerLease, token));
}

}  // namespace cairn::block
