#include "replica/peers/peers.h"

#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "replica/idle_channels.h"
#include "replica/old_clients.h"

namespace cairn::replica {
namespace {

// Who doesn't answer a question within this time is asked anew, or isn't needed any more.
constexpr Duration kQuestionTime = milliseconds(500);
// Short, so that heartbeats can take over before the lease ends.
constexpr Duration kSessionRenewalTime = milliseconds(200);
constexpr Duration kUnusedSessionTime = seconds(2);

srpc::ChannelOptions options_for(const Peers::Context& context, uint16_t poll_group) {
  return {.poll_group = poll_group,
          .client_id = context.client_id,
          .connect_timeout = seconds(1),
          .backoff_max = milliseconds(200),
          // Heartbeats are sent more often than that.
          .keepalive = seconds(2),
          .silence_timeout = seconds(3),
          .keys = context.keys,
          .protocol = kClusterProtocol};
}

}  // namespace

// One question until its answer is there.
class Peers::Asking {
 public:
  Asking(Peers& peers, Link& link, Question& question) : peers_(peers), link_(link), question_(question) {}
  bool await_ready() const { return false; }
  void await_suspend(std::coroutine_handle<> handle) {
    question_.handle = handle;
    link_.questions.push_back(&question_);
    if (link_.questions.size() == 1) peers_.scope_.spawn(&Peers::ask_together, &peers_, &link_);
  }
  void await_resume() const {}

 private:
  Peers& peers_;
  Link& link_;
  Question& question_;
};

Peers::Peers(const Context& context)
    : context_(context),
      metrics_(context.registry),
      heartbeats_(
          context.registry.counter("raft_heartbeats_total", "Heartbeats sent, one for each group and follower")),
      renewals_(context.registry.counter("raft_session_renewals_total",
                                         "Requests sent in place of the heartbeats of quiet groups")),
      quiet_groups_(
          context.registry.gauge("raft_quiet_replicas", "Replicas whose group is idle and needs no heartbeats")),
      clock_(context.clock != nullptr ? *context.clock : context.loop),
      followed_(context.loop, clock_),
      idle_timer_(&close_idle, this),
      scope_(context.loop) {}

Peers::~Peers() { ASSERT(closing_ || links_.empty()); }

Task<void> Peers::close() {
  if (std::exchange(closing_, true)) co_return;
  context_.loop.disarm(idle_timer_);
  for (auto& [key, link] : links_) {
    for (Lane* lane : {&link.data, &link.control}) {
      if (lane->channel != nullptr) retired_.push_back(std::move(lane->channel));
    }
  }
  // Side by side: one that nobody answers takes its time.
  for (auto& channel : retired_) scope_.spawn(&srpc::Channel::close, channel.get());
  co_await scope_.close();
  retired_.clear();
}

void Peers::set_map(control::ClusterMap map) {
  map_ = std::move(map);
  members_.clear();
}

bool Peers::has_several(engine::GroupId group) const {
  const control::GroupEntry* entry = map_.find_group(group);
  return entry != nullptr && entry->replicas.size() > 1;
}

void Peers::set_gate(PeerGate gate) {
  gate_ = std::move(gate);
  members_.clear();
}

Result<void> Peers::check_contact(engine::GroupId group, raft::MemberId member) const {
  if (gate_.closed) return Error(Errc::unavailable, "this node has not rejoined its cluster yet");
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry == nullptr || (entry->recovered == 0 && gate_.unheard_devices.empty())) return {};
  const auto at = static_cast<size_t>(std::ranges::find(entry->members, member.value) - entry->members.begin());
  if (at == entry->members.size()) {
    // A higher number belongs to a member that is newer than this map.
    if (entry->recovered == 0 || member.value > entry->last_member) return {};
    return Error(Errc::unavailable, "the member was dropped from the group");
  }
  if (!gate_.unheard_devices.contains(entry->replicas[at].device)) return {};
  return Error(Errc::unavailable, "the two nodes have not compared their journal positions yet");
}

Peers::Link& Peers::link_to(const control::ClusterMap::Location& place) {
  const control::NodeEntry& node = *map_.find_node(place.node);
  Link& link = links_[{place.node, place.poll_group}];
  if (link.credit == nullptr || link.node.address != node.address) {
    link.node = node;
    link.poll_group = place.poll_group;
    for (Lane* lane : {&link.data, &link.control}) {
      if (lane->channel != nullptr) retired_.push_back(std::move(lane->channel));
      open(link, *lane);
    }
  }
  if (link.credit == nullptr) link.credit = std::make_unique<Semaphore>(context_.loop, full_credit());
  return link;
}

Result<Peers::Link*> Peers::link_to(engine::GroupId group, raft::MemberId to) {
  if (closing_) return Error(Errc::closed, "the node is stopping");
  // The table picks a bucket by the low bits, so these depend on both numbers. The key is still unique.
  const uint64_t key = uint64_t{to.value} << 32 | (group.value * 5 + to.value);
  if (const auto known = members_.find(key); known != members_.end()) return known->second;
  TRY(check_contact(group, to));
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry == nullptr) return Error(Errc::unavailable, "the group is not in the cluster map");
  const auto found = std::ranges::find(entry->members, to.value);
  if (found == entry->members.end()) return Error(Errc::unavailable, "the member is not in the cluster map");
  const auto place = map_.locate(entry->replicas[static_cast<size_t>(found - entry->members.begin())]);
  Link& link = link_to(*place);
  members_.emplace(key, &link);
  return &link;
}

srpc::Channel& Peers::open(const Link& link, Lane& lane) {
  ASSERT(!closing_);
  lane.used = true;
  if (lane.channel != nullptr) return *lane.channel;
  srpc::ChannelOptions options = options_for(context_, link.poll_group);
  auto connector = context_.connectors.make_shared(
      link.node, &lane == &link.data ? Traffic::replication : Traffic::heartbeats, options);
  lane.channel = std::make_unique<srpc::Channel>(context_.loop, metrics_, std::move(connector), options);
  if (!idle_timer_.armed()) context_.loop.arm_in(idle_timer_, kIdleChannelInterval);
  return *lane.channel;
}

void Peers::close_idle(void* self) {
  Peers& peers = *static_cast<Peers*>(self);
  for (auto& [key, link] : peers.links_) {
    for (Lane* lane : {&link.data, &link.control}) close_if_idle(lane->channel, lane->used, peers.scope_);
  }
  peers.context_.loop.arm_in(peers.idle_timer_, kIdleChannelInterval);
}

Result<srpc::Channel*> Peers::channel_to(engine::GroupId group, raft::MemberId to) {
  TRY(Link * link, link_to(group, to));
  return &open(*link, link->data);
}

Result<srpc::Channel*> Peers::channel_to(const control::ReplicaEntry& place) {
  if (closing_) return Error(Errc::closed, "the node is stopping");
  if (gate_.closed) return Error(Errc::unavailable, "this node has not rejoined its cluster yet");
  const auto location = map_.locate(place);
  if (!location) return Error(Errc::unavailable, "the device is not in the cluster map");
  Link& link = link_to(*location);
  return &open(link, link.data);
}

std::shared_ptr<QuietSession> Peers::session_with(engine::GroupId group, raft::MemberId follower) {
  Link* link = link_to(group, follower).value_or(nullptr);
  if (link == nullptr) return nullptr;
  if (link->session == nullptr || link->session->has_ended()) {
    link->session = std::make_shared<QuietSession>();
    scope_.spawn(&Peers::keep_session, this, link);
  }
  return link->session->id() == 0 ? nullptr : link->session;
}

Task<void> Peers::keep_session(Link* link) {
  Loop& loop = context_.loop;
  const std::shared_ptr<QuietSession> session = link->session;
  const Time wanted_until = loop.now() + kUnusedSessionTime;
  while (!closing_ && !session->has_ended() && (session->is_used() || loop.now() < wanted_until)) {
    const Time sent = clock_.now();
    const Time began = loop.now();
    renewals_.add();
    const auto reply =
        co_await open(*link, link->control)
            .call<methods::RaftSession>({.meta = {.id = session->id()}}, {.deadline = began + kSessionRenewalTime});
    if (!reply) break;
    session->open(reply->meta.id);
    session->renew(sent);
    (void)co_await loop.sleep_until(began + QuietSession::kRenewalInterval, scope_.token());
  }
  session->end();
}

Result<Semaphore*> Peers::send_credit(engine::GroupId group, raft::MemberId to) {
  TRY(Link * link, link_to(group, to));
  return link->credit.get();
}

Task<Result<methods::RaftAnswer>> Peers::ask(methods::RaftQuestion question) {
  CO_TRY(Link * link, link_to(engine::GroupId(question.group), raft::MemberId(question.to)));
  Question asked{.question = question, .answer = {}, .result = Errc::ok, .handle = {}};
  co_await Asking(*this, *link, asked);
  if (asked.result != Errc::ok) co_return Error(asked.result);
  if (const Errc error = errc_from_wire(asked.answer.error); error != Errc::ok) co_return Error(error);
  co_return asked.answer;
}

Task<void> Peers::ask_together(Link* link) {
  co_await context_.loop.yield();  // what others ask in this round comes along
  std::vector<Question*> questions = std::exchange(link->questions, {});
  for (size_t at = 0; at < questions.size(); at += methods::RaftAsk::kMost) {
    const std::span part = std::span(questions).subspan(at, std::min(methods::RaftAsk::kMost, questions.size() - at));
    srpc::Message<srpc::None> request;
    for (const Question* one : part) {
      request.tail.append(reinterpret_cast<const char*>(&one->question), sizeof one->question);
    }
    auto reply =
        closing_ ? Result<srpc::Message<srpc::None>>(Errc::closed)
                 : co_await open(*link, link->control)
                       .call<methods::RaftAsk>(std::move(request), {.deadline = context_.loop.now() + kQuestionTime});
    const bool whole = reply && reply->tail.size() == part.size() * sizeof(methods::RaftAnswer);
    for (size_t i = 0; i < part.size(); ++i) {
      if (whole) {
        // cairn-allow(memcpy): an answer
        std::memcpy(&part[i]->answer, reply->tail.data() + i * sizeof part[i]->answer, sizeof part[i]->answer);
      } else {
        part[i]->result = reply ? Errc::protocol_error : reply.code();
      }
      context_.loop.post(part[i]->handle);
    }
  }
}

Task<Result<raft::VoteReply>> Peers::ask(engine::GroupId group, raft::MemberId to, raft::VoteRequest request) {
  methods::RaftQuestion question;
  question.group = group.value;
  question.to = to.value;
  question.from = request.from.value;
  question.kind = methods::RaftQuestion::kVote;
  question.flags = static_cast<uint8_t>((request.trial ? methods::RaftQuestion::kTrial : 0) |
                                        (request.called ? methods::RaftQuestion::kCalled : 0));
  question.term = request.term.value;
  question.index = request.last.value;
  question.value = request.last_term.value;
  CO_TRY(const methods::RaftAnswer answer, co_await ask(question));
  co_return raft::VoteReply{.term = raft::Term(answer.term), .granted = answer.granted != 0};
}

Task<Result<raft::HeartbeatReply>> Peers::ask(engine::GroupId group, raft::MemberId to, raft::Heartbeat request,
                                              FollowerReport* report) {
  methods::RaftQuestion question;
  question.group = group.value;
  question.to = to.value;
  question.from = request.from.value;
  question.kind = methods::RaftQuestion::kHeartbeat;
  question.flags = static_cast<uint8_t>(request.order);
  question.whole = request.whole;
  question.term = request.term.value;
  question.index = request.commit.value;
  question.value = request.settled.value;
  question.settled_term = request.order == raft::Heartbeat::Order::quiet ? request.session : request.settled_term.value;
  heartbeats_.add();
  CO_TRY(const methods::RaftAnswer answer, co_await ask(question));
  *report = {.history_gap = raft::Index(answer.history_gap),
             .room = answer.room,
             .demoted = answer.may_lead == methods::RaftAnswer::kDemoted};
  co_return raft::HeartbeatReply{.term = raft::Term(answer.term),
                                 .commit = raft::Index(answer.commit),
                                 .may_lead = answer.may_lead != 0,
                                 .copying = answer.copying != 0,
                                 .quiet = answer.granted == 1,
                                 .abstains = answer.granted == methods::RaftAnswer::kAbstains};
}

}  // namespace cairn::replica
