#include "replica/log/raft_log.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "engine/whole_pages.h"
#include "reactor/deadline.h"
#include "replica/peers/entry_frames.h"
#include "replica/solo_log.h"
#include "replica/storage/startup.h"

namespace cairn::replica {
namespace {

constexpr uint32_t kTermJump = 4096;
// The longest that a copy beyond the quorum lags behind lone writes.
constexpr Duration kSpareInterval = milliseconds(4);
// A voter responds `busy` after 200 ms, so it gets about 4 s to store its vote.
constexpr int kMaxVoteRepeats = 20;
// Writes wait during a transfer, and the target's disk may hang.
constexpr Duration kExtendTransferFor = milliseconds(1500);
// Each replica opens the child of a split after its own checkpoint. Until then it looks absent to the child's leader.
constexpr Duration kKeepEntriesAfterSplit = seconds(10);

// Restarts the election timer, as any granted vote does. Returns false if that election is over.
bool renew_own_vote(raft::Raft& raft, const raft::VoteRequest& vote, Time now) {
  if (vote.trial || raft.role() != raft::Role::candidate || raft.term() != vote.term) return false;
  return raft.on_request(vote, now).granted;
}

}  // namespace

RaftLog::RaftLog(const Context& context, engine::GroupId group, Options options)
    : loop_(context.loop),
      clock_(context.clock),
      shard_(context.shard),
      peers_(context.peers),
      machine_(context.machine),
      group_(group),
      options_(std::move(options)),
      stored_changes_(context.store, context.store_prefix, *state_) {}

RaftLog::~RaftLog() { loop_.disarm(held_entries_); }

// --- Starting and stopping ---

Task<Result<void>> RaftLog::recover() {
  CO_TRY(ReplicaState loaded, load_replica_state(shard_, group_, options_));
  state_.load(std::move(loaded));
  const StoredChanges::EntryId settled = co_await stored_changes_.open();
  CO_TRY(co_await replay_copy(shard_, group_, *state_, machine_));
  CO_TRY(raft::Outline outline, log_.load(group_));
  start_raft(std::move(outline));
  raft_->know_settled(settled.index, settled.term);
  co_return Result<void>{};
}

void RaftLog::start_raft(raft::Outline outline) {
  const raft::Index base = outline.base();
  ASSERT(log_.window().base() == base);
  ASSERT(log_.window().last() == outline.last());
  retention_.restart_at(base);
  if (!state_->copying) attempts_.widen_gap(outline.last());
  raft::Raft::Options options{.self = options_.self,
                              .election_timeout = options_.election_timeout,
                              .heartbeat = options_.heartbeat,
                              .bug = peers_.bug(),
                              .term_jump = kTermJump,
                              .spare_interval = kSpareInterval};
  // A follower with as little memory as this node would refuse a larger request.
  options.append_bytes = static_cast<uint32_t>(std::min<uint64_t>(options.append_bytes, peers_.full_credit()));
  raft_.emplace(options, rng_, state_->ballot, std::move(outline), now());
  status_.start();
  retention_.start();
  raft_->set_vote_floor(state_->floor_term, state_->floor);
  if (state_->copying) raft_->begin_copy();
  if (!state_->copying) (void)state_.note_term(*raft_, base);
  if (state_->ballot.term.value == SoloLog::kTerm.value && shard_.split_children().contains(group_)) {
    raft_->hasten_first_election(options_.preferred, now());
    retention_.keep_entries(kKeepEntriesAfterSplit);
  }
  if (!state_->copying)
    raft_->know_committed(std::max(state_->committed, state_->of_group(shard_.effective_index(group_))));
}

void RaftLog::stop() {
  status_.stop();
  election_timer_.stop();
  loop_.disarm(held_entries_);
  appends_.stop();
  end_waits(Errc::closed);
}

Task<void> RaftLog::close() {
  stop();
  co_await requests_.drain();
  co_await scope_.close();
  co_await writer_.close();
  co_await installer_.apply_kept_entries(&machine_);
  retention_.close();  // not later: the shard may go before the log does
  log_.clear_window({});
}

Task<Result<void>> RaftLog::leave() {
  CO_TRY(status_.health());
  if (!state_->copying) CO_TRY(co_await installer_.leave(won_term_));
  stop();
  co_return Result<void>{};
}

void RaftLog::fail(Error why) {
  if (status_.has_failed()) return;
  LOG(error, "group {}: member {} has failed and stops participating: {}", group_.value, options_.self.value,
      why.to_string());
  const Errc code = why.code();
  status_.fail(std::move(why));
  end_waits(code);
}

void RaftLog::end_waits(Errc reason) {
  quiet_.end_sessions();
  state_.end_waits(reason);
  log_.end_waits(reason);
  proposals_.end_all(reason);
  asked_.set();
}

// --- Driving Raft ---

void RaftLog::tick() {
  applier_.unpin_journal();
  // A failed replica stays open until its device is removed, and must not keep the payloads for so long.
  if (status_.has_failed() && !applier_.is_busy()) retention_.release_payloads();
  // One whose state is being copied votes, and waits.
  if (!status_.is_running() || status_.is_restoring()) return;
  const Time now = clock_.now();
  // Another shard may have fenced the device. The others should elect a leader before a write finds out.
  if (Result<void> health = shard_.health(); !health && peers_.has_several(group_)) return fail(health.error());
  if (succession_.hand_over_if_lagging(log_.persisted(), now)) act();
  if (writer_.waiting_since() + options_.heartbeat < loop_.now()) log_.interrupt_waits(log_.persisted(), Errc::busy);
  const bool may_campaign = succession_.may_campaign(now) && !peers_.gate().closed;
  // An election must not time out before its requests have been sent.
  const bool stores_own_vote = raft_->role() == raft::Role::candidate && !state_.saved().await_ready();
  if (!stores_own_vote && (may_campaign || raft_->role() != raft::Role::follower)) raft_->tick(now);
  if (takes_part()) {
    if (guard_.must_save_commit(log_.applied(), state_->committed)) applier_.save_commit_index();
    guard_.check_leader();
    retention_.tick();
  }
  if (raft_->role() != raft::Role::leader) asked_.set();  // who waits to read needn't any more
  proposals_.abandon_hopeless();
  if (log_.window().borrowed() > 0 && takes_part()) retention_.trim();
  act();
}

void RaftLog::act() {
  quiet_.end_outdated_sessions();
  // Only a leader needs the time, for its heartbeats.
  const Time time = raft_->role() == raft::Role::leader ? now() : Time{};
  raft::Raft::Output output = raft_->take(time);
  loop_.disarm(held_entries_);
  if (output.again_at != Time::never()) loop_.arm_in(held_entries_, output.again_at - time);
  if (output.save) {
    state_.set_ballot(*output.save);
    state_.save();
  }
  for (const raft::Index index : output.own) {
    const raft::EntryInfo& info = raft_->log().at(index);
    if (std::exchange(won_term_, info.term) != info.term) won_at_ = loop_.now();
    ASSERT(index == log_.window().last() + 1);
    KeptEntry kept;
    kept.entry.group = group_;
    kept.entry.term = engine::Term(info.term.value);
    kept.entry.index = state_->local(index);
    if (info.members) kept.entry.body = info.members->encode();
    log_.append(std::move(kept), {}, {});
  }
  for (raft::Request& request : output.requests) {
    if (auto* append = std::get_if<raft::Append>(&request.what)) {
      scope_.spawn(&RaftLog::send_entries, this, request.to, std::move(*append), state_.last_save());
    } else {
      scope_.spawn(&RaftLog::send, this, std::move(request), state_.last_save());
    }
  }
  applier_.apply_committed();
}

void RaftLog::send_held_entries(void* self) {
  auto& log = *static_cast<RaftLog*>(self);
  if (!log.status_.is_stopping()) log.act();
}

// What is proposed in one round goes out together.
Task<void> RaftLog::act_later() {
  co_await loop_.yield();
  acting_ = false;
  if (!status_.is_stopping()) act();
}

void RaftLog::on_written(engine::Index index, engine::Term term) {
  prefetch();
  if (!status_.has_state()) return;
  const raft::Index of_group = state_->of_group(index);
  // What was taken back meanwhile may have been written all the same.
  if (raft_->log().term_at(of_group) != raft::Term(term.value)) return;
  log_.note_persisted(of_group);
  proposals_.note_durable(of_group);
  raft_->persisted(of_group, raft::Term(term.value));
  act();
}

void RaftLog::on_write_failed(const Error& why) {
  if (!status_.is_stopping()) fail(why);
}

// --- Reads and writes of clients ---

Task<Result<void>> RaftLog::propose(engine::Entry&& entry, engine::Permit&& permit, const WriteContext& write) {
  if (!leads()) co_return Error(Errc::unavailable, "this replica is not the group's leader");
  const uint32_t bytes = EntryPacker::bytes_of(entry);
  const raft::Index index = raft_->propose(bytes);
  ASSERT(index == log_.window().last() + 1);
  throttle_.note_proposal(bytes);
  Proposals::Proposal mine(proposals_, index, write);
  entry.group = group_;
  entry.term = term();
  entry.index = state_->local(index);
  mem::BufChain payload = std::exchange(entry.payload, {});
  mem::BufChain pages = engine::whole_pages(payload);
  log_.append({.entry = std::move(entry), .pages = std::move(pages), .id = write.tag.id}, std::move(payload),
              std::move(permit));
  if (!std::exchange(acting_, true)) scope_.spawn(&RaftLog::act_later, this);

  const Errc result = co_await mine;
  if (result == Errc::ok) co_return Result<void>{};
  // Whatever the cause, its code must not promise that nothing has happened.
  if (status_.has_failed()) co_return Error(Errc::closed, "the leader has failed: " + health().error().to_string());
  if (result == Errc::unavailable) {
    co_return Error(Errc::unavailable, "a new leader replaced the log entry: the write was not applied");
  }
  co_return Error(result, "no quorum has confirmed the write; its outcome is unknown");
}

Result<void> RaftLog::accepts(const WriteContext& write) const {
  const auto refuse = [](const char* why) { return Error(Errc::unavailable, why); };
  if (write.tenure != tenure()) return refuse("leadership has changed while the write waited; try again");
  if (has_abandoned()) return refuse("an earlier write has timed out and still waits for a quorum");
  return attempts_.accepts(write.tag);
}

Result<WriteOutcome> RaftLog::outcome_of(const WriteTag& tag) {
  if (!takes_part()) return Error(Errc::unavailable, "this replica is not participating in the group now");
  return attempts_.outcome_of(tag);
}

Task<Result<void>> RaftLog::read_barrier(CancelToken cancel) {
  const Time begin = clock_.now();
  for (bool first = true;; first = false) {
    CO_TRY(status_.check_takes_part());
    if (raft_->role() != raft::Role::leader || !raft_->has_applied_all()) {
      co_return Error(Errc::unavailable, "this replica is not the group's leader");
    }
    if (may_read() || (raft_->confirmed() >= begin && !has_abandoned())) co_return Result<void>{};
    asked_.reset();
    if (first) {
      raft_->ask_now();
      act();
    }
    CO_TRY(co_await asked_.wait(cancel));
  }
}

Task<Result<void>> RaftLog::refresh_reports(CancelToken cancel) {
  if (takes_part() && quiet_.ask_for_reports()) act();
  Deadline enough(loop_, loop_.now() + QuietMode::kReportWait, cancel);
  while (quiet_.has_old_reports() && takes_part() && !quiet_.have_all_reported()) {
    asked_.reset();
    if (!co_await asked_.wait(enough.token())) break;
  }
  if (cancel.cancelled()) co_return Error(cancel.reason());
  quiet_.accept_reports();
  co_return Result<void>{};
}

LeaderHint RaftLog::leader_hint() const {
  if (!status_.is_running()) return {};
  const bool leader = raft_->role() == raft::Role::leader;
  return {.leader = raft_->leader(), .term = raft_->term(), .floor = leader ? raft_->log().last() : raft::Index()};
}

// --- Requests of other replicas ---

Task<Result<raft::VoteReply>> RaftLog::on_request(raft::VoteRequest request) {
  const OpenRequests::Guard open(requests_);
  if (!status_.is_running()) co_return status_.check_takes_part().error();
  const raft::VoteReply reply = raft_->on_request(request, clock_.now());
  act();
  CO_TRY(co_await state_.saved());
  co_return reply;
}

Task<Result<raft::HeartbeatReply>> RaftLog::on_request(raft::Heartbeat request) {
  const OpenRequests::Guard open(requests_);
  if (!status_.is_running()) co_return status_.check_takes_part().error();
  const raft::HeartbeatReply reply = request.order == raft::Heartbeat::Order::quiet
                                         ? quiet_.take_order(request, takes_part())
                                         : raft_->on_request(request, now());
  act();
  if (takes_part()) retention_.trim();
  if (takes_part() && raft_->is_quiet()) retention_.tick();  // no further tick comes
  CO_TRY(co_await state_.saved());
  co_return reply;
}

Result<raft::AppendReply> RaftLog::take_entries(raft::Append request, std::span<KeptEntry> entries) {
  TRY(status_.check_takes_part());
  // The request probably commits this entry, which has left the processor's cache if the group writes rarely.
  if (const raft::Index next = log_.applied() + 1; log_.window().has(next))
    cairn::prefetch(std::as_bytes(std::span(&log_.at(next), 1)));
  request.entries.reserve(entries.size());
  for (const KeptEntry& kept : entries) {
    TRY(raft::EntryInfo info, info_of(kept.entry));
    request.entries.push_back(std::move(info));
  }
  guard_.check_append(request);
  const raft::Raft::Taken taken = raft_->on_request(request, clock_.now());
  if (taken.contradicts) {
    on_diverged();
    return status_.check_takes_part().error();
  }
  if (taken.first != raft::Index()) {
    if (taken.cut) cut(taken.first);
    ASSERT(taken.first == log_.window().last() + 1);
    for (raft::Index index = taken.first; index <= request.last(); ++index) {
      KeptEntry& kept = entries[index - request.prev - 1];
      kept.entry.group = group_;
      kept.entry.index = state_->local(index);
      if (kept.id_lost) attempts_.widen_gap(index);
      mem::BufChain payload = kept.pages.slice(0, std::min<size_t>(kept.pages.size(), kept.entry.length));
      log_.append(std::move(kept), std::move(payload), {});
    }
    ASSERT(log_.window().last() == raft_->log().last());
  }
  act();
  return taken.reply;
}

void RaftLog::cut(raft::Index from) {
  log_.cut(from);
  attempts_.cut(from);
  proposals_.truncate(from - 1);
}

Task<Result<raft::AppendReply>> RaftLog::acknowledge(raft::Index prev, raft::AppendReply reply) {
  const OpenRequests::Guard open(requests_);
  CO_TRY(co_await state_.saved());
  while (reply.taken) {
    const Result<void> stored = co_await log_.until_persisted(reply.last);
    if (stored) break;
    if (stored.code() != Errc::busy || !takes_part() || raft_->term() != reply.term) co_return stored.error();
    // The rest waits for space, which the first entries may free once they are committed.
    if (log_.persisted() > prev) reply.last = std::min(reply.last, log_.persisted());
  }
  co_return reply;
}

FollowerReport RaftLog::report() const {
  return {.history_gap = attempts_.gap(), .room = room_for_clients(shard_.usage())};
}

// --- Requests to other replicas ---

Task<void> RaftLog::send(raft::Request request, uint64_t saves) {
  const Time began = loop_.now();
  if (!co_await state_.saved(saves)) co_return;
  if (const auto* vote = std::get_if<raft::VoteRequest>(&request.what)) {
    // Fast disks keep the short timer, which resolves a split vote sooner.
    if (began + options_.heartbeat / 4 < loop_.now()) (void)renew_own_vote(*raft_, *vote, now());
    auto reply = co_await peers_.ask(group_, request.to, *vote);
    // A voter on a busy disk may still be storing its vote. A new term would only make it store another.
    for (int i = 0; i < kMaxVoteRepeats && reply.code() == Errc::busy && !status_.is_stopping(); ++i) {
      if (!renew_own_vote(*raft_, *vote, now())) break;
      reply = co_await peers_.ask(group_, request.to, *vote);
    }
    if (!reply || status_.is_stopping()) co_return;
    raft_->on_reply(request.to, *vote, *reply, now());
  } else {
    auto& heartbeat = std::get<raft::Heartbeat>(request.what);
    quiet_.name_session(request.to, heartbeat);
    const Time sent = clock_.now();
    FollowerReport report;
    const auto reply = co_await peers_.ask(group_, request.to, heartbeat, &report);
    prefetch();
    // The target is storing its vote. After another entry it would still depose this leader, but lose the election.
    if (reply.code() == Errc::busy && heartbeat.order == raft::Heartbeat::Order::take_over && !raft_->leads() &&
        now() < transferred_at() + kExtendTransferFor) {
      (void)raft_->transfer(request.to, now());
    }
    if (!reply || status_.is_stopping()) co_return;
    raft_->on_reply(request.to, heartbeat, sent, *reply);
    note_report(request.to, report);
    succession_.note_fitness(request.to, report.demoted);
    asked_.set();
  }
  if (!status_.is_stopping()) act();
}

// Scope::spawn() keeps the request.
Task<void> RaftLog::send_entries(raft::MemberId to, const raft::Append& request, uint64_t saves) {
  if (!co_await state_.saved(saves)) co_return;
  const Time sent = clock_.now();
  raft::Index unreadable{};
  const auto response = co_await appends_.send(to, &request, &unreadable, scope_.token());
  prefetch();
  if (status_.is_stopping()) co_return;
  if (response) {
    raft_->on_reply(to, request, sent, response->reply, now());
    note_report(to, response->report);
    asked_.set();
  } else if (unreadable != raft::Index()) {
    raft_->on_unreadable(to, request, unreadable);
    succession_.note_unreadable(unreadable);
  } else {
    LOG(debug, "group {}: member {} did not accept the entries starting at {}: {}", group_.value, to.value,
        request.prev.value + 1, response.error().to_string());
    raft_->on_lost(to, request);
  }
  act();
}

void RaftLog::note_report(raft::MemberId from, const FollowerReport& report) {
  if (raft_->role() != raft::Role::leader) return;
  space_.report(from, report.room);
  attempts_.note_follower_gap(report.history_gap);
}

void RaftLog::copy_ended() {
  throttle_.lift();
  raft_->ask_now();
  act();
}

// --- Membership and leadership ---

Result<void> RaftLog::change_members(std::vector<raft::MemberId> voters, std::vector<raft::MemberId> learners,
                                     uint64_t map_epoch) {
  TRY(status_.check_takes_part());
  TRY(raft_->change_members(std::move(voters), std::move(learners), map_epoch));
  act();
  return {};
}

Result<void> RaftLog::split(engine::GroupId child, uint32_t first_hash, uint64_t map_epoch) {
  TRY(status_.check_takes_part());
  TRY(raft_->split(child.value, first_hash - 1, map_epoch));
  act();
  return {};
}

void RaftLog::on_split_begun() {
  if (raft_->role() != raft::Role::leader) return;
  raft_->ask_now();  // the followers begin at the same time
  act();
}

bool RaftLog::transfer(raft::MemberId to) {
  if (!succession_.transfer(to)) return false;
  act();
  return true;
}

bool RaftLog::hand_over(const std::vector<uint32_t>& except) {
  if (!succession_.hand_over(except)) return false;
  act();
  return true;
}

void RaftLog::shed_leadership(const control::GroupEntry& entry) {
  if (!takes_part() || raft_->role() != raft::Role::leader) return;
  quiet_.wake();
  if (succession_.shed(entry)) act();
}

void RaftLog::decline_leadership() {
  raft_->set_may_lead(false);
  quiet_.end_sessions();
}

void RaftLog::seek_quiet(const control::GroupEntry& entry) {
  if (!takes_part() || raft_->role() != raft::Role::leader) return;
  quiet_.seek(entry, proposals_.empty() && shard_.health());
}

// --- Lost and corrupt state ---

void RaftLog::abstain() {
  raft_->abstain(now());
  quiet_.end_sessions();
}

void RaftLog::follow_recovery(const control::GroupEntry& entry) {
  keys_.note_recovery(entry.recovered, entry.is_leaving(options_.self.value));
  if (entry.survivor != options_.self.value || peers_.gate().closed) return;
  const raft::Term term = first_term_after(entry.recovered);
  if (raft_->log().last_term() >= term) return;
  if (state_->copying && entry.lost_chunks == entry.recovered) installer_.finish_alone(entry);
  if (!status_.has_state()) return;
  LOG(warn, "group {}: member {} restarts the group after entry {}", group_.value, options_.self.value,
      raft_->log().last().value);
  status_.end_divergence();
  installer_.cancel_key_comparison();
  forget_suspect_keys();  // its keys are the group's from now on
  raft_->restart_alone(term, now());
  act();
}

void RaftLog::guard_tail() {
  if (takes_part() && raft_->role() != raft::Role::leader) guard_.guard_tail(log_.persisted());
}

void RaftLog::on_diverged() {
  LOG(error, "group {}: member {} has committed entries that the leader lacks, and keeps them; see cairn health",
      group_.value, options_.self.value);
  status_.diverge();
  // So that it diverges again after a restart.
  state_.set_committed(std::min(guard_.guarded_index(), log_.persisted()));
  state_.save();
  quiet_.end_sessions();
  proposals_.end_all(Errc::closed);
  asked_.set();
  // The guard may just have committed the tail. No tick follows, and leave() waits until it is applied.
  applier_.apply_committed();
}

Task<Result<void>> RaftLog::suspect_keys(KeyRange range) {
  CO_TRY(status_.health());
  state_.add_suspect_keys(std::move(range));
  state_.save();
  co_return co_await state_.saved();
}

void RaftLog::compare_keys_again() {
  if (!installer_.request_key_comparison()) return;
  raft_->wake();
  quiet_.end_sessions();
}

}  // namespace cairn::replica
