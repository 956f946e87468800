#include "replica/raft_service.h"

#include <cstring>
#include <utility>

#include "reactor/deadline.h"
#include "replica/methods.h"

namespace cairn::replica {

using methods::RaftAnswer;
using methods::RaftQuestion;

namespace {

constexpr Duration kRaftPatience = milliseconds(200);

// Not a coroutine: what it needs would stay in the frame during the journal write, and fall out of the cache.
Result<raft::AppendReply> pass_entries(RaftLog& log, srpc::Message<methods::RaftAppendRequest>& request) {
  TRY(std::vector<KeptEntry> entries, unpack_entries(request.meta.entries, request.tail, std::move(request.data)));
  return log.take_entries({.term = raft::Term(request.meta.term),
                           .from = raft::MemberId(request.meta.from),
                           .prev = raft::Index(request.meta.prev),
                           .prev_term = raft::Term(request.meta.prev_term),
                           .commit = raft::Index(request.meta.commit),
                           .settled = raft::Index(request.meta.settled),
                           .entries = {}},
                          entries);
}

}  // namespace

void RaftService::register_with(srpc::Server& server) {
  copies_.register_with(server);
  server.register_method<methods::RaftAsk>(*this, &RaftService::ask, {.max_data = 0, .max_tail = srpc::kMaxMetadata});
  server.register_method<methods::RaftAppend>(*this, &RaftService::append,
                                              {.max_concurrent = 8192, .max_tail = methods::kMaxTail});
  server.register_method<methods::RaftSession>(*this, &RaftService::renew, {.max_data = 0});
  server.register_method<methods::RaftTerms>(*this, &RaftService::terms, {.max_data = 0});
}

Task<Result<srpc::Message<srpc::None>>> RaftService::terms(srpc::CallContext& /*context*/,
                                                           srpc::Message<methods::RaftTermsRequest> request) {
  CO_TRY(const RaftLog* log, find(request.meta.group, request.meta.to, request.meta.from));
  srpc::Message<srpc::None> reply;
  reply.tail = log->state().terms.encode();
  co_return reply;
}

Task<Result<srpc::Message<methods::SessionId>>> RaftService::renew(srpc::CallContext& /*context*/,
                                                                   srpc::Message<methods::SessionId> request) {
  if (host_.peers() == nullptr) co_return Error(Errc::unavailable, "this node has no replicated groups");
  CO_TRY(const uint64_t id, host_.peers()->followed().renew(request.meta.id));
  co_return srpc::Message<methods::SessionId>{.meta = {.id = id}};
}

Result<RaftLog*> RaftService::find(Le32 group, Le32 member, Le32 from) {
  const engine::GroupId id(group);
  RaftLog* log = host_.log_of(id, raft::MemberId(member));
  if (log == nullptr) return Error(Errc::unavailable, "this node does not have that member of the group");
  if (host_.stalled_for(id, *log) >= kDeviceHungAfter) return Error(Errc::unavailable, "the replica's device hangs");
  TRY(host_.peers()->check_contact(id, raft::MemberId(from)));
  return log;
}

// The questions of one message. One group whose disk hangs must not keep the others' answers.
struct RaftService::Round {
  explicit Round(Loop& loop, size_t count) : answers(count), left(count), done(loop) {
    for (RaftAnswer& answer : answers) answer.error = static_cast<uint16_t>(Errc::busy);
    if (count == 0) done.set();
  }
  std::vector<RaftAnswer> answers;
  size_t left;
  Event done;
};

Task<Result<srpc::Message<srpc::None>>> RaftService::ask(srpc::CallContext& context,
                                                         srpc::Message<srpc::None> request) {
  const size_t count = request.tail.size() / sizeof(RaftQuestion);
  if (request.tail.size() != count * sizeof(RaftQuestion))
    co_return Error(Errc::invalid_argument, "the Raft request is truncated");
  const auto round = std::make_shared<Round>(context.loop, count);
  for (size_t i = 0; i < count; ++i) {
    RaftQuestion question;
    // cairn-allow(memcpy): a question
    std::memcpy(&question, request.tail.data() + i * sizeof question, sizeof question);
    scope_.spawn(&RaftService::answer_one, this, question, round, i);
  }
  Deadline patience(context.loop, context.loop.now() + kRaftPatience, context.cancel);
  (void)co_await round->done.wait(patience.token());
  srpc::Message<srpc::None> reply;
  reply.tail.assign(reinterpret_cast<const char*>(round->answers.data()), count * sizeof(RaftAnswer));
  co_return reply;
}

Task<void> RaftService::answer_one(RaftQuestion question, std::shared_ptr<Round> round, size_t number) {
  const auto log = find(question.group, question.to, question.from);
  Result<RaftAnswer> result = log ? co_await answer(*log, question) : Result<RaftAnswer>(log.error());
  RaftAnswer& answer = round->answers[number];
  answer = result.value_or(RaftAnswer{});
  const RaftLog* still_here = host_.fitness().stalled_devices.empty()
                                  ? nullptr
                                  : host_.log_of(engine::GroupId(question.group), raft::MemberId(question.to));
  const bool stalls =
      still_here != nullptr && host_.stalled_for(engine::GroupId(question.group), *still_here) > Duration{};
  if (answer.may_lead != 0 && (host_.fitness().demoted || stalls)) answer.may_lead = RaftAnswer::kDemoted;
  answer.error = static_cast<uint16_t>(result.code());
  if (--round->left == 0) round->done.set();
}

Task<Result<RaftAnswer>> RaftService::answer(RaftLog* log, RaftQuestion question) {
  RaftAnswer answer;
  if (question.kind == RaftQuestion::kVote) {
    CO_TRY(const raft::VoteReply reply,
           co_await log->on_request(raft::VoteRequest{.term = raft::Term(question.term),
                                                      .from = raft::MemberId(question.from),
                                                      .last = raft::Index(question.index),
                                                      .last_term = raft::Term(question.value),
                                                      .trial = (question.flags & RaftQuestion::kTrial) != 0,
                                                      .called = (question.flags & RaftQuestion::kCalled) != 0}));
    answer.term = reply.term.value;
    answer.granted = reply.granted ? 1 : 0;
    co_return answer;
  }
  const auto order = static_cast<raft::Heartbeat::Order>(question.flags);
  if (question.kind != RaftQuestion::kHeartbeat || order > raft::Heartbeat::Order::quiet) {
    co_return Error(Errc::unsupported, "unknown Raft request type");
  }
  const FollowerReport report = log->report();
  CO_TRY(const raft::HeartbeatReply reply,
         co_await log->on_request(raft::Heartbeat{.term = raft::Term(question.term),
                                                  .from = raft::MemberId(question.from),
                                                  .commit = raft::Index(question.index),
                                                  .settled = raft::Index(question.value),
                                                  .settled_term = raft::Term(question.settled_term),
                                                  .order = order,
                                                  .whole = question.whole,
                                                  .session = question.settled_term}));
  answer.granted = reply.quiet ? 1 : 0;
  if (reply.abstains) answer.granted = RaftAnswer::kAbstains;
  answer.term = reply.term.value;
  answer.commit = reply.commit.value;
  answer.copying = reply.copying ? 1 : 0;
  answer.may_lead = reply.may_lead ? 1 : 0;
  answer.history_gap = report.history_gap.value;
  answer.room = report.room;
  co_return answer;
}

Task<Result<srpc::Message<methods::RaftTakenReply>>> RaftService::append(
    srpc::CallContext& /*context*/, srpc::Message<methods::RaftAppendRequest> request) {
  CO_TRY(RaftLog * log, find(request.meta.group, request.meta.to, request.meta.from));
  if (host_.stalled_for(engine::GroupId(request.meta.group), *log) >= kDeviceStalledAfter) {
    co_return Error(Errc::unavailable, "the replica's device stalls");
  }
  CO_TRY(const raft::AppendReply accepted, pass_entries(*log, request));
  CO_TRY(const raft::AppendReply taken, co_await log->acknowledge(raft::Index(request.meta.prev), accepted));
  srpc::Message<methods::RaftTakenReply> reply;
  reply.meta.term = taken.term.value;
  reply.meta.last = taken.last.value;
  reply.meta.room = log->report().room;
  reply.meta.clients = std::to_underlying(host_.client_load().state());
  reply.meta.taken = taken.taken ? 1 : 0;
  co_return reply;
}

}  // namespace cairn::replica
