#include "replica/peers.h"

#include <algorithm>
#include <cstring>

#include "base/assert.h"

namespace cairn::replica {
namespace {

// Who doesn't answer a question within this time is asked anew, or isn't needed any more.
constexpr Duration kQuestionTime = milliseconds(500);
constexpr Duration kAppendTime = seconds(3);

srpc::ChannelOptions options_for(const Peers::Context& context, uint16_t poll_group) {
  return {.poll_group = poll_group,
          .client_id = context.client_id,
          .connect_timeout = seconds(1),
          .backoff_max = milliseconds(200),
          // Heartbeats are sent more often than that.
          .keepalive = seconds(2),
          .silence_timeout = seconds(3),
          .keys = context.keys};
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

Peers::Peers(const Context& context) : context_(context), metrics_(context.registry), scope_(context.loop) {}

Peers::~Peers() { ASSERT(closing_ || links_.empty()); }

Task<void> Peers::close() {
  if (std::exchange(closing_, true)) co_return;
  // Side by side: one that nobody answers takes its time.
  for (auto& [key, link] : links_) {
    scope_.spawn(&srpc::Channel::close, link.channel.get());
    scope_.spawn(&srpc::Channel::close, link.control.get());
  }
  for (auto& channel : retired_) scope_.spawn(&srpc::Channel::close, channel.get());
  co_await scope_.close();
  for (auto& [key, link] : links_) {
    link.channel.reset();
    link.control.reset();
  }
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

Result<Peers::Link*> Peers::link_to(engine::GroupId group, raft::MemberId to) {
  if (closing_) return Error(Errc::closed, "the node is stopping");
  const uint64_t key = uint64_t{group.value} << 32 | to.value;
  if (const auto known = members_.find(key); known != members_.end()) return known->second;
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry == nullptr) return Error(Errc::unavailable, "the group is not in the cluster map");
  const auto found = std::ranges::find(entry->members, to.value);
  if (found == entry->members.end()) return Error(Errc::unavailable, "the member is not in the cluster map");
  const auto place = map_.locate(entry->replicas[static_cast<size_t>(found - entry->members.begin())]);
  const control::NodeEntry& node = *map_.find_node(place->node);
  Link& link = links_[{place->node, place->poll_group}];
  if (link.channel == nullptr || link.address != node.address) {
    link.address = node.address;
    for (std::unique_ptr<srpc::Channel>* channel : {&link.channel, &link.control}) {
      if (*channel != nullptr) retired_.push_back(std::move(*channel));
      *channel =
          std::make_unique<srpc::Channel>(context_.loop, metrics_, context_.connectors.make(node, place->poll_group),
                                          options_for(context_, place->poll_group));
    }
  }
  if (link.credit == nullptr) link.credit = std::make_unique<Semaphore>(context_.loop, full_credit());
  members_.emplace(key, &link);
  return &link;
}

Result<srpc::Channel*> Peers::channel_to(engine::GroupId group, raft::MemberId to) {
  TRY(Link * link, link_to(group, to));
  return link->channel.get();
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
    auto reply = closing_ ? Result<srpc::Message<srpc::None>>(Errc::closed)
                          : co_await link->control->call<methods::RaftAsk>(
                                std::move(request), {.deadline = context_.loop.now() + kQuestionTime});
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
  question.settled_term = request.settled_term.value;
  CO_TRY(const methods::RaftAnswer answer, co_await ask(question));
  *report = {.history_gap = raft::Index(answer.history_gap), .room = answer.room};
  co_return raft::HeartbeatReply{.term = raft::Term(answer.term),
                                 .commit = raft::Index(answer.commit),
                                 .may_lead = answer.may_lead != 0,
                                 .copying = answer.copying != 0};
}

Task<Result<raft::AppendReply>> Peers::append(engine::GroupId group, raft::MemberId to, const raft::Append* request,
                                              EntryPacker entries, FollowerReport* report, CancelToken cancel) {
  srpc::Message<methods::RaftAppendRequest> message;
  message.meta.group = group.value;
  message.meta.to = to.value;
  message.meta.from = request->from.value;
  message.meta.entries = static_cast<uint32_t>(request->entries.size());
  message.meta.term = request->term.value;
  message.meta.prev = request->prev.value;
  message.meta.prev_term = request->prev_term.value;
  message.meta.commit = request->commit.value;
  message.meta.settled = request->settled.value;
  CO_TRY(co_await entries.finish(&message.tail, &message.data, &context_.pool, cancel));
  CO_TRY(srpc::Channel * channel, channel_to(group, to));
  CO_TRY(const auto reply, co_await channel->call<methods::RaftAppend>(
                               std::move(message), {.deadline = context_.loop.now() + kAppendTime, .cancel = cancel}));
  report->room = reply.meta.room;
  co_return raft::AppendReply{
      .term = raft::Term(reply.meta.term), .taken = reply.meta.taken != 0, .last = raft::Index(reply.meta.last)};
}

}  // namespace cairn::replica
