// The gateway's lease: who renews it, and what ends a session.
#include "block/cluster_gateway.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "reactor/deadline.h"
#include "srpc/leased_client.h"

namespace cairn::block {
namespace {

constexpr Duration kRosterInterval = milliseconds(500);
constexpr Duration kRosterTimeout = seconds(1);
// Hosts give up a silent path after 5 s or more, and repeat their commands on another one.
constexpr Duration kMaxSilence = milliseconds(4500);
// A gateway that is in touch with the other nodes keeps its hosts waiting for this long, since no other path is better.
constexpr Duration kMaxOutage = seconds(20);
constexpr Duration kMaxOutageAtStop = seconds(3);
constexpr Duration kConversionDrain = seconds(10);
constexpr Duration kLeaveTimeout = seconds(1);

Task<Result<void>> nothing_to_do() { co_return Result<void>{}; }

Task<Result<void>> give_lease(VolumeHost* host, LeasedClient* client, DataLease lease) {
  host->set_lease_end(std::max(lease.until, lease.earlier_until));
  client->set_lease(lease);
  co_return Result<void>{};
}

Task<Result<void>> hold_volumes(VolumeHost* host, LeasedClient* client, Time until) {
  host->suspend();
  co_await host->drain(until);
  client->set_lease({});
  co_return Result<void>{};
}

Task<Result<void>> bar_volumes(VolumeHost* host, LeasedClient* client, bool for_good) {
  host->suspend();
  host->bar();
  co_await client->abort();
  // A command between two calls must not continue on its old layers under the next session's lease.
  co_await host->drain(Time::never());
  if (!for_good) client->resume();
  co_return Result<void>{};
}

// busy: calls were in flight.
Task<Result<void>> withdraw_lease(LeasedClient* client, DataLease none) {
  const bool idle = client->idle();
  client->set_lease(none);
  if (!idle) co_return Error(Errc::busy);
  co_return Result<void>{};
}

}  // namespace

ClusterGateway::ClusterGateway(Context context)
    : context_(std::move(context)),
      session_{.process = Id128::random(context_.loop.rng())},
      reserving_(context_.loop, 1),
      stepping_(context_.loop, 1),
      wake_watch_(context_.loop),
      wake_link_(context_.loop),
      renewer_({.loop = context_.loop,
                .connect = [this](const control::NodeEntry& node) { return connect(node); },
                .on_new_node = [this] { wake_watch_.set(); },
                .take_map = context_.take_map}),
      scope_(context_.loop) {}

std::shared_ptr<srpc::Channel> ClusterGateway::connect(const control::NodeEntry& node) {
  return std::make_shared<srpc::Channel>(context_.loop, context_.metrics, context_.connectors.make(node, 0),
                                         srpc::ChannelOptions{.poll_group = 0,
                                                              .client_id = session_.process,
                                                              .connect_timeout = seconds(1),
                                                              .backoff_max = milliseconds(250),
                                                              .keepalive = seconds(1),
                                                              .silence_timeout = seconds(3),
                                                              .keys = context_.keys});
}

Task<Result<void>> ClusterGateway::on_all(Step step) {
  return context_.reactors.on_each([step = std::move(step)](VolumeHost& host, LeasedClient&) { return step(host); });
}

Task<void> ClusterGateway::start(Gateway own, Hosts hosts) {
  own_ = std::move(own);
  // What the single node has begun went out without a lease, and must end first.
  const Time until = context_.loop.now() + kConversionDrain;
  (void)co_await context_.reactors.on_each(
      [until](VolumeHost& host, LeasedClient& client) { return hold_volumes(&host, &client, until); });
  has_hosts_ = has_served_ = hosts == Hosts::connected;
  contact_ = granted_at_ = managed_at_ = context_.loop.now();
  scope_.spawn(&ClusterGateway::watch, this);
  scope_.spawn(&ClusterGateway::follow_managers, this);
}

void ClusterGateway::hurry() {
  hurried_ = true;
  if (context_.manager != nullptr) context_.manager->prepare_stop();
}

Task<void> ClusterGateway::close() {
  if (context_.manager != nullptr) context_.manager->stop_cleaning();
  ending_ = closing_ = true;
  drop_name({});
  const Result<void> idle = co_await context_.reactors.on_each(
      [none = lease_](VolumeHost&, LeasedClient& client) { return withdraw_lease(&client, none); });
  const std::shared_ptr<Link> link = link_;
  // Saves the manager the wait for the lease.
  if (idle && link != nullptr && link->joined) {
    (void)co_await link->channel->call<methods::VolumesLeave>({.meta = wire_session()},
                                                              {.deadline = context_.loop.now() + kLeaveTimeout});
  }
  scope_.cancel();
  if (link_ != nullptr) link_->over.cancel();
  co_await drop_hosts();
  co_await scope_.join();
  co_await renewer_.close();
}

Result<void> ClusterGateway::health() const {
  if (has_hosts_ && context_.loop.now() < lease_.until) return {};
  if (problem_ && !listed_) return *problem_;
  return Error(Errc::unavailable, "waiting for a quorum of the system group and for a volume manager");
}

void ClusterGateway::retire_name(Id128 name) {
  if (name != lease_.name) return;
  name_in_doubt_ = true;
  wake_watch_.set();
}

Task<void> ClusterGateway::check_reactors() {
  (void)co_await context_.reactors.on_each([](VolumeHost&, LeasedClient&) { return nothing_to_do(); });
}

Task<void> ClusterGateway::publish_lease() {
  (void)co_await context_.reactors.on_each(
      [lease = lease_](VolumeHost& host, LeasedClient& client) { return give_lease(&host, &client, lease); });
}

Task<void> ClusterGateway::watch() {
  Loop& loop = context_.loop;
  while (!scope_.token().cancelled()) {
    wake_watch_.reset();
    const Time read_at = loop.now();
    const bool was_listed = listed_;
    // A node that gets no gateway number has no lease to pass to all the others.
    const bool is_surplus = !listed_ && !context_.take_map && problem_ && problem_->code() == Errc::no_space;
    is_surplus ? renewer_.follow_none() : renewer_.follow(context_.map());
    renewer_.prepare();
    // A reactor that stalls has old commands of hosts before it, so it must cost the whole gateway its lease.
    co_await check_reactors();
    const client::CallContext call{.deadline = loop.now() + kRosterTimeout, .cancel = scope_.token()};
    const auto roster = co_await Roster::load_for(own_, context_.client, call);
    roster_readable_ = roster.has_value();
    if (roster) observe(*roster);
    if (ending_) {
      // close() has taken over.
    } else if (const std::string why = why_end(roster, was_listed); !why.empty()) {
      LOG(warn, "{} is {} and rejoining: {}", own_.name(),
          own_.direct ? "holding its requests" : "disconnecting its hosts", why);
      co_await end_session();
    } else {
      contact_ = std::max(contact_, roster ? read_at : std::min(read_at, renewer_.quorum_contact()));
      if (name_in_doubt_) {
        drop_name(srpc::leased_client(loop.rng()));
        co_await publish_lease();
      }
      if (roster && was_listed && !ending_) co_await renew(read_at);
    }
    Deadline next(loop, read_at + kRosterInterval, scope_.token());
    (void)co_await wake_watch_.wait(next.token());
  }
}

void ClusterGateway::observe(const Roster& roster) {
  // Also an earlier one, which a recovered system group has gone back to.
  if (roster.manager && roster.manager != manager_) {
    manager_ = roster.manager;
    if (link_ != nullptr) link_->over.cancel();
    wake_link_.set();
  }
  if (context_.manager == nullptr || ending_) return;
  context_.manager->observe(
      {.manager = manager_, .is_gateway = own_.number != 0, .survivor = has_served_, .paths = paths_}, wake_watch_);
}

std::string ClusterGateway::why_end(const Result<Roster>& roster, bool was_listed) const {
  if (!has_hosts_ && !listed_) return {};
  const Time now = context_.loop.now();
  const Duration outage = hurried_ ? kMaxOutageAtStop : kMaxOutage;
  if (now - contact_ >= kMaxSilence) return "it has stalled, or can't reach a quorum of the nodes";
  if (roster && was_listed && !roster->grants_lease(own_.number, session_)) return "the manager has revoked its lease";
  if (!roster && now - granted_at_ >= outage) return "the system group is unavailable: " + roster.error().to_string();
  if (now - managed_at_ >= outage) return "it can't reach a volume manager";
  return {};
}

Task<void> ClusterGateway::renew(Time read_at) {
  if (lease_.name.is_zero()) lease_.name = srpc::leased_client(context_.loop.rng());
  granted_at_ = read_at;
  lease_.until = read_at + kGatewayLease;
  renewer_.renew(lease_.name, lease_.until);
  co_await publish_lease();
}

void ClusterGateway::drop_name(Id128 next) {
  name_in_doubt_ = false;
  lease_ = {.name = next, .until = {}, .earlier_until = std::max(lease_.earlier_until, lease_.until)};
}

Task<void> ClusterGateway::end_session() {
  ending_ = true;
  if (link_ != nullptr) link_->over.cancel();
  drop_name({});
  co_await publish_lease();
  // Hosts that lose their connection write elsewhere at once.
  (void)co_await context_.loop.sleep_until(lease_.earlier_until + kLeaseMargin);
  co_await drop_hosts();
  ending_ = closing_;
  wake_link_.set();
}

Task<void> ClusterGateway::drop_hosts() {
  (void)co_await context_.reactors.on_each(
      [for_good = closing_](VolumeHost& host, LeasedClient& client) { return bar_volumes(&host, &client, for_good); });
  listed_ = has_hosts_ = false;
  ++drops_;
}

}  // namespace cairn::block
