#include "replica/catch_ups.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "replica/group_host.h"

namespace cairn::replica {
namespace {

constexpr size_t kAtOnce = 2;
constexpr Duration kPoll = milliseconds(20);
constexpr Duration kShortestPause = milliseconds(50);  // after a copy that was cut short
// The groups of a disk hear from their leaders one after the other, and the most urgent one isn't always the first.
// So copies begin when no other group has come for a while and all know how urgent they are. A group that nobody leads
// doesn't keep the others waiting for ever.
constexpr Duration kGather = milliseconds(500);
// New replicas need no leader to know that they must copy, so they come together.
constexpr Duration kGatherNew = milliseconds(20);
constexpr Duration kGatherAtMost = seconds(3);
// A new leader counts no follower in its first heartbeats.
constexpr Duration kNoQuorumGrace = milliseconds(500);

bool quorum_needs_copy(const raft::Raft& raft) {
  const raft::Members& members = raft.log().members();
  const size_t in_sync = raft.whole_members();
  return in_sync > 0 && members.votes(raft.self()) &&
         2 * in_sync <= std::max(members.voters.size(), members.leaving.size());
}

}  // namespace

CatchUps::CatchUps(GroupHost& host, CopyingReactors* reactors, OpenCopy open_copy)
    : host_(host),
      loop_(host.loop()),
      peers_(*host.peers()),
      open_copy_(std::move(open_copy)),
      rate_(loop_, host.background(), reactors),
      changed_(loop_),
      scope_(loop_) {}

CatchUps::Attempt* CatchUps::attempt_of(const Group* group) const {
  for (auto [at, end] = attempts_.equal_range(group->id()); at != end; ++at) {
    if (at->second->group == group) return at->second.get();
  }
  return nullptr;
}

void CatchUps::begin(Group& group) {
  if (attempt_of(&group) != nullptr) return;
  const auto& attempt = attempts_.emplace(group.id(), std::make_unique<Attempt>())->second;
  gathered_at_ = std::max(gathered_at_, loop_.now() + (group.raft()->state().copying ? kGatherNew : kGather));
  if (attempts_.size() == 1) first_begun_ = loop_.now();
  attempt->group = &group;
  if (!std::exchange(follows_pace_, true)) scope_.spawn(&CatchUps::follow_pace, this);
  scope_.spawn(&CatchUps::run, this, attempt.get());
}

void CatchUps::cancel(Attempt& attempt) {
  attempt.stopping.cancel(Errc::closed);
  if (attempt.copy != nullptr) attempt.copy->give_up_waiting();
}

void CatchUps::cancel(const Group* group) {
  if (Attempt* attempt = attempt_of(group)) cancel(*attempt);
}

Task<void> CatchUps::stop(const Group* group) {
  while (attempt_of(group) != nullptr) {
    cancel(group);
    (void)co_await changed_.wait();
  }
}

Task<void> CatchUps::close() {
  for (const auto& [group, attempt] : attempts_) cancel(*attempt);
  co_await scope_.join();
}

CopyStatus CatchUps::status() const {
  CopyStatus status{.groups = 0, .done_bytes = copied_bytes_, .total_bytes = copied_bytes_, .began = began_};
  for (const auto& [group, attempt] : attempts_) {
    if (attempt->stopping.cancelled()) continue;
    ++status.groups;
    if (attempt->catch_up == nullptr) continue;
    const CatchUp::Progress progress = attempt->catch_up->progress();
    status.done_bytes += progress.done_bytes;
    status.total_bytes += progress.total_bytes;
  }
  // As if all of it had gone at the present pace.
  if (pace_since_bytes_ > 0 && status.done_bytes > pace_since_bytes_) {
    const double share =
        static_cast<double>(status.done_bytes - pace_since_bytes_) / static_cast<double>(status.done_bytes);
    status.began =
        Time{loop_.now().ns - static_cast<int64_t>(static_cast<double>((loop_.now() - pace_since_).ns) / share)};
  }
  return status;
}

// The speed from before clients came or left says nothing about the end.
Task<void> CatchUps::follow_pace() {
  for (bool yielded = rate_.yields(); !attempts_.empty();) {
    (void)co_await loop_.sleep(kPoll);
    find_blocked_quorums();
    if (std::exchange(yielded, rate_.yields()) == rate_.yields()) continue;
    pace_since_ = loop_.now();
    pace_since_bytes_ = status().done_bytes;
  }
  follows_pace_ = false;
}

// Throttling protects clients, but those of a group without a quorum are waiting for the copy itself.
void CatchUps::find_blocked_quorums() {
  const Time now = loop_.now();
  bool suspends_rate = false;
  for (const auto& [group, attempt] : attempts_) {
    const bool is_needed = !attempt->stopping.cancelled() && quorum_needs_copy(attempt->group->raft()->raft());
    attempt->no_quorum_since = is_needed ? std::min(attempt->no_quorum_since, now) : Time::never();
    attempt->blocks_quorum = is_needed && now >= attempt->no_quorum_since + kNoQuorumGrace;
    suspends_rate |= attempt->blocks_quorum && attempt->state == Attempt::State::copies;
  }
  rate_.set_suspended(suspends_rate);
}

// A copy that blocks a quorum does not wait for the end of those that don't.
bool CatchUps::has_slot_for(const Attempt& attempt) const {
  const auto competes = [&](const auto& item) {
    const Attempt& other = *item.second;
    return other.state == Attempt::State::copies && !other.stopping.cancelled() &&
           (other.blocks_quorum || !attempt.blocks_quorum);
  };
  return static_cast<size_t>(std::ranges::count_if(attempts_, competes)) < kAtOnce;
}

size_t CatchUps::count(Attempt::State state) const {
  return static_cast<size_t>(std::ranges::count_if(attempts_, [state](const auto& item) {
    return item.second->state == state && !item.second->stopping.cancelled();
  }));
}

bool CatchUps::knows_all() const {
  const Time now = loop_.now();
  if (now >= first_begun_ + kGatherAtMost) return true;
  return now >= gathered_at_ && count(Attempt::State::prepares) == 0;
}

bool CatchUps::is_next(const Attempt& attempt) const {
  const auto urgency = [](const Attempt& one) {
    return std::tuple(!one.blocks_quorum, one.group->raft()->raft().whole_members(), one.group->id());
  };
  return std::ranges::none_of(attempts_, [&](const auto& item) {
    return item.second->state == Attempt::State::waits && urgency(*item.second) < urgency(attempt);
  });
}

// Also by looking now and then: how urgent it is changes with what the leaders say.
Task<Result<void>> CatchUps::wait_for_turn(Attempt* attempt) {
  attempt->state = Attempt::State::waits;
  Result<void> result;
  while (result && (!has_slot_for(*attempt) || !knows_all() || !is_next(*attempt))) {
    Deadline next_look(loop_, loop_.now() + kPoll, attempt->stopping);
    (void)co_await changed_.wait(next_look.token());
    if (attempt->stopping.cancelled()) result = Error(attempt->stopping.reason());
  }
  attempt->state = Attempt::State::copies;
  if (result && status().done_bytes == 0) began_ = loop_.now();
  co_return result;
}

Task<void> CatchUps::run(Attempt* attempt) {
  const engine::GroupId group = attempt->group->id();
  // At once for all of them, whoever's turn it is: entries that wait to be agreed on keep the shard's journal.
  const auto begun = co_await attempt->group->raft()->installer().begin();
  if (begun && *begun) {
    const Result<void> copied = co_await copy(attempt);
    if (!copied && !attempt->stopping.cancelled()) {
      LOG(error, "group {}: the state can't be copied: {}", group.value, copied.error().to_string());
    }
  }
  std::erase_if(attempts_, [attempt](const auto& item) { return item.second.get() == attempt; });
  if (attempts_.empty()) {
    copied_bytes_ = pace_since_bytes_ = 0;
    began_ = {};
  }
  changed_.set();
  changed_.reset();
}

Task<Result<void>> CatchUps::copy(Attempt* attempt) {
  Group& group = *attempt->group;
  if (attempt->stopping.cancelled()) co_return Error(attempt->stopping.reason());
  const std::unique_ptr<Group> copy = co_await open_copy_(group);
  attempt->copy = copy.get();
  Result<void> result = copy->status().health;
  CatchUp catch_up({loop_, peers_, host_, *group.raft(), *copy, rate_, attempt->stopping});
  // In place of the first entry that was taken back, so that none of them can come again.
  if (result) result = co_await copy->note_copy(attempt->stopping);
  attempt->catch_up = &catch_up;
  // A new replica hears of its leader soon.
  const auto has_source = [&group] {
    return group.raft()->raft().leader() != raft::MemberId() || group.raft()->installer().members_after_recovery();
  };
  if (result) result = co_await poll_until(loop_, {kPoll}, Time::never(), attempt->stopping, has_source);
  // Before its turn, so that the end of all can be foretold.
  if (result && !group.raft()->installer().members_after_recovery()) (void)co_await catch_up.measure();
  Duration pause = kShortestPause;
  std::tuple<Errc, Reason, engine::ChunkId> last_problem{};  // of the attempt before
  while (result) {
    result = co_await wait_for_turn(attempt);
    if (!result) break;
    auto copied = co_await catch_up.run();
    attempt->state = Attempt::State::rests;
    if (copied) {
      result = co_await group.take_over(*std::move(copied));
      if (result) co_await catch_up.announce_end();
      break;
    }
    result = copy->status().health;
    if (!result) break;
    const std::tuple problem{copied.code(), copied.reason(), catch_up.corrupt_chunk()};
    const bool stuck = std::exchange(last_problem, problem) == problem;
    // What was lost on the leader's device may have come back from another replica by the next time.
    const bool lost = stuck && copied.code() == Errc::corrupt;
    if (lost) {
      LOG(error, "group {}: a replica can't be rebuilt until this data is overwritten, deleted or recovered: {}",
          group.id().value, copied.error().to_string());
    } else {
      LOG(debug, "group {}: the state copy will resume shortly, {} MiB copied so far: {}", group.id().value,
          catch_up.progress().done_bytes >> 20, copied.error().to_string());
    }
    pause = stuck ? std::min(pause * 2, lost ? seconds(60) : seconds(2)) : kShortestPause;
    result = co_await loop_.sleep(pause, attempt->stopping);
  }
  copied_bytes_ += catch_up.progress().done_bytes;
  attempt->catch_up = nullptr;
  attempt->copy = nullptr;
  co_await copy->close();
  co_return result;
}

}  // namespace cairn::replica
