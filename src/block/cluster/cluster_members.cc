// ClusterManager's dealings with gateways: how sessions enter and leave the roster, and their calls.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mismatch.h"
#include "base/reason.h"
#include "block/cluster/fence_barrier.h"
#include "block/cluster_manager.h"
#include "block/direct/guest_record.h"
#include "block/direct/last_writer.h"
#include "block/gateways/gateway_numbers.h"
#include "block/gateways/gateway_wire.h"
#include "block/gateways/spc2_holders.h"
#include "block/manager/waiting.h"
#include "control/sealed_message.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "replica/small_or_data.h"

namespace cairn::block {
namespace {

constexpr Duration kLongPoll = seconds(1);
// A write that times out blocks the reads that renew the gateways' leases, until it is applied.
constexpr Duration kRosterWriteTimeout = seconds(30);
constexpr Duration kRosterRetryPause = milliseconds(200);
constexpr Duration kIntroductionTimeout = seconds(30);
constexpr Duration kConfirmTimeout = seconds(5);
constexpr Duration kMaxStepTime = seconds(60);

Error not_managing() { return {Errc::unavailable, "this node is not the volume manager"}; }
Error session_revoked() { return {Errc::unavailable, "the gateway's session has been revoked"}; }

SessionRecord as_revoked(SessionRecord record) {
  record.revoked = true;
  return record;
}

// False: the term has ended first.
Task<bool> release_spc2_holders(Loop* loop, VolumeManager* volumes, uint16_t gateway, CancelToken token) {
  const Result<void> released = co_await retry(
      *loop, {kCatalogRetryInterval}, Time::never(), token, [&] { return volumes->release_hosts_of(gateway); },
      [&](Errc) { return volumes->known().has_value(); });
  co_return released && volumes->known();
}

void pulse(Event& event) {
  event.set();
  event.reset();
}

}  // namespace

void ClusterManager::register_with(srpc::Server& server) {
  constexpr Duration kWaits = seconds(30);
  server.register_method<methods::VolumesJoin>(*this, &ClusterManager::join,
                                               {.max_concurrent = 64, .slow_call = kWaits});
  server.register_method<methods::VolumesNext>(*this, &ClusterManager::next,
                                               {.max_concurrent = 4 * DirectClient::kMaxSessions, .slow_call = kWaits});
  server.register_method<methods::VolumesReserve>(*this, &ClusterManager::reserve, {.max_concurrent = 64});
  server.register_method<methods::VolumesFamily>(*this, &ClusterManager::join_family,
                                                 {.max_concurrent = 256, .max_data = 0});
  server.register_method<methods::VolumesLeave>(*this, &ClusterManager::leave, {.max_concurrent = 256, .max_data = 0});
  server.register_method<methods::VolumesAdmin>(*this, &ClusterManager::admin,
                                                {.max_concurrent = 256, .max_data = 1 << 20});
}

Result<std::shared_ptr<ClusterManager::Term>> ClusterManager::current_term() const {
  if (term_ == nullptr || !term_->loaded || term_->scope.token().cancelled()) return not_managing();
  return term_;
}

Result<std::shared_ptr<ClusterManager::Member>> ClusterManager::find_member(const methods::WireSession& session) const {
  TRY(const auto term, current_term());
  const auto direct = term->direct_slots.find(session.process);
  const auto found =
      term->members.find(direct == term->direct_slots.end() ? SessionSlot(session.gateway, {}) : direct->second);
  const SessionId id{.process = session.process, .sequence = session.sequence};
  if (found == term->members.end() || found->second->record.id != id || found->second->dropped.is_set()) {
    return session_revoked();
  }
  return found->second;
}

std::shared_ptr<ClusterManager::Member> ClusterManager::add_member(Term& term, const SessionRecord& record) {
  const SessionSlot slot = record.owner().slot();
  ASSERT(!term.members.contains(slot) && !term.scope.token().cancelled());
  auto member = std::make_shared<Member>(context_.loop, record);
  term.members[slot] = member;
  if (record.direct) term.direct_slots[record.id.process] = slot;
  term.scope.spawn(&ClusterManager::keep_member, this, &term, member);
  return member;
}

Task<void> ClusterManager::keep_member(Term* term, std::shared_ptr<Member> member) {
  const CancelToken token = term->scope.token();
  const Gateway owner = member->record.owner();
  (void)co_await member->dropped.wait(token);
  member->joining.cancel();
  bool fenced = !token.cancelled() && co_await fence(term, member.get());
  const SessionRecord revoked = as_revoked(member->record);
  // If it may have SPC-2 reservations, it stays in the roster until they are released, or a next manager would keep
  // them.
  const bool stays_listed =
      !owner.direct && (member->last_attempt > 0 || has_spc2_holders(volumes_->catalog(), owner.number));
  if (fenced) {
    std::vector<kv::Mutation> marks = co_await send_fence_barrier(context_.loop, context_.client, token);
    const auto next = stays_listed ? std::optional(revoked) : std::nullopt;
    fenced = (co_await replace_session(term, revoked, next, std::move(marks))).has_value();
  }
  if (!fenced) term->scope.cancel();
  // Otherwise hold_term() ends it, after the manager has resigned.
  if (fenced && member->remote) member->remote->end();
  co_await member->joining.join();
  if (token.cancelled()) co_return;
  co_await (owner.direct
                ? volumes_->admission().remove_direct(owner.direct->slot())
                : volumes_->admission().remove_gateway(owner.number, member->remote ? &*member->remote : nullptr));
  if (member->remote) co_await member->remote->join();
  if (stays_listed && (!co_await release_spc2_holders(&context_.loop, volumes_, owner.number, token) ||
                       !co_await replace_session(term, revoked, std::nullopt)))
    term->scope.cancel();
  if (token.cancelled()) co_return;
  term->members.erase(owner.slot());
  term->direct_slots.erase(member->record.id.process);
  pulse(term->changed);
}

// Revokes the session, and waits until its lease has ended.
Task<Result<void>> ClusterManager::fence(Term* term, const Member* member) {
  Loop& loop = context_.loop;
  const CancelToken token = term->scope.token();
  // It stays in the roster meanwhile, so that a next manager waits for it, too.
  CO_TRY(co_await replace_session(term, member->record, as_revoked(member->record)));
  Deadline expiry(loop, loop.now() + kGatewayLease + kLeaseMargin, token);
  while (!member->lease_over && co_await term->changed.wait(expiry.token())) {
  }
  if (token.cancelled()) co_return Error(token.reason());
  co_return Result<void>{};
}

Task<Result<void>> ClusterManager::replace_session(Term* term, SessionRecord from, std::optional<SessionRecord> to,
                                                   std::vector<kv::Mutation> also) {
  client::Client& client = context_.client;
  const CancelToken token = term->scope.token();
  also.push_back({from.key(), to ? std::optional(to->encode()) : std::nullopt});
  const kv::Batch batch{
      .conditions = {term->record.condition(),
                     {.key = from.key(), .kind = kv::Condition::Kind::equals, .value = from.encode()}},
      .mutations = std::move(also)};
  const auto store = [&] {
    return client.kv_batch(client.system_group(), batch, mem::Purpose::internal,
                           call_within(kRosterWriteTimeout, token));
  };
  const Result<void> stored = co_await retry(context_.loop, {kRosterRetryPause}, Time::never(), token, store,
                                             [](const Error& error) { return error.reason() != Reason::mismatch; });
  if (mismatch_at(stored) == 0U) co_return not_managing();
  co_return mismatch_at(stored) ? Result<void>{} : stored;
}

Task<Result<void>> ClusterManager::list_session(Term* term, SessionRecord record, Id128 identity,
                                                client::CallContext context) {
  client::Client& client = context_.client;
  kv::Batch batch{.conditions = {term->record.condition(),
                                 {.key = gateway_number_key(record.gateway),
                                  .kind = kv::Condition::Kind::equals,
                                  .value = control::id_bytes(identity)},
                                 {.key = record.key(), .kind = kv::Condition::Kind::absent}},
                  .mutations = {{record.key(), record.encode()}}};
  if (record.direct) batch.conditions.erase(batch.conditions.begin() + 1);  // It has no number.
  const Result<void> stored =
      co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
  if (!record.direct && mismatch_at(stored) == 1U) {
    co_return Error(Errc::condition_failed,
                    fmt::format("gateway {} has been removed: restart it to get a new number", record.gateway));
  }
  if (stored.code() != Errc::condition_failed) co_return stored;
  // Deposed, or a delayed batch has stored a session that this term doesn't know. The next term reads the roster anew.
  term->scope.cancel();
  co_return not_managing();
}

Task<void> ClusterManager::introduce(Term* term, Member* member) {
  // Hosts must not see reservations that are about to be erased for a loss of power.
  while (!term->survivor && !term->open && !member->inherited) {
    if (!co_await term->changed.wait(member->joining.token())) co_return;
  }
  const auto added = co_await volumes_->admission().add_gateway(
      member->remote->gateway(), &*member->remote, call_within(kIntroductionTimeout, member->joining.token()),
      member->is_node);
  if (!added) member->dropped.set();
  if (member->dropped.is_set()) co_return;
  member->inherited = false;
  pulse(term->changed);
}

ClusterManager::Reply<methods::VolumesJoin> ClusterManager::join(srpc::CallContext& call,
                                                                 Request<methods::VolumesJoin> request) {
  const methods::VolumesJoinRequest& who = request.meta;
  CO_TRY(Gateway gateway, decode_gateway(replica::metadata_bytes(request.data)));
  if ((gateway.number == 0 && !gateway.direct) || gateway.number != who.session.gateway) {
    co_return Error(Errc::invalid_argument, "the gateway's number is missing or inconsistent");
  }
  CO_TRY(const auto term, current_term());
  if (who.epoch != term->record.epoch) co_return not_managing();
  if (const auto& removed = context_.map().removed_nodes; std::ranges::find(removed, who.identity) != removed.end()) {
    // It was down at its removal, and has just taken a number.
    CO_TRY(co_await forget_gateways(context_.client, removed, {.deadline = call.deadline, .cancel = call.cancel}));
    co_return Error(Errc::permission_denied, "this node was removed from the cluster");
  }
  if (who.survivor != 0 && !std::exchange(term->survivor, true)) pulse(term->changed);
  if (who.resumes == 0) {
    const SessionRecord record{.gateway = gateway.number,
                               .id = {.process = who.session.process, .sequence = who.session.sequence},
                               .direct = gateway.direct};
    std::optional<DirectClient> last_writer;
    bool is_handover = false;
    if (record.direct) {
      CO_TRY(last_writer, co_await load_last_writer(context_.client, record.direct->volume,
                                                    {.deadline = call.deadline, .cancel = call.cancel}));
      CO_TRY(is_handover, co_await is_successor(context_.client, *record.direct, last_writer,
                                                {.deadline = call.deadline, .cancel = call.cancel}));
    }
    while (term->members.contains(gateway.slot()) && !term->scope.token().cancelled()) {
      Member& earlier = *term->members.at(gateway.slot());
      if (record.direct) CO_TRY(record.direct->check_succeeds(*earlier.record.direct, is_handover));
      const bool same_process = earlier.record.id.process == record.id.process;
      if (same_process && earlier.record.id.sequence >= record.id.sequence) co_return session_revoked();
      earlier.dropped.set();
      if (same_process && !std::exchange(earlier.lease_over, true)) pulse(term->changed);
      CO_TRY(co_await term->changed.wait(call.cancel));
    }
    if (term->scope.token().cancelled()) co_return not_managing();
    if (record.direct) CO_TRY(check_direct_admission(term->direct_slots.size()));
    if (record.direct) CO_TRY(term->takeovers.admit(*record.direct, last_writer, is_handover, context_.loop.now()));
    const auto member = add_member(*term, record);
    const client::CallContext context{.deadline = call.deadline, .cancel = term->scope.token()};
    if (auto listed = co_await list_session(term.get(), record, who.identity, context); !listed) {
      member->lease_over = true;  // it never had one
      member->dropped.set();
      co_return std::move(listed).error();
    }
  }
  CO_TRY(const auto member, find_member(who.session));
  if (term != term_) co_return not_managing();
  if (member->record.direct != gateway.direct) co_return session_revoked();
  member->silent_ticks = 0;
  if (!member->remote) {
    member->identity = who.identity;
    member->is_node = context_.map().find_node(who.identity) != nullptr;
    member->remote.emplace(context_.loop, std::move(gateway), RemoteGateway::Commands::wait_for_fence);
    member->joining.spawn(&ClusterManager::introduce, this, term.get(), member.get());
  }
  co_return srpc::Message<srpc::None>();
}

ClusterManager::Reply<methods::VolumesNext> ClusterManager::next(srpc::CallContext& call,
                                                                 Request<methods::VolumesNext> request) {
  CO_TRY(const auto member, find_member(request.meta.session));
  if (!member->remote || request.meta.epoch != term_->record.epoch) co_return not_managing();
  member->silent_ticks = 0;
  const methods::GatewayNextRequest& last = request.meta.last;
  srpc::Message<methods::GatewayNextReply> reply;
  if (last.begun != 0) co_return reply;
  Result<std::string> answer = replica::metadata_bytes(request.data);
  if (const Errc status = errc_from_wire(last.status); status != Errc::ok) answer = Error(status, *std::move(answer));
  CO_TRY(const RemoteGateway::Step step,
         co_await member->remote->next(last.done, std::move(answer), kLongPoll, call.cancel));
  const Time now = context_.loop.now();
  reply.meta.step = step.number;
  reply.meta.kind = static_cast<uint8_t>(step.kind);
  reply.meta.milliseconds = static_cast<uint32_t>((std::clamp(step.until, now, now + kMaxStepTime) - now).ms());
  CO_TRY(reply.data, co_await replica::metadata_chain(&call.pool, step.about, mem::Purpose::internal, call.cancel));
  co_return reply;
}

ClusterManager::Reply<methods::VolumesReserve> ClusterManager::reserve(srpc::CallContext& call,
                                                                       Request<methods::VolumesReserve> request) {
  CO_TRY(VolumeReservation wanted, decode_reservation(replica::metadata_bytes(request.data)));
  CO_TRY(const auto member, find_member(request.meta.session));
  if (request.meta.attempt <= member->last_attempt)
    co_return Error(Errc::busy, "the request was superseded by a later attempt");
  member->last_attempt = request.meta.attempt;
  kv::Mutation receipt{receipt_key(member->record.gateway), control::id_bytes(request.meta.command)};
  const client::CallContext context{.deadline = call.deadline, .cancel = member->joining.token()};
  CO_TRY(co_await volumes_->reserve_once(wanted.volume, std::move(wanted.command), std::move(receipt), context));
  co_return srpc::Message<srpc::None>();
}

ClusterManager::Reply<methods::VolumesFamily> ClusterManager::join_family(srpc::CallContext& call,
                                                                          Request<methods::VolumesFamily> request) {
  CO_TRY(current_term());
  CO_TRY(co_await volumes_->join_family(request.meta.volume, request.meta.relative, {.deadline = call.deadline}));
  co_return srpc::Message<srpc::None>();
}

ClusterManager::Reply<methods::VolumesLeave> ClusterManager::leave(srpc::CallContext& call,
                                                                   Request<methods::VolumesLeave> request) {
  CO_TRY(const auto member, find_member(request.meta));
  const std::shared_ptr<Term> term = term_;
  const Gateway owner = member->record.owner();
  LOG(info, "{} is leaving", owner.name());
  member->lease_over = true;
  member->dropped.set();
  // It may be the manager's own node, which stops next.
  while (term->members.contains(owner.slot()) && term->members.at(owner.slot()) == member) {
    CO_TRY(co_await term->changed.wait(call.cancel));
  }
  co_return srpc::Message<srpc::None>();
}

ClusterManager::Reply<methods::VolumesAdmin> ClusterManager::admin(srpc::CallContext& call,
                                                                   Request<methods::VolumesAdmin> request) {
  CO_TRY(const auto term, current_term());
  if (!context_.admin) co_return Error(Errc::unsupported, "this node has no admin API");
  // A manager that was deposed without knowing it would answer from an old catalog.
  if (!co_await volumes_->confirm(call_within(kConfirmTimeout, call.cancel))) co_return not_managing();
  ++term->admin_requests;
  const std::string response = co_await context_.admin(replica::metadata_bytes(request.data));
  --term->admin_requests;
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await replica::metadata_chain(&call.pool, response, mem::Purpose::request, call.cancel));
  co_return reply;
}

}  // namespace cairn::block
