#include "cluster/peer_watch.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "reactor/deadline.h"
#include "replica/map_transfer.h"
#include "replica/small_or_data.h"

namespace cairn::cluster {
namespace {

constexpr Duration kPingInterval = seconds(1);
constexpr Duration kLongestPingInterval = seconds(30);  // servers close a connection that is idle for 40 s
constexpr int64_t kPingsPerSecond = 16;
constexpr Duration kPingTimeout = seconds(2);
constexpr Duration kDownAfter = seconds(3);

Error not_open() { return {Errc::unavailable, "the node is starting or stopping"}; }

Task<void> close_shared(std::shared_ptr<srpc::Channel> channel) { co_await channel->close(); }

}  // namespace

Duration ping_interval(size_t nodes) {
  return std::clamp(seconds(static_cast<int64_t>(nodes) / kPingsPerSecond), kPingInterval, kLongestPingInterval);
}

PeerWatch::PeerWatch(const Context& context)
    : context_(context),
      metrics_(context.registry),
      answered_(context.loop),
      news_(context.loop),
      scope_(context.loop) {}

void PeerWatch::register_with(srpc::Server& server) {
  server.register_method<methods::Ping>(*this, &PeerWatch::on_ping, {.max_data = 8 << 20});
  server.register_method<methods::Report>(*this, &PeerWatch::on_report, {.max_concurrent = 64, .max_data = 0});
}

Task<void> PeerWatch::close() {
  open_ = false;
  co_await scope_.close();
  while (answering_ > 0) {
    answered_.reset();
    (void)co_await answered_.wait();
  }
  peers_.clear();
}

void PeerWatch::follow_map() {
  if (!open_) return;
  const control::ClusterMap& map = context_.local.map();
  if (std::exchange(followed_epoch_, map.epoch) == map.epoch) return;
  std::erase_if(peers_, [&](const auto& item) {
    const control::NodeEntry* entry = map.find_node(item.first);
    item.second->retired = entry == nullptr || entry->address != item.second->entry.address;
    return item.second->retired;
  });
  for (const control::NodeEntry& node : map.nodes) {
    if (node.id == context_.node || peers_.contains(node.id)) continue;
    auto peer = std::make_shared<Peer>(node);
    connect(*peer, false);
    peers_.emplace(node.id, peer);
    scope_.spawn(&PeerWatch::watch, this, std::move(peer));
  }
}

void PeerWatch::connect(Peer& peer, bool slow) {
  if (peer.channel != nullptr) scope_.spawn(&close_shared, peer.channel);
  const srpc::ChannelOptions options{.poll_group = 0,
                                     .client_id = Id128::random(context_.loop.rng()),
                                     .connect_timeout = kPingTimeout,
                                     .backoff_max = milliseconds(500),
                                     .keepalive = slow ? kLongestPingInterval + seconds(5) : seconds(2),
                                     .silence_timeout = slow ? kLongestPingInterval * 3 : seconds(5),
                                     .keys = &context_.keys};
  peer.channel =
      std::make_shared<srpc::Channel>(context_.loop, metrics_, context_.connectors.make(peer.entry, 0), options);
  peer.is_slow = slow;
}

void PeerWatch::note_failure(Peer& peer, const Error& why) {
  peer.epoch = 0;
  if (peer.failing_since != Time::never()) return;
  LOG(warn, "node {} at {} does not respond: {}", peer.entry.name, peer.entry.address, why.to_string());
  peer.failing_since = context_.loop.now();
}

void PeerWatch::spread_map() {
  follow_map();
  news_.set();
  news_.reset();
}

bool PeerWatch::answers(const Id128& node) const {
  const auto found = peers_.find(node);
  return node == context_.node || (found != peers_.end() && found->second->failing_since == Time::never());
}

Task<void> PeerWatch::watch(std::shared_ptr<Peer> peer) {
  while (!peer->retired && !scope_.token().cancelled()) {
    const uint64_t told = context_.local.map().epoch;
    const bool knew_epoch = peer->epoch != 0;
    const Result<void> pinged = co_await ping(peer.get());
    if (scope_.token().cancelled()) break;
    const bool was_failing = peer->failing_since != Time::never();
    if (pinged) {
      const uint64_t epoch = context_.local.map().epoch;
      // It needs the map. If its data directory hangs, it responds only to pings without one, which is no recovery.
      if (peer->epoch < epoch && !knew_epoch) continue;
      if (was_failing) LOG(info, "node {} responds again", peer->entry.name);
      peer->failing_since = Time::never();
      // The map has changed meanwhile.
      if (peer->epoch < epoch && told < epoch) continue;
    } else {
      note_failure(*peer, pinged.error());
    }
    co_await wait_for_turn(peer.get(), pinged ? ping_interval(peers_.size() + 1) : kPingInterval);
  }
  co_await peer->channel->close();
}

Task<void> PeerWatch::wait_for_turn(Peer* peer, Duration interval) {
  Loop& loop = context_.loop;
  const bool slow = interval > kPingInterval;
  if (slow != peer->is_slow) connect(*peer, slow);
  // Spread out, so that a node's pings don't leave all at once.
  const auto early = slow ? loop.rng().below(static_cast<uint64_t>(interval.ns / 4)) : 0;
  const Time due = loop.now() + (interval - nanoseconds(static_cast<int64_t>(early)));
  do {
    Deadline next(loop, std::min(due, loop.now() + kPingInterval), scope_.token());
    if (co_await news_.wait(next.token())) co_return;
  } while (loop.now() < due && peer->failing_since == Time::never() && !peer->retired && !scope_.token().cancelled());
  // It has had the changes since the last ping from others.
  if (slow) peer->epoch = 0;
}

Task<Result<void>> PeerWatch::ping(Peer* peer) {
  Loop& loop = context_.loop;
  srpc::Message<methods::PingRequest> request{.meta = {.epoch = context_.local.map().epoch}};
  if (peer->epoch != 0 && peer->epoch < context_.local.map().epoch) {
    CO_TRY(request.data, co_await update_for(peer->epoch, scope_.token()));
  }
  const Time sent = loop.now();
  CO_TRY(auto reply, co_await peer->channel->call<methods::Ping>(
                         std::move(request), {.deadline = sent + kPingTimeout, .cancel = scope_.token()}));
  if (reply.meta.node != peer->entry.id) co_return Error(Errc::unavailable, "a different node responds at its address");
  peer->epoch = reply.meta.epoch;
  // The error is at most half the round trip, so a slow one says little.
  if (const Duration took = loop.now() - sent; took < kPingTimeout) {
    peer->clock_offset = nanoseconds(static_cast<int64_t>(reply.meta.unix_ns - system_unix_ns())) + took / 2;
    if (context_.clock != nullptr) {
      const uint64_t its_unix_ns = reply.meta.unix_ns + static_cast<uint64_t>(took.ns / 2);
      context_.clock->note_peer(context_.local.map(), peer->entry.id, static_cast<int64_t>(its_unix_ns));
    }
  }
  (void)co_await take_update(std::move(reply.data));
  if (peer->epoch > context_.local.map().epoch && !std::exchange(fetching_, true)) {
    scope_.spawn(&PeerWatch::fetch_map, this, peer->channel);
  }
  co_return Result<void>();
}

Task<Result<mem::BufChain>> PeerWatch::update_for(uint64_t epoch, CancelToken cancel) {
  const std::string bytes = context_.local.map_update_for(epoch);
  co_return co_await replica::metadata_chain(&context_.pool, bytes, mem::Purpose::internal, cancel);
}

Task<Result<void>> PeerWatch::take_map(Result<std::optional<control::ClusterMap>> map) {
  if (!map) co_return std::move(map).error();
  if (*map) CO_TRY(co_await context_.local.adopt(**std::move(map)));
  follow_map();
  co_return Result<void>();
}

Task<Result<void>> PeerWatch::take_update(mem::BufChain bytes) {
  if (bytes.empty()) co_return Result<void>();
  auto map = control::apply_update(context_.local.map(), replica::metadata_bytes(bytes));
  bytes.clear();
  co_return co_await take_map(std::move(map));
}

Task<void> PeerWatch::fetch_map(std::shared_ptr<srpc::Channel> channel) {
  (void)co_await take_map(co_await replica::fetch_map(channel.get(), &context_.local.map(), scope_.token()));
  fetching_ = false;
}

Task<Result<srpc::Message<methods::PingReply>>> PeerWatch::on_ping(srpc::CallContext& context,
                                                                   srpc::Message<methods::PingRequest> request) {
  if (!open_) co_return not_open();
  ++answering_;
  (void)co_await take_update(std::move(request.data));
  const uint64_t epoch = context_.local.map().epoch;
  Result<mem::BufChain> map = mem::BufChain();
  if (request.meta.epoch < epoch) map = co_await update_for(request.meta.epoch, context.cancel);
  if (--answering_ == 0) answered_.set();
  if (!map) co_return std::move(map).error();
  co_return srpc::Message<methods::PingReply>{
      .meta = {.node = context_.node, .epoch = epoch, .unix_ns = static_cast<uint64_t>(system_unix_ns())},
      .data = *std::move(map)};
}

Task<Result<srpc::Message<srpc::None>>> PeerWatch::on_report(srpc::CallContext& context, srpc::Message<srpc::None>) {
  if (!open_) co_return not_open();
  ++answering_;
  std::string bytes = (co_await context_.local.report()).encode();
  if (--answering_ == 0) answered_.set();
  srpc::Message<srpc::None> reply;
  CO_TRY(co_await replica::put_small_or_data(&reply, &context_.pool, std::move(bytes), mem::Purpose::internal,
                                             context.cancel));
  co_return reply;
}

Task<void> PeerWatch::fetch_report(std::shared_ptr<Peer> peer, NodeObservation* seen) {
  const std::shared_ptr<srpc::Channel> channel = peer->channel;
  auto reply = co_await channel->call<methods::Report>(
      {}, {.deadline = context_.loop.now() + kPingTimeout, .cancel = scope_.token()});
  // The next ping may be far away.
  if (!reply && peer->is_slow && channel == peer->channel) note_failure(*peer, reply.error());
  if (!reply) co_return;
  auto report = NodeReport::decode(replica::take_small_or_data(*reply));
  if (!report) co_return;
  seen->state = NodeState::up;
  seen->report = *std::move(report);
}

Task<Survey> PeerWatch::survey(std::vector<Id128> live_nodes) {
  follow_map();
  Survey survey{.map = context_.local.map(), .rebuild_after = context_.rebuild_after};
  survey.unix_s = static_cast<uint64_t>(context_.wall.unix_ns() / seconds(1).ns);
  Scope asking(context_.loop);
  for (const control::NodeEntry& node : survey.map.nodes) {
    NodeObservation& seen = survey.nodes[node.id];
    const auto found = peers_.find(node.id);
    if (found == peers_.end()) continue;
    const std::shared_ptr<Peer> peer = found->second;
    seen.clock_offset = peer->clock_offset;
    if (peer->failing_since == Time::never()) {
      asking.spawn(&PeerWatch::fetch_report, this, peer, &seen);
      continue;
    }
    seen.silent_for = context_.loop.now() - peer->failing_since;
    const bool heard_by_etcd = std::ranges::find(live_nodes, node.id) != live_nodes.end();
    if (seen.silent_for >= kDownAfter && !heard_by_etcd) seen.state = NodeState::down;
    if (seen.silent_for >= context_.rebuild_after && !node.in_maintenance()) seen.state = NodeState::out;
  }
  NodeReport own = co_await context_.local.report();
  co_await asking.join();
  survey.nodes[context_.node] = {.state = NodeState::up, .report = std::move(own)};
  co_return survey;
}

}  // namespace cairn::cluster
