#include "client/routes.h"

#include <fmt/core.h>

#include <algorithm>

#include "replica/idle_channels.h"
#include "replica/old_clients.h"
#include "replica/tagged_methods.h"
#include "srpc/server.h"

namespace cairn::client {
namespace {

// No election ends within a second of the leader's last word, so asking earlier would only add load to a slow group.
constexpr Duration kStalled = milliseconds(500);
constexpr Duration kWatchInterval = milliseconds(100);
constexpr Duration kProbeInterval = milliseconds(200);
constexpr Duration kSuccessorProbeInterval = milliseconds(50);
constexpr Duration kProbeTimeout = milliseconds(500);

}  // namespace

Routes::Routes(const Context& context, Id128 client_id)
    : context_(context),
      client_id_(client_id),
      channel_metrics_(context.registry),
      watchdog_(&watch, this),
      idle_timer_(&close_idle, this),
      probes_(context.loop) {
  map_changed();
}

Routes::~Routes() { ASSERT(links_.empty() && retired_.empty() && flights_.empty()); }

Task<void> Routes::close() {
  closing_ = true;
  context_.loop.disarm(watchdog_);
  context_.loop.disarm(idle_timer_);
  std::erase_if(links_, [](const auto& item) { return item.second.channel == nullptr; });
  // Side by side: one that nobody answers takes its time.
  for (auto& [key, link] : links_) probes_.spawn(&srpc::Channel::close, link.channel.get());
  for (auto& channel : retired_) probes_.spawn(&srpc::Channel::close, channel.get());
  co_await probes_.join();
  for (Route& route : routes_) route.target.channel = nullptr;
  links_.clear();
  retired_.clear();
}

void Routes::open_again(Id128 client_id) {
  client_id_ = client_id;
  closing_ = false;
}

void Routes::map_changed() {
  while (routes_.size() < context_.map.group_count()) routes_.emplace_back();
  for (size_t number = 0; number < routes_.size(); ++number) {
    Route& route = routes_[number];
    const control::GroupEntry& entry = context_.map.groups[number];
    route.target.channel = nullptr;
    if (std::exchange(route.epoch, entry.epoch) == entry.epoch && route.target.leader.leader.value != 0) continue;
    const raft::MemberId guess = route.target.leader.leader;
    const bool stays = std::ranges::find(entry.members, guess.value) != entry.members.end();
    // The term is forgotten, since a group that was lost begins anew with a lower one.
    route.target.leader = {};
    aim(route, stays ? guess : raft::MemberId(entry.replicated() ? entry.members.front() : 0));
  }
}

void Routes::aim(Route& route, raft::MemberId member) {
  route.target.leader.leader = member;
  route.target.channel = nullptr;
  ++route.target.version;
}

Result<Routes::Target> Routes::target(engine::GroupId group) {
  if (closing_) return Error(Errc::closed, "the client is closed");
  const control::GroupEntry* entry = context_.map.find_group(group);
  // An id may name a group that is newer than this map. Any server that knows it responds with the newer map.
  if (entry == nullptr && group != control::kSystemGroup) return target(control::kSystemGroup);
  if (entry == nullptr) return Error(Errc::invalid_argument, fmt::format("there is no group {}", group.value));
  Target& target = routes_[group.value].target;
  if (target.channel != nullptr) return target;
  if (entry->replicated()) {
    TRY(target.channel, channel_to(group, target.leader.leader));
  } else if (srpc::is_limited(client_id_)) {
    // Without tags, only its connection identifies a block gateway's write (replica/late_writes.h).
    target.channel = open(entry->replicas.front(), false);
  } else {
    target.channel = channel_to(entry->replicas.front());
  }
  return target;
}

Result<srpc::Channel*> Routes::channel_to(engine::GroupId group, raft::MemberId member) {
  if (closing_) return Error(Errc::closed, "the client is closed");
  const control::GroupEntry& entry = *context_.map.find_group(group);
  const auto found = std::ranges::find(entry.members, member.value);
  if (found == entry.members.end()) return Error(Errc::unavailable, "the member is not in the cluster map");
  return channel_to(entry.replicas[static_cast<size_t>(found - entry.members.begin())]);
}

srpc::Channel* Routes::open(const control::ReplicaEntry& replica, bool is_shared) {
  const auto location = context_.map.locate(replica);
  const control::NodeEntry& node = *context_.map.find_node(location->node);
  Link& link = links_[{location->node, location->poll_group, is_shared}];
  link.used = true;
  if (context_.map.nodes.size() > 1 && !idle_timer_.armed()) {
    context_.loop.arm_in(idle_timer_, replica::kIdleChannelInterval);
  }
  if (link.channel != nullptr && link.address == node.address) return link.channel.get();
  if (link.channel != nullptr) retired_.push_back(std::move(link.channel));
  srpc::ChannelOptions options{.poll_group = location->poll_group, .client_id = client_id_, .keys = context_.keys};
  options.protocol = replica::kClusterProtocol;
  // Others can lead in place of a node that is silent, or hosts take another path.
  if (context_.map.nodes.size() > 1 || srpc::is_limited(client_id_)) {
    options.keepalive = seconds(1);
    options.silence_timeout = seconds(3);
  }
  // A node that has come back must be reachable by the time that it leads again.
  if (context_.map.nodes.size() > 1) {
    options.connect_timeout = seconds(2);
    options.backoff_max = milliseconds(250);
  }
  link.address = node.address;
  auto connector = is_shared ? context_.connectors.make_shared(node, replica::Traffic::requests, options)
                             : context_.connectors.make(node, location->poll_group);
  link.channel = std::make_unique<srpc::Channel>(context_.loop, channel_metrics_, std::move(connector), options);
  return link.channel.get();
}

void Routes::close_idle(void* self) {
  Routes& routes = *static_cast<Routes*>(self);
  // So that the next call of each group marks its link as used.
  for (Route& route : routes.routes_) route.target.channel = nullptr;
  for (auto& [key, link] : routes.links_) replica::close_if_idle(link.channel, link.used, routes.probes_);
  routes.context_.loop.arm_in(routes.idle_timer_, replica::kIdleChannelInterval);
}

bool Routes::learn(engine::GroupId group, const replica::LeaderHint& hint) {
  Route& route = routes_[group.value];
  replica::LeaderHint& known = route.target.leader;
  if (hint.term < known.term || (hint.term == known.term && hint.floor <= known.floor)) return false;
  const auto& members = context_.map.find_group(group)->members;
  if (std::ranges::find(members, hint.leader.value) == members.end()) return false;
  known = hint;
  aim(route, hint.leader);
  for (Flight& flight : flights_) {
    const replica::LeaderHint& sent_to = flight.sent_to_;
    const bool deposed = flight.group_ == group && sent_to.term < hint.term && sent_to.leader != hint.leader;
    if (deposed) flight.source_.cancel(Errc::closed);
  }
  return true;
}

void Routes::suspect(engine::GroupId group, raft::MemberId member) {
  const control::GroupEntry& entry = *context_.map.find_group(group);
  const auto at = static_cast<size_t>(std::ranges::find(entry.members, member.value) - entry.members.begin());
  if (context_.suspects == nullptr || at == entry.members.size()) return;
  context_.suspects->insert(context_.map.locate(entry.replicas[at])->node);
}

bool Routes::failed(engine::GroupId group, const Target& target, const replica::LeaderHint& hint) {
  if (hint.term == raft::Term()) suspect(group, target.leader.leader);
  Route& route = routes_[group.value];
  const replica::LeaderHint& known = route.target.leader;
  if (learn(group, hint) || known.term > target.leader.term || known.floor > target.leader.floor) return true;
  if (route.target.version != target.version || closing_) return false;      // another call has moved the guess
  if (hint.leader == known.leader && hint.term == known.term) return false;  // it leads, and will serve soon
  // Followers name a dead leader until they elect another one.
  if (hint.leader != raft::MemberId() && hint.term == known.term) {
    if (const auto channel = channel_to(group, hint.leader); channel && (*channel)->connected()) {
      aim(route, hint.leader);
      return false;
    }
  }
  const auto& members = context_.map.find_group(group)->members;
  if (members.empty()) return false;
  const auto at = static_cast<size_t>(std::ranges::find(members, known.leader.value) - members.begin());
  aim(route, raft::MemberId(members[(at + 1) % members.size()]));
  return false;
}

void Routes::watch(void* self) {
  Routes& routes = *static_cast<Routes*>(self);
  Loop& loop = routes.context_.loop;
  Duration interval = kWatchInterval;
  for (Flight& flight : routes.flights_) {
    if (loop.now() < flight.began_ + kStalled) break;
    Route& route = routes.routes_[flight.group_.value];
    // The same node leads again, and this call is on a connection to its last incarnation.
    if (flight.sent_to_.term < route.target.leader.term) flight.source_.cancel(Errc::closed);
    const bool hurries = expects_successor(loop.now() - flight.began_);
    if (hurries) interval = kSuccessorProbeInterval;
    if (loop.now() < route.probed + kProbeInterval) {
      if (hurries) routes.probe_successor(flight.group_, flight.sent_to_.leader);
      continue;
    }
    route.probed = route.successor_probed = loop.now();
    routes.suspect(flight.group_, flight.sent_to_.leader);
    for (const uint32_t member : routes.context_.map.find_group(flight.group_)->members) {
      if (member == flight.sent_to_.leader.value) continue;
      routes.probes_.spawn(&Routes::probe, &routes, flight.group_, raft::MemberId(member));
    }
  }
  if (!routes.flights_.empty()) loop.arm_in(routes.watchdog_, interval);
}

void Routes::probe_successor(engine::GroupId group, raft::MemberId leader) {
  const Time now = context_.loop.now();
  if (std::exchange(routes_[group.value].successor_probed, now) == now) return;
  const control::GroupEntry& entry = *context_.map.find_group(group);
  const auto next = std::ranges::find_if(
      entry.members, [&](uint32_t member) { return member != leader.value && !entry.is_leaving(member); });
  if (next != entry.members.end()) probes_.spawn(&Routes::probe, this, group, raft::MemberId(*next));
}

Task<void> Routes::probe(engine::GroupId group, raft::MemberId member) {
  const auto channel = channel_to(group, member);
  if (!channel) co_return;
  srpc::Message<replica::methods::GroupOnly> request;
  request.meta.group = group.value;
  const auto reply = co_await (*channel)->call<replica::methods::GroupLeader>(
      std::move(request), {.deadline = context_.loop.now() + kProbeTimeout});
  if (!reply) co_return;
  const replica::LeaderHint hint = reply->meta.get();
  Route& route = routes_[group.value];
  (void)learn(group, hint);
  if (hint.leader != member || hint.term != route.target.leader.term) co_return;
  // One refusal by the leader moves the guess on, perhaps to a member that can't be reached. No new term would end
  // the calls that wait there.
  if (route.target.leader.leader != member && channel_to(group, member)) aim(route, member);
  for (Flight& flight : flights_) {
    if (flight.group_ == group && flight.sent_to_.leader != member) flight.source_.cancel(Errc::closed);
  }
}

Routes::Flight::Flight(Routes& routes, engine::GroupId group, const Target& target, CancelToken caller)
    : routes_(routes),
      group_(group),
      sent_to_(target.leader),
      began_(routes.context_.loop.now()),
      caller_(caller),
      callback_(caller, &on_cancel, this) {
  if (caller.cancelled()) source_.cancel(caller.reason());
  routes_.flights_.push_back(*this);
  if (!routes_.watchdog_.armed()) routes_.context_.loop.arm_in(routes_.watchdog_, kWatchInterval);
}

void Routes::Flight::on_cancel(void* self) {
  auto& flight = *static_cast<Flight*>(self);
  flight.source_.cancel(flight.caller_.reason());
}

const replica::WriteTag& Routes::OpenWrite::next_attempt(const replica::LeaderHint& leader) {
  leave();
  replica::WriteId& last = routes_.last_write_;
  while (last.client == 0) last.client = routes_.context_.loop.rng().next();
  ++last.sequence;
  tag_ = {.id = last, .term = leader.term, .floor = leader.floor};
  auto& writes = routes_.routes_[group_.value].writes;
  writes.push_back(*this);
  tag_.id.done_below = writes.front().tag_.id.sequence;
  return tag_;
}

void Routes::OpenWrite::leave() {
  if (!is_linked()) return;
  auto& writes = routes_.routes_[group_.value].writes;
  writes.erase(writes.iterator_to(*this));
}

}  // namespace cairn::client
