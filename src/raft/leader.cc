// What a leader does: its entries, what the others get of them, how far the log is agreed on.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "raft/raft.h"

namespace cairn::raft {
namespace {

uint64_t bytes_of(const Append& request) {
  uint64_t bytes = 0;
  for (const EntryInfo& entry : request.entries) bytes += entry.bytes;
  return bytes;
}

Index lowest_match(const auto& members, Index limit) {
  for (const auto& [member, progress] : members) limit = std::min(limit, progress.match);
  return limit;
}

}  // namespace

void Raft::lead(Time now, std::shared_ptr<const Members> members) {
  role_ = Role::leader;
  leader_ = self();
  leading_since_ = now;
  heartbeat_at_ = now;
  ordered_at_ = {};
  elections_ = 0;
  transfer_to_ = {};
  must_copy_ = asked_to_copy_ = false;  // an earlier leader may have ordered it
  progress_.clear();
  meet_members();
  // Entries of earlier terms count as agreed on only with one of this term behind them (figure 8 of the paper).
  append_own(std::move(members));
  term_begin_ = log_.last();
}

void Raft::append_own(std::shared_ptr<const Members> members) {
  const auto bytes = members ? static_cast<uint32_t>(members->encode().size()) : 0;
  log_.append({.term = ballot_.term, .bytes = bytes, .members = std::move(members)});
  own_.push_back(log_.last());
}

// Those who are new get the log's last entry, and say how far back they are.
void Raft::meet_members() {
  const std::vector<MemberId> all = log_.members().all();
  for (auto at = progress_.begin(); at != progress_.end();) {
    at = std::ranges::binary_search(all, at->first) ? std::next(at) : progress_.erase(at);
  }
  for (const MemberId member : all) {
    progress_.try_emplace(member, Progress{.match = member == self() ? persisted_ : Index(),
                                           .next = std::max(log_.last(), log_.base() + 1)});
  }
}

Time Raft::confirmed() const {
  if (role_ != Role::leader) return Time{INT64_MIN};
  return log_.members().agreed<Time>([this](MemberId member) {
    const Progress* found = progress(member);
    return member == self() ? Time::never() : found == nullptr ? Time{INT64_MIN} : found->confirmed;
  });
}

Index Raft::propose(uint32_t bytes) {
  ASSERT(leads());
  log_.append({.term = ballot_.term, .bytes = bytes});
  return log_.last();
}

Result<void> Raft::check_members_settled() const {
  // The entry of this term says that what earlier leaders began is known here.
  if (log_.members().is_joint() || log_.members_since() > commit_ || commit_ < term_begin_) {
    return Error(Errc::busy, "another membership change is in progress");
  }
  return {};
}

Result<void> Raft::split(uint32_t child, uint32_t last_hash, uint64_t map_epoch) {
  if (!leads()) return Error(Errc::unavailable, "this replica is not the group's leader");
  TRY(check_members_settled());
  Members next = log_.members();
  ASSERT(last_hash < next.last_hash);
  next.map_epoch = map_epoch;
  next.last_hash = last_hash;
  next.child = child;
  append_own(std::make_shared<const Members>(std::move(next)));
  advance_commit();
  return {};
}

Result<void> Raft::change_members(std::vector<MemberId> voters, std::vector<MemberId> learners, uint64_t map_epoch) {
  if (!leads()) return Error(Errc::unavailable, "this replica is not the group's leader");
  if (std::max(voters.size(), learners.size()) > Members::kMost)
    return Error(Errc::invalid_argument, "too many members");
  if (voters.empty()) return Error(Errc::invalid_argument, "a group needs at least one voting member");
  const Members& now = log_.members();
  TRY(check_members_settled());
  Members next{.voters = std::move(voters), .leaving = {}, .learners = std::move(learners), .map_epoch = map_epoch};
  std::ranges::sort(next.voters);
  std::ranges::sort(next.learners);
  std::erase_if(next.learners, [&](MemberId member) { return std::ranges::binary_search(next.voters, member); });
  next.last_hash = now.last_hash;
  if (next == now) return {};
  if (next.voters != now.voters) next.leaving = now.voters;
  append_own(std::make_shared<const Members>(std::move(next)));
  meet_members();
  advance_commit();
  return {};
}

bool Raft::transfer(MemberId to, Time now) {
  const Progress* found = progress(to);
  // Repeating a transfer whose target has been told to take over extends its deadline.
  const bool is_repeated = to == transfer_to_ && ordered_at_ == log_.last();
  if (!(leads() || is_repeated) || to == self() || found == nullptr || !log_.members().votes(to)) return false;
  if (found->state != Progress::State::stream || found->silent || !found->may_lead) return false;
  transfer_to_ = to;
  transfer_until_ = now + options_.election_timeout / 2;
  return true;
}

void Raft::persisted(Index last, Term term) {
  if (log_.term_at(last) != term) return;  // something else has taken its place
  persisted_ = std::max(persisted_, last);
  end_abstention_if_durable();
  if (role_ != Role::leader) return;
  if (const auto own = progress_.find(self()); own != progress_.end()) own->second.match = persisted_;
  advance_commit();
}

void Raft::advance_commit() {
  const auto match = [this](MemberId member) {
    const Progress* found = progress(member);
    return found == nullptr ? Index() : found->match;
  };
  const Index agreed = has(PlantedBug::commit_without_quorum) ? persisted_ : log_.members().agreed<Index>(match);
  if (agreed > commit_ && log_.term_at(agreed) == ballot_.term) commit_ = agreed;
  raise_settled(lowest_match(progress_, commit_));

  if (log_.members_since() > commit_) return;
  const Members& members = log_.members();
  if (members.is_joint()) {
    append_own(std::make_shared<const Members>(Members{.voters = members.voters,
                                                       .leaving = {},
                                                       .learners = members.learners,
                                                       .map_epoch = members.map_epoch,
                                                       .last_hash = members.last_hash}));
    meet_members();
    advance_commit();
  } else if (!members.votes(self())) {
    follow(ballot_.term, {});
  }
}

void Raft::on_reply(MemberId from, const Heartbeat& request, Time sent, const HeartbeatReply& reply) {
  if (reply.term > ballot_.term) return follow(reply.term, {});
  const auto found = progress_.find(from);
  if (role_ != Role::leader || request.term != ballot_.term || found == progress_.end()) return;
  Progress& progress = found->second;
  const bool was_away = progress.confirmed + options_.heartbeat * 3 < sent;
  progress.may_lead = reply.may_lead;
  progress.fit_since = !reply.may_lead ? Time::never() : was_away ? sent : std::min(progress.fit_since, sent);
  progress.confirmed = std::max(progress.confirmed, sent);
  progress.silent = false;
  if (request.order == Heartbeat::Order::quiet) note_quiet(progress, sent, reply.quiet);
  if (reply.copying) {
    progress.state = Progress::State::copy;
    return;
  }
  progress.match = std::max(progress.match, std::min(reply.commit, commit_));
  progress.next = std::max(progress.next, progress.match + 1);
  raise_settled(lowest_match(progress_, commit_));
  // It has copied the state, or there was nothing to try.
  const bool idle = progress.state == Progress::State::probe && progress.next > log_.last();
  if ((progress.state == Progress::State::copy || idle) && progress.match >= log_.base()) {
    progress.probe_from(progress.match + 1);
    progress.state = Progress::State::stream;
  }
  // Only an append finds out what it has lost, and tells it when it has caught up.
  if (reply.abstains && leads() && progress.match == log_.last()) append_own(nullptr);
}

void Raft::on_reply(MemberId from, const Append& request, Time sent, const AppendReply& reply, Time now) {
  if (reply.term > ballot_.term) return follow(reply.term, {});
  const auto found = progress_.find(from);
  if (role_ != Role::leader || request.term != ballot_.term || found == progress_.end()) return;
  Progress& progress = found->second;
  progress.confirmed = std::max(progress.confirmed, sent);
  progress.silent = false;
  progress.latency = (progress.latency * 7 + (now - sent)) / 8;
  const bool counts = request.flight == progress.flight;
  if (counts) {
    --progress.requests;
    progress.bytes -= bytes_of(request);
  }
  if (reply.taken) {
    progress.match = std::max(progress.match, reply.last);
    progress.next = std::max(progress.next, progress.match + 1);
    if (progress.state == Progress::State::probe) progress.state = Progress::State::stream;
    // It has stored a part so far. Only another request tells when it has the rest.
    if (counts && reply.last < request.last() && progress.state == Progress::State::stream) {
      progress.probe_from(reply.last + 1);
    }
    return advance_commit();
  }
  if (!counts || progress.state == Progress::State::copy) return;
  // It had confirmed this place: its disk has lost something. It gets it again, if it can take it.
  if (request.prev <= progress.match) {
    progress.match = std::min(progress.match, reply.last);
    progress.silent = true;
  }
  progress.probe_from(reply.last + 1);
}

void Raft::on_lost(MemberId from, const Append& request) {
  const auto found = progress_.find(from);
  if (role_ != Role::leader || found == progress_.end() || request.flight != found->second.flight) return;
  found->second.silent = true;
  found->second.fit_since = Time::never();
  // What came before it may be lost, too; then it will say so.
  if (found->second.state != Progress::State::copy) found->second.probe_from(request.prev + 1);
}

// The member may have the entry already, and only a probe that starts after it can show that.
void Raft::on_unreadable(MemberId to, const Append& request, Index index) {
  const auto found = progress_.find(to);
  if (request.term != ballot_.term || found == progress_.end() || request.flight != found->second.flight) return;
  on_lost(to, request);
  if (found->second.state == Progress::State::probe && index < log_.last()) found->second.probe_from(index + 1);
}

bool Raft::may_send(const Progress& progress) const {
  if (progress.state == Progress::State::copy || progress.silent || progress.next > log_.last()) return false;
  if (progress.state == Progress::State::probe) return progress.requests == 0;
  return progress.requests < options_.appends_in_flight && progress.bytes < options_.bytes_in_flight;
}

// A lone write costs each follower a wake-up, a message and a journal write. So it goes at once only to the fastest
// followers that complete a quorum. The others get several together, or get it as soon as those are late.
Time Raft::hold_until(MemberId member, const Progress& progress) const {
  constexpr Time kNotHeld{INT64_MIN};
  const Members& members = log_.members();
  if (log_.last() > commit_ + 1 || progress.state != Progress::State::stream || !leads() || members.is_joint() ||
      !members.votes(self())) {
    return kNotHeld;
  }
  Time until = progress.sent_at + options_.spare_interval;
  size_t faster = 0;
  for (const auto& [other, its] : progress_) {
    if (other == self() || its.state != Progress::State::stream || its.silent || !members.votes(other)) continue;
    if (std::pair(its.latency, other) >= std::pair(progress.latency, member)) continue;
    // Slow devices gain little, since few of their writes fit into the interval. Nor does a follower that is behind.
    if (its.latency * 4 >= options_.spare_interval || its.match < commit_) continue;
    ++faster;
    if (log_.last() > commit_ && its.next > log_.last()) until = std::min(until, its.sent_at + its.latency * 2);
  }
  return faster >= members.voters.size() / 2 ? until : kNotHeld;
}

Time Raft::send_appends(Time now) {
  // First to all that can't wait, since the time of that send decides how long the others may.
  Time again_at = Time::never();
  for (const bool is_second_pass : {false, true}) {
    for (auto& [member, progress] : progress_) {
      if (member == self() || !may_send(progress)) continue;
      if (const Time until = hold_until(member, progress); now < until) {
        if (is_second_pass) again_at = std::min(again_at, until);
        continue;
      }
      progress.sent_at = now;
      while (may_send(progress)) {
        if (progress.next <= log_.base()) {
          progress.state = Progress::State::copy;
          ask_now();  // so that it learns of it now
          break;
        }
        send_append(member, progress);
      }
    }
  }
  return again_at;
}

void Raft::send_append(MemberId to, Progress& progress) {
  Append request{.term = ballot_.term,
                 .from = self(),
                 .prev = progress.next - 1,
                 .prev_term = *log_.term_at(progress.next - 1),
                 .commit = commit_,
                 .settled = settled_,
                 .entries = {},
                 .flight = progress.flight};
  uint64_t bytes = 0;
  for (Index at = progress.next; at <= log_.last() && request.entries.size() < options_.append_entries; ++at) {
    const EntryInfo& entry = log_.at(at);
    if (!request.entries.empty() && bytes + entry.bytes > options_.append_bytes) break;
    bytes += entry.bytes;
    request.entries.push_back(entry);
  }
  ++progress.requests;
  progress.bytes += bytes;
  progress.next = request.last() + 1;
  requests_.push_back({.to = to, .what = std::move(request)});
}

void Raft::send_heartbeats(Time now) {
  const Progress* next_leader = progress(transfer_to_);
  const bool can_take_over = next_leader != nullptr && next_leader->match == log_.last() && commit_ == log_.last();
  if (can_take_over && ordered_at_ != log_.last()) ask_now();
  if (now < heartbeat_at_ || quiet_) return;
  // On a grid, so that the heartbeats of all groups between two reactors share a message.
  heartbeat_at_ = Time{(now.ns / options_.heartbeat.ns + 1) * options_.heartbeat.ns};
  const auto whole = static_cast<uint8_t>(std::ranges::count_if(progress_, [this](const auto& item) {
    if (!log_.members().votes(item.first)) return false;
    return item.first == self() || (item.second.state == Progress::State::stream && !item.second.silent);
  }));
  for (const auto& [member, progress] : progress_) {
    if (member == self()) continue;
    Heartbeat request{.term = ballot_.term,
                      .from = self(),
                      .commit = std::min(commit_, progress.match),
                      .settled = std::min(settled_, progress.match),
                      .order = is_awake() ? Heartbeat::Order::none : Heartbeat::Order::quiet,
                      .whole = whole};
    if (progress.state == Progress::State::copy) {
      request.order = Heartbeat::Order::copy;
      request.settled = settled_;
      request.settled_term = settled_term_;
    }
    if (member == transfer_to_ && can_take_over && request.order == Heartbeat::Order::none) {
      request.order = Heartbeat::Order::take_over;
      // Others may vote for it from now on, as soon as this arrives, whenever that is.
      ordered_at_ = log_.last();
    }
    requests_.push_back({.to = member, .what = request});
  }
}

}  // namespace cairn::raft
