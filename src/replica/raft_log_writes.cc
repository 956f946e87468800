// Writes of clients: from proposal to decision, and what a client is told that has lost the response.
#include <algorithm>
#include <utility>

#include "engine/whole_pages.h"
#include "replica/entry_frames.h"
#include "replica/raft_log.h"

namespace cairn::replica {
namespace {

constexpr size_t kMaxFencedClients = 4096;  // in one term

// Each entry may begin a unit.
uint64_t bytes_to_come(const raft::Raft& raft, const raft::Progress& follower) {
  return follower.bytes + (raft.log().last() - follower.match) * engine::kUnitBytes;
}

}  // namespace

RaftLog::Proposal::Proposal(RaftLog& log, raft::Index its_index, const WriteContext& its_write)
    : index(its_index),
      term(log.raft_->term()),
      write(its_write),
      log_(log),
      cancel_(its_write.cancel, &on_cancel, this) {
  log_.proposals_.push_back(*this);
}

void RaftLog::Proposal::decide(Errc result) {
  log_.proposals_.erase(log_.proposals_.iterator_to(*this));
  cancel_.reset();
  result_ = result;
  if (handle_) log_.loop_.post(handle_);
}

void RaftLog::Proposal::abandon(Errc reason) {
  if (log_.raft_->role() == raft::Role::leader && log_.raft_->term() == term) {
    log_.abandoned_ = std::max(log_.abandoned_, index);
    ++log_.abandonments_;
  }
  decide(reason);
}

// Only a deadline is honoured at once. Other callers wait for the next tick: as a rule the entry is applied by then,
// and nobody is held up by it.
void RaftLog::Proposal::on_cancel(void* self) {
  auto& proposal = *static_cast<Proposal*>(self);
  if (proposal.write.cancel.reason() == Errc::timed_out) proposal.abandon(Errc::timed_out);
}

void RaftLog::abandon_hopeless() {
  const bool deposed = raft_->role() != raft::Role::leader;
  for (auto at = proposals_.begin(); at != proposals_.end();) {
    Proposal& proposal = *at++;
    if (proposal.write.cancel.cancelled()) {
      proposal.abandon(proposal.write.cancel.reason());
    } else if (deposed && proposal.write.tag.is_set()) {
      proposal.abandon(Errc::closed);  // its client can ask the next leader
    }
  }
}

void RaftLog::end_proposals(Errc reason) {
  while (!proposals_.empty()) proposals_.front().decide(reason);
}

void RaftLog::settle_proposals(raft::Index applied) {
  const auto term = raft_->log().term_at(applied);
  while (!proposals_.empty()) {
    Proposal& first = proposals_.front();
    // Behind an entry of a later term nothing of an earlier one can come any more.
    if (first.index > applied && !(term && first.term < *term)) return;
    const bool took_effect = first.index <= applied && raft_->log().term_at(first.index) == first.term;
    first.decide(took_effect ? Errc::ok : Errc::unavailable);
  }
}

Task<Result<void>> RaftLog::propose(engine::Entry&& entry, engine::Permit&& permit, const WriteContext& write) {
  if (!leads()) co_return Error(Errc::unavailable, "this replica is not the group's leader");
  const uint32_t bytes = EntryPacker::bytes_of(entry);
  const raft::Index index = raft_->propose(bytes);
  limit_.entries -= std::min<uint64_t>(limit_.entries, 1);
  limit_.bytes -= std::min<uint64_t>(limit_.bytes, bytes);
  Proposal mine(*this, index, write);
  entry.group = group_;
  entry.term = term();
  entry.index = state_.local(index);
  mem::BufChain payload = std::exchange(entry.payload, {});
  mem::BufChain pages = engine::whole_pages(payload);
  const bool borrowed = !pages.empty() && !shard_.pool().owns(pages.slices().front());
  this->write({.entry = std::move(entry), .pages = std::move(pages), .id = write.tag.id, .borrowed = borrowed},
              std::move(payload), std::move(permit));
  if (!std::exchange(acting_, true)) scope_.spawn(&RaftLog::act_later, this);

  const Errc result = co_await mine;
  if (result == Errc::ok) co_return Result<void>{};
  // Whatever the cause, its code must not promise that nothing has happened.
  if (failed_) co_return Error(Errc::closed, "the leader has failed: " + failed_->to_string());
  if (result == Errc::unavailable) {
    co_return Error(Errc::unavailable, "a new leader replaced the log entry: the write was not applied");
  }
  co_return Error(result, "no quorum has confirmed the write; its outcome is unknown");
}

Result<void> RaftLog::accepts(const WriteContext& write) const {
  const auto refuse = [](const char* why) { return Error(Errc::unavailable, why); };
  if (write.tenure != tenure()) return refuse("leadership has changed while the write waited; try again");
  if (has_abandoned()) return refuse("an earlier write has timed out and still waits for a quorum");
  const WriteTag& tag = write.tag;
  if (!tag.is_set()) return {};
  if (tag.term != raft_->term()) return refuse("the write was sent for a different term");
  const bool fenced_in_term = fences_.term == tag.term;
  const raft::Index floor = fenced_in_term ? fences_.floor : raft_->term_begin();
  if (tag.floor < floor || tag.floor > raft_->log().last()) return refuse("the write needs a newer log position");
  if (!fenced_in_term) return {};
  const auto fence = fences_.sequences.find(tag.id.client);
  if (fence != fences_.sequences.end() && tag.id.sequence <= fence->second) return refuse("the write was fenced");
  return {};
}

RaftLog::Fences& RaftLog::fences() {
  if (fences_.term != raft_->term()) fences_ = {.term = raft_->term(), .floor = raft_->term_begin(), .sequences = {}};
  return fences_;
}

Result<WriteOutcome> RaftLog::outcome_of(const WriteTag& tag) {
  if (!takes_part()) return Error(Errc::unavailable, "this replica is not participating in the group now");
  const raft::Index applied(applied_.level());
  if (raft_->log().term_at(applied) > tag.term) return history_.look_up(tag);
  if (raft_->role() != raft::Role::leader || raft_->term() != tag.term) {
    return Error(Errc::unavailable, "this replica has not applied an entry of a later term yet");
  }
  // The request may still be on its way, or wait for a latch.
  auto& sequences = fences().sequences;
  if (sequences.size() >= kMaxFencedClients && !sequences.contains(tag.id.client)) return WriteOutcome::unknown;
  sequences[tag.id.client] = std::max(sequences[tag.id.client], tag.id.sequence);
  for (raft::Index at = applied + 1; at <= window_.last(); ++at) {
    const WriteId& id = window_.at(at).id;
    if (id.client == tag.id.client && id.sequence == tag.id.sequence) {
      return Error(Errc::busy, "the write is waiting for a quorum");
    }
  }
  // Its entry would be of this term, whatever this replica has forgotten of earlier ones.
  return history_.look_up({.id = tag.id, .term = tag.term, .floor = std::max(tag.floor, raft_->term_begin())});
}

// A follower can't refuse an entry, only wait for space, with the deletes that would make some behind it.
Result<void> RaftLog::followers_have_room(uint64_t bytes) const {
  const raft::Members& members = raft_->log().members();
  const auto keeps_up = [this](raft::MemberId member) {
    const raft::Progress* progress = raft_->progress(member);
    return progress != nullptr && !progress->silent && progress->state != raft::Progress::State::copy;
  };
  for (const auto& [member, room] : rooms_) {
    const raft::Progress* progress = raft_->progress(member);
    if (progress == nullptr) continue;
    if (room > bytes + bytes_to_come(*raft_, *progress) || !members.votes(member)) continue;
    const bool is_needed = members.agreed<int>([&](raft::MemberId other) {
      const bool answers = keeps_up(other) && now() < raft_->progress(other)->confirmed + options_.heartbeat * 2;
      return other == options_.self || (other != member && answers) ? 1 : 0;
    }) == 0;
    if (!is_needed && !keeps_up(member)) continue;
    if (room <= bytes)
      return Error(Errc::no_space, "the shard of another replica is full: delete data or add a device");
    if (is_needed || now() < progress->confirmed + options_.heartbeat * 2)
      return Error(Errc::busy, "another replica is nearly full");
  }
  return {};
}

bool RaftLog::has_room_to_catch_up(raft::MemberId member) const {
  const raft::Progress* progress = raft_->progress(member);
  const auto room = rooms_.find(member);
  if (progress == nullptr || room == rooms_.end()) return false;
  return progress->match >= raft_->commit() || room->second > bytes_to_come(*raft_, *progress);
}

LeaderHint RaftLog::leader_hint() const {
  if (failed_ || stopping_ || diverged_) return {};
  const bool leader = raft_->role() == raft::Role::leader;
  return {.leader = raft_->leader(), .term = raft_->term(), .floor = leader ? raft_->log().last() : raft::Index()};
}

FollowerReport RaftLog::report() const {
  const engine::SpaceUsage usage = shard_.usage();
  const uint64_t free = usage.free_bytes + usage.freeing_bytes;
  return {.history_gap = history_.gap(), .room = free - std::min(free, usage.reserve_bytes)};
}

void RaftLog::note_report(raft::MemberId from, const FollowerReport& report) {
  if (raft_->role() != raft::Role::leader) return;
  rooms_[from] = report.room;
  Fences& of_term = fences();
  of_term.floor = std::max(of_term.floor, std::min(std::max(report.history_gap, history_.gap()), raft_->log().last()));
}

}  // namespace cairn::replica
