#include "block/direct_session.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "block/direct/last_writer.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::block {
namespace {

// A dead holder of the slot is fenced by then: 3 s of silence, its lease, and a barrier in every group.
constexpr Duration kSlotWait = seconds(15);
constexpr Duration kSessionCheckInterval = milliseconds(500);
// A running writer whose record is lost has rejoined by then, including its wait as a newcomer.
constexpr Duration kWaitAfterRecovery = seconds(15);
constexpr Duration kTicketRestoreTimeout = seconds(2);

// Above all generations that a recovery of the system group can have lost, so that no ticket is issued twice.
uint64_t lowest_generation(client::SrpcClient& client) {
  const control::GroupEntry* group = client.map().find_group(client.system_group());
  if (group == nullptr || group->recovered == 0) return generation_floor(client) + 1;
  return group->losses * kGenerationsPerLoss + 1;
}

Error volume_gone() { return {Errc::not_found, "the volume has been deleted, or another daemon has taken it over"}; }

}  // namespace

DirectSession::DirectSession(Context context, DirectClient own)
    : context_(std::move(context)),
      own_{.direct = std::move(own)},
      leased_(context_.client, {context_.loop, context_.registry, context_.pool, context_.connectors, Id128{}},
              context_.client.map(), context_.keys, [this](Id128 name) { cluster_.retire_name(name); }),
      doubts_(context_.loop, [this] { uses_link_ ? link_.join_again() : doubts_.settled(); }),
      volumes_({context_.loop, leased_, context_.pool, *this, &doubts_}),
      link_({.loop = context_.loop,
             .metrics = context_.metrics,
             .pool = context_.pool,
             .connectors = context_.connectors,
             .node = context_.client.map().nodes.front(),
             .keys = context_.keys,
             .reactors = *this,
             .on_cluster = [this] { node_has_cluster_ = true; },
             .on_refused = [this](const Error& error) { note_refusal(error); }}),
      cluster_({.loop = context_.loop,
                .metrics = context_.metrics,
                .pool = context_.pool,
                .connectors = context_.connectors,
                .keys = context_.keys,
                .client = context_.client,
                .reactors = *this,
                .identity = own_.direct->identity,
                .map = [this]() -> const control::ClusterMap& { return context_.client.map(); },
                .take_map = [this](control::ClusterMap map) { return take_map(std::move(map)); },
                .on_first_served = [this](uint16_t) { return note_served(); },
                .on_refused = [this](const Error& error) { note_refusal(error); }}),
      decided_(context_.loop),
      expelled_(context_.loop),
      scope_(context_.loop) {}

Task<Result<void>> DirectSession::open(CancelToken cancel) {
  ASSERT(scope_.running() == 0 && !volume_);
  if (!own_.direct->read_only) CO_TRY(co_await find_generation(cancel));
  scope_.spawn(&DirectSession::run, this);
  CO_TRY(co_await decided_.wait(cancel));
  if (!admission_) co_return admission_;
  std::shared_ptr<Volume> volume = volumes_.find(own_.direct->volume);
  if (volume == nullptr) co_return volume_gone();
  volume_.emplace(context_.loop, std::move(volume), own_.direct->read_only,
                  [this](Errc code, CancelToken token) { return fence(code, token); });
  if (own_.direct->read_only) co_return Result<void>{};
  co_return co_await guests_.emplace(context_.loop, context_.client, *own_.direct).open(predecessor_, cancel);
}

Task<Result<void>> DirectSession::load_predecessor(CancelToken cancel) {
  DirectClient& own = *own_.direct;
  CO_TRY(predecessor_, co_await load_last_writer(context_.client, own.volume, {.cancel = cancel}));
  if (!predecessor_) co_return Result<void>{};
  CO_TRY(const auto guests, co_await load_guest_record(context_.client, own.volume, {.cancel = cancel}));
  own.guests_are_recorded = guests.record.covers(*predecessor_);
  co_return Result<void>{};
}

Task<Result<void>> DirectSession::find_generation(CancelToken cancel) {
  const auto load = [&] { return load_predecessor(cancel); };
  CO_TRY(co_await retry(context_.loop, {kSessionCheckInterval}, Time::never(), cancel, load, &is_outage));
  const bool may_return = predecessor_ && predecessor_->generation >= generation_floor(context_.client);
  if (may_return && predecessor_->generation < lowest_generation(context_.client)) {
    LOG(warn, "a recovery may have lost the record of the volume's last daemon; waiting {} s for it to return",
        kWaitAfterRecovery.ms() / 1000);
    CO_TRY(co_await context_.loop.sleep(kWaitAfterRecovery, cancel));
    CO_TRY(co_await retry(context_.loop, {kSessionCheckInterval}, Time::never(), cancel, load, &is_outage));
  }
  own_.direct->generation =
      std::max(lowest_generation(context_.client), predecessor_ ? predecessor_->generation + 1 : 1);
  co_return Result<void>{};
}

Task<void> DirectSession::run() {
  const control::ClusterMap& map = context_.client.map();
  if (!map.is_cluster() && map.nodes.size() == 1) co_await follow_single_node();
  if (scope_.token().cancelled()) co_return;
  co_await cluster_.start(own_, ClusterGateway::Hosts::none);
  co_await watch_cluster();
  co_await cluster_.close();
}

// Any outage may end in a recovery that loses the guest's ticket.
Task<void> DirectSession::watch_cluster() {
  bool must_restore = false;
  while (co_await context_.loop.sleep(kSessionCheckInterval, scope_.token())) {
    check_volume();
    const bool has_lease = cluster_.health().has_value();
    if (!guests_ || (has_lease && !must_restore)) continue;
    Deadline soon(context_.loop, context_.loop.now() + kTicketRestoreTimeout, scope_.token());
    const Result<void> restored = co_await guests_->restore(soon.token());
    must_restore = !restored || !has_lease;
  }
}

// Until the node has formed a cluster, or the client leaves.
Task<void> DirectSession::follow_single_node() {
  Loop& loop = context_.loop;
  const CancelToken token = scope_.token();
  co_await context_.client.close();
  uses_link_ = true;
  link_.start(own_.direct->identity, own_);
  while (!token.cancelled()) {
    check_volume();
    const Time next = loop.now() + kSessionCheckInterval;
    Deadline soon(loop, next, token);
    if (co_await link_.wait_served(soon.token())) decided_.set();
    if (!co_await loop.sleep_until(next, token) || !node_has_cluster_) continue;
    Result<control::ClusterMap> map = co_await context_.fetch_map(token);
    if (map) set_map(*std::move(map));
    if (context_.client.map().is_cluster()) break;
  }
  co_await link_.close();
  uses_link_ = false;
  // The link has barred the volume, so nothing is repeated before a cluster's manager admits the next session.
  doubts_.settled();
  // From now on it only reads the roster, for which it needs no lease.
  co_await begin(Id128::random(loop.rng()));
}

void DirectSession::check_generation() {
  if (!volume_ || own_.direct->read_only || own_.direct->generation >= generation_floor(context_.client)) return;
  give_up(Error(Errc::permission_denied,
                "the cluster has lost writes in a recovery: shut the guest down, restart this daemon, and start the "
                "guest again"));
}

void DirectSession::check_volume() {
  check_generation();
  if (volume_ && volumes_.find(own_.direct->volume) == nullptr) give_up(volume_gone());
}

// The process stays, so that the guest gets errors. Without a daemon it would wait.
void DirectSession::give_up(const Error& error) {
  if (scope_.token().cancelled()) return;
  LOG(error, "all requests fail from now on: {}", error.message());
  volume_->fail(error);
  scope_.cancel();
}

void DirectSession::note_refusal(const Error& error) {
  const bool is_taken = error.code() == Errc::already_exists && context_.waits_for_slot;
  const Time now = context_.loop.now();
  if (volume_) {
    if (error.code() == Errc::permission_denied) give_up(error);
    return;
  }
  if (is_taken && refused_since_ == Time::never()) {
    LOG(warn, "{}; waiting up to {} s for its session to end", error.message(), kSlotWait.ms() / 1000);
    refused_since_ = now;
  }
  if (is_taken && now - refused_since_ < kSlotWait) return;
  admission_ = is_taken ? Error(error.code(), error.message() + ": stop that one, or pass --read-only") : error;
  decided_.set();
}

Task<Result<void>> DirectSession::fence(Errc code, CancelToken cancel) {
  // LeasedClient and Doubts have waited before they let these errors out.
  if (!uses_link_ || Doubts::leaves(code)) co_return Result<void>{};
  link_.join_again();
  co_return co_await expelled_.wait(cancel);
}

void DirectSession::set_map(control::ClusterMap map) {
  if (map.cluster != context_.client.map().cluster) return;
  leased_.set_map(map);
  context_.client.set_map(std::move(map));
  check_generation();
}

Task<void> DirectSession::take_map(control::ClusterMap map) { co_return set_map(std::move(map)); }

Task<void> DirectSession::note_served() { co_return decided_.set(); }

Task<void> DirectSession::begin(Id128 client) {
  context_.client.open_again(client);
  expelled_.set();
  expelled_.reset();
  co_return;
}

Task<void> DirectSession::lose() {
  volumes_.suspend();
  co_await context_.client.close();
}

Task<void> DirectSession::bar() { co_return volumes_.bar(); }

Task<Result<void>> DirectSession::reserve(Id128 /*volume*/, ReservationCommand /*command*/,
                                          client::CallContext /*context*/) {
  co_return Error(Errc::unsupported, "a direct client can't change reservations");
}

Task<Result<void>> DirectSession::join_family(Id128 /*volume*/, Id128 /*relative*/, client::CallContext /*context*/) {
  co_return Error(Errc::unsupported, "a direct client has only one volume");
}

Task<void> DirectSession::leave() {
  if (volume_) volume_->fail(Error(Errc::closed, "the daemon is stopping"));
  co_await scope_.close();
}

Task<void> DirectSession::close() {
  ASSERT(scope_.running() == 0);
  volume_.reset();
  volumes_.close();
  co_await leased_.close();
}

}  // namespace cairn::block
