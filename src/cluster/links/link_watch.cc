#include "cluster/links/link_watch.h"

#include <algorithm>
#include <span>
#include <utility>

#include "reactor/deadline.h"
#include "replica/map_transfer.h"

namespace cairn::cluster {
namespace {

constexpr size_t kNeighbours = 8;
constexpr size_t kClientNeighbours = 3;
constexpr Duration kProbeInterval = milliseconds(500);
// A complaint must reach the volume manager before that fences the gateways that it no longer hears.
constexpr Duration kProbeTimeout = milliseconds(750);
constexpr Duration kFrameLifetime = seconds(2);
constexpr Duration kSuspicionTime = seconds(10);
// A shorter failure counts as slowness.
constexpr Duration kLinkDownAfter = seconds(3);
// Two probes, since a client's machine may be overloaded.
constexpr Duration kClientComplainsAfter = kProbeTimeout * 2;

std::span<const Id128> complaints_in(const methods::ProbeFrame& frame) {
  return std::span(frame.complaints).first(std::min<size_t>(frame.complaint_count, frame.complaints.size()));
}

}  // namespace

LinkWatch::LinkWatch(const Context& context)
    : context_(context), metrics_(context.registry), news_(context.loop), scope_(context.loop) {}

void LinkWatch::register_with(srpc::Server& server) {
  server.register_method<methods::Probe>(*this, &LinkWatch::on_probe, {.max_data = 0});
}

Task<void> LinkWatch::close() { co_await scope_.close(); }

void LinkWatch::follow_map() {
  const std::vector<control::NodeEntry>& nodes = context_.map.nodes;
  if (std::exchange(followed_epoch_, context_.map.epoch) != context_.map.epoch) {
    neighbours_.clear();
    const auto self = is_client() ? context_.node.bytes.back()
                                  : std::ranges::find(nodes, context_.node, &control::NodeEntry::id) - nodes.begin();
    // Spread out, because nodes that have joined together tend to share a rack.
    const size_t count = std::min(is_client() ? kClientNeighbours : kNeighbours + 1, nodes.size());
    for (size_t i = 0; i < count; ++i) neighbours_.insert(nodes[(self + i * nodes.size() / count) % nodes.size()].id);
  }
  for (const Id128& node : neighbours_) suspect(node);
  std::erase_if(heard_, [this](const auto& item) { return !is_fresh(item.second); });
  of_clients_.expire(kFrameLifetime, context_.loop.now());
}

void LinkWatch::suspect(const Id128& node) {
  const control::NodeEntry* entry = context_.map.find_node(node);
  if (entry == nullptr || node == context_.node || followed_epoch_ == 0 || scope_.token().cancelled()) return;
  const auto [link, is_new] = links_.try_emplace(node, entry->address);
  link->second.wanted_until = context_.loop.now() + kSuspicionTime;
  if (is_new) scope_.spawn(&LinkWatch::keep_probing, this, *entry, &link->second);
}

bool LinkWatch::is_wanted(const Id128& node, const Link& link) const {
  const control::NodeEntry* entry = context_.map.find_node(node);
  if (entry == nullptr || entry->address != link.address) return false;
  return link.is_faulty() || context_.loop.now() < link.wanted_until;
}

Task<void> LinkWatch::keep_probing(control::NodeEntry node, Link* link) {
  Loop& loop = context_.loop;
  srpc::Channel channel(loop, metrics_, context_.connectors.make(node, 0),
                        {.poll_group = 0,
                         .client_id = Id128::random(loop.rng()),
                         .connect_timeout = seconds(1),
                         .backoff_max = milliseconds(250),
                         .keepalive = seconds(2),
                         .silence_timeout = seconds(3),
                         .keys = context_.keys});
  while (!scope_.token().cancelled() && is_wanted(node.id, *link)) {
    // With jitter, or the probes could keep missing the stalls of a node that stalls in a rhythm.
    const Time next = loop.now() + kProbeInterval * static_cast<int64_t>(80 + loop.rng().below(41)) / 100;
    const bool was_faulty = link->is_faulty();
    co_await probe(node.id, link, &channel);
    if (link->is_faulty() != was_faulty) probe_now();
    if (context_.take_map && !link->fails()) co_await update_map(&channel);
    Deadline pause(loop, next, scope_.token());
    (void)co_await news_.wait(pause.token());
  }
  links_.erase(node.id);
  co_await channel.close();
}

Task<void> LinkWatch::probe(Id128 node, Link* link, srpc::Channel* channel) {
  Loop& loop = context_.loop;
  const Time sent = loop.now();
  const bool was_connected = channel->connected();
  Deadline timeout(loop, sent + kProbeTimeout, scope_.token());
  Result<Frame> reply = Error(Errc::unavailable);
  // The frame is made afterwards, so that a node that returns is not sent old complaints.
  if (co_await channel->wait_connected(timeout.token())) {
    reply = co_await channel->call<methods::Probe>(frame_for(node),
                                                   {.deadline = sent + kProbeTimeout, .cancel = scope_.token()});
  }
  if (channel->connected()) link->transport = channel->transport();
  const bool responded = reply && reply->meta.sender == node;
  if (responded && !is_client()) take(reply->meta);
  has_reached_a_peer_ = has_reached_a_peer_ || responded;
  if (link->fails() && link->failing_since + kLinkDownAfter <= loop.now()) {
    link->round_trips = {};
  } else if (was_connected && !is_client()) {
    link->round_trips.add(loop.now() - sent, round_trip_of_others(*link));
  }
  link->failing_since = responded ? Time::never() : std::min(link->failing_since, sent);
  link->slow_since = link->round_trips.is_slow() ? std::min(link->slow_since, sent) : Time::never();
}

Task<void> LinkWatch::update_map(srpc::Channel* channel) {
  if (channel->peer_map_epoch() <= context_.map.epoch || std::exchange(fetching_map_, true)) co_return;
  auto map = (co_await replica::fetch_map(channel, &context_.map, scope_.token())).value_or(std::nullopt);
  fetching_map_ = false;
  if (map) context_.take_map(*std::move(map));
}

std::optional<Duration> LinkWatch::round_trip_of_others(const Link& link) const {
  std::vector<Duration> medians;
  for (const auto& [node, other] : links_) {
    if (&other == &link || other.fails()) continue;
    if (const auto median = other.round_trips.median()) medians.push_back(*median);
  }
  return median_of(std::move(medians));
}

Task<Result<LinkWatch::Frame>> LinkWatch::on_probe(srpc::CallContext& call, Frame request) {
  request.meta.is_client != 0 ? take_from_client(request.meta, call.peer) : take(request.meta);
  co_return frame_for(request.meta.sender);
}

LinkWatch::Frame LinkWatch::frame_for(const Id128& receiver) const {
  Frame message;
  methods::ProbeFrame& frame = message.meta;
  frame.sender = context_.node;
  frame.device_latency_us = static_cast<uint32_t>(std::min<int64_t>(device_latency_.us(), UINT32_MAX));
  frame.is_client = static_cast<uint8_t>(is_client());
  frame.accused =
      static_cast<uint8_t>(of_clients_.accused() == receiver || std::ranges::any_of(heard_, [&](const auto& item) {
                             return is_fresh(item.second) && item.second.complaints.contains(receiver);
                           }));
  if (is_isolated()) return message;
  for (const auto& [node, link] : links_) {
    if (frame.is_client != 0 && link.fails() && context_.loop.now() < link.failing_since + kClientComplainsAfter)
      continue;
    if (link.is_faulty() && frame.complaint_count < frame.complaints.size()) {
      frame.complaints.at(frame.complaint_count++) = node;
    }
  }
  return message;
}

void LinkWatch::take(const methods::ProbeFrame& frame) {
  if (context_.map.find_node(frame.sender) == nullptr) return;
  const auto listed = complaints_in(frame);
  Heard heard{.at = context_.loop.now(),
              .device_latency = microseconds(uint32_t{frame.device_latency_us}),
              .accused = frame.accused != 0,
              .complaints = {listed.begin(), listed.end()}};
  const bool is_news = heard_[frame.sender].complaints != heard.complaints;
  heard_[frame.sender] = std::move(heard);
  // The probes forward the complaints.
  for (const Id128& node : listed) suspect(node);
  if (is_news) probe_now();
}

void LinkWatch::take_from_client(const methods::ProbeFrame& frame, const std::string& peer) {
  std::set<Id128> running;
  for (const Id128& node : complaints_in(frame)) {
    suspect(node);
    if (const auto link = links_.find(node); link != links_.end() && !link->second.fails()) running.insert(node);
  }
  of_clients_.take(frame.sender, peer.substr(0, peer.rfind(':')), running, context_.loop.now());
}

void LinkWatch::probe_now() {
  news_.set();
  news_.reset();
}

bool LinkWatch::is_fresh(const Heard& heard) const { return context_.loop.now() < heard.at + kFrameLifetime; }

bool LinkWatch::is_accused() const {
  return std::ranges::any_of(heard_, [this](const auto& item) {
    return is_fresh(item.second) && (item.second.accused || item.second.complaints.contains(context_.node));
  });
}

bool LinkWatch::is_isolated() const {
  return links_.size() > 1 && std::ranges::all_of(links_, [](const auto& item) { return item.second.fails(); });
}

bool LinkWatch::are_all_peers_accused() const {
  bool reaches_any = false;
  for (const auto& [node, link] : links_) {
    const control::NodeEntry* entry = context_.map.find_node(node);
    if (link.fails() || entry == nullptr || entry->in_maintenance()) continue;
    const auto complains = [&](const auto& item) {
      return is_fresh(item.second) && item.second.complaints.contains(entry->id);
    };
    if (std::ranges::none_of(heard_, complains)) return false;
    reaches_any = true;
  }
  return reaches_any;
}

std::vector<LinkFault> LinkWatch::faults() const {
  const Time now = context_.loop.now();
  std::vector<LinkFault> faults = of_clients_.faults(now);
  std::erase_if(faults, [](const LinkFault& fault) { return fault.since < kLinkDownAfter; });
  for (const auto& [node, link] : links_) {
    if (link.fails() && link.failing_since + kLinkDownAfter <= now) {
      faults.push_back({.peer = node, .since = now - link.failing_since});
    } else if (link.round_trips.is_slow()) {
      faults.emplace_back(node, now - link.slow_since, link.round_trips.slow_median());
    }
  }
  return faults;
}

std::vector<LinkStatus> LinkWatch::statuses() const {
  std::vector<LinkStatus> statuses;
  statuses.reserve(links_.size());
  for (const auto& [node, link] : links_) {
    statuses.push_back({.peer = node,
                        .transport = link.transport,
                        .round_trip = link.fails() ? std::nullopt : link.round_trips.median(),
                        .is_down = link.fails(),
                        .is_slow = link.round_trips.is_slow()});
  }
  return statuses;
}

std::vector<Id128> LinkWatch::heard_from() const {
  std::vector<Id128> nodes;
  for (const auto& [node, heard] : heard_) {
    if (is_fresh(heard)) nodes.push_back(node);
  }
  return nodes;
}

std::optional<Duration> LinkWatch::device_latency_of_peers() const {
  std::vector<Duration> latencies;
  for (const auto& [node, heard] : heard_) {
    if (is_fresh(heard) && heard.device_latency > Duration{}) latencies.push_back(heard.device_latency);
  }
  return median_of(std::move(latencies));
}

}  // namespace cairn::cluster
