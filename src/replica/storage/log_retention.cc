#include "replica/storage/log_retention.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/units.h"
#include "raft/members.h"

namespace cairn::replica {
namespace {

constexpr Duration kChangeSaveInterval = milliseconds(500);
// A group's stored changes may take this share of its data, or this much. Beyond that, a scan costs less.
constexpr uint64_t kDataPerStoredChangeByte = 1024;
constexpr uint64_t kLeastStoredChangeBytes = 64 * kMiB;

}  // namespace

LogRetention::LogRetention(Loop& loop, engine::Shard& shard, Peers& peers, engine::GroupId group,
                           const RaftOptions& options, std::optional<raft::Raft>& raft, const Participation& status,
                           LocalLog& log, StoredChanges& stored, Scope& scope)
    : loop_(loop),
      shard_(shard),
      peers_(peers),
      group_(group),
      options_(options),
      raft_(raft),
      status_(status),
      log_(log),
      stored_(stored),
      scope_(scope),
      changes_(peers.log_budget().usage().changes) {}

LogRetention::~LogRetention() { peers_.log_budget().remove(*this); }

void LogRetention::start() {
  is_open_ = true;
  shard_.pool().add_reclaimer(*this);
  peers_.log_budget().add(*this);
}

void LogRetention::close() {
  if (!std::exchange(is_open_, false)) return;
  save_changes();
  changes_.forget(changes_.last());
  shard_.pool().remove_reclaimer(*this);
  peers_.log_budget().remove(*this);
}

void LogRetention::tick() {
  if (loop_.now() >= next_save_) {
    next_save_ = loop_.now() + kChangeSaveInterval;
    if (raft_->settled() < std::exchange(applied_before_, log_.applied())) save_changes();
  }
  if (stored_.bytes() == 0 || is_erasing_) return;
  const uint64_t limit = peers_.change_log_bytes().value_or(
      std::max(kLeastStoredChangeBytes, shard_.stored_bytes(group_) / kDataPerStoredChangeByte));
  const raft::Index upto = stored_.bytes() > limit || stored_.is_short_of_space() ? log_.applied() : raft_->settled();
  if (upto <= erased_) return;
  is_erasing_ = true;
  scope_.spawn(&LogRetention::erase_changes, this, upto);
}

void LogRetention::save_changes() {
  if (!status_.has_complete_state() || !shard_.health()) return;
  if (peers_.change_log_bytes() == 0U) return;
  changes_.forget(std::min(raft_->settled(), log_.applied()));
  const auto term = raft_->log().term_at(log_.applied());
  if (term) stored_.save(changes(), *term, {raft_->settled(), raft_->settled_term()});
}

Task<void> LogRetention::erase_changes(raft::Index upto) {
  const Result<void> erased = co_await stored_.erase(upto, scope_.token());
  if (erased.code() != Errc::busy) erased_ = upto;
  is_erasing_ = false;
}

void LogRetention::forget_entries_before(uint64_t position, bool is_urgent) {
  if (!is_urgent && loop_.now() < keep_until_) return;
  raft::Index upto = log_.window().base();
  while (upto < log_.applied() && log_.at(upto + 1).position < position) ++upto;
  if (upto > log_.window().base()) forget(upto);
}

void LogRetention::halve_change_log() {
  if (changes_.base() == changes_.last()) return;
  save_changes();
  changes_.halve();
}

void LogRetention::forget(raft::Index upto) {
  const raft::Index applied = log_.applied();
  upto = std::min(upto, applied);
  changes_.forget(std::min(raft_->settled(), applied));
  while (changes_.last() < upto) changes_.append(log_.at(changes_.last() + 1).entry);
  raft_->forget(upto);
  log_.forget(raft_->log().base());
}

const ChangeLog& LogRetention::changes() {
  while (changes_.last() < log_.applied()) changes_.append(log_.at(changes_.last() + 1).entry);
  return changes_;
}

// Borrowed memory is kept for followers that keep up, and not for those that are away.
raft::Index LogRetention::needless_borrowed() const {
  raft::Index upto = log_.applied();
  if (peers_.log_budget().usage().borrowed > shard_.pool().total_bytes() / 4) return upto;
  if (loop_.now() < keep_until_) return {};
  const raft::Members& members = raft_->log().members();
  for (const auto* list : {&members.voters, &members.leaving, &members.learners}) {
    for (const raft::MemberId member : *list) {
      const raft::Progress* progress = raft_->progress(member);
      const bool keeps_up = progress != nullptr && !progress->silent && progress->state != raft::Progress::State::copy;
      if (keeps_up) upto = std::min(upto, progress->match);
    }
  }
  return upto;
}

void LogRetention::trim() {
  const raft::Index applied = log_.applied();
  raft::Index upto = std::max(std::min(applied, raft_->settled()), log_.window().last_without_payload(applied));
  if (log_.window().borrowed() > 0 && upto < applied) upto = std::max(upto, needless_borrowed());
  // Somebody is away: it gets what there is when it comes back, and the state if that isn't enough.
  const uint64_t most = loop_.now() < keep_until_ ? 4 * options_.window_bytes : options_.window_bytes;
  forget(upto);
  while (log_.window().memory() > most && log_.window().base() < applied) forget(log_.window().base() + 1);
  peers_.log_budget().enforce();
  // What a deposed leader has left may wait for a quorum for long.
  if (log_.window().borrowed() == 0 || raft_->role() == raft::Role::leader) return;
  for (raft::Index at = applied + 1; at <= log_.persisted(); ++at) {
    if (log_.at(at).borrowed) log_.leave_on_device(at);
  }
}

void LogRetention::release_payloads() {
  for (raft::Index at = log_.window().base() + 1; log_.window().has(at); ++at) log_.leave_on_device(at);
}

// The oldest first: who is only a little behind shouldn't have to copy the state.
bool LogRetention::reclaim(size_t bytes) noexcept {
  const uint64_t before = log_.window().memory();
  const uint64_t wanted = std::max<uint64_t>(bytes, mem::kPage);
  while (before - log_.window().memory() < wanted && log_.window().base() < log_.applied())
    forget(log_.window().base() + 1);
  // What waits to be agreed on is on the device.
  for (raft::Index at = log_.window().base() + 1; before - log_.window().memory() < wanted && at <= log_.persisted();
       ++at) {
    if (!log_.window().has(at)) break;
    log_.leave_on_device(at);
  }
  return before > log_.window().memory();
}

}  // namespace cairn::replica
