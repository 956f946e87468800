#include "raft/testing/group.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"

namespace cairn::raft {
namespace {

constexpr Duration kTick = milliseconds(50);

// "1 2 3, leaving 4, learning 5"
std::string names_of(const Members& members) {
  std::string text;
  const auto add = [&text](std::string_view what, const std::vector<MemberId>& list) {
    if (!list.empty()) text += what;
    for (const MemberId id : list)
      text += fmt::format("{}{}", text.empty() || text.ends_with(' ') ? "" : " ", id.value);
  };
  add("", members.voters);
  add(", leaving ", members.leaving);
  add(", learning ", members.learners);
  return text;
}

}  // namespace

Group::Group(uint64_t seed, std::vector<MemberId> voters, Options options)
    : rng_(seed), options_(options), founders_{.voters = std::move(voters), .leaving = {}, .learners = {}} {
  for (const MemberId id : founders_.voters) add(id);
}

void Group::add(MemberId id) {
  Replica& replica = replicas_[id];
  replica.id = id;
  if (options_.clocks_differ) replica.clock_ppm = static_cast<int64_t>(rng_.below(40'000)) - 20'000;
  start(id);
}

Time Group::now_at(const Replica& replica) const { return now_ + nanoseconds(now_.ns / 1'000'000 * replica.clock_ppm); }

void Group::start(MemberId id) {
  Replica& replica = at(id);
  if (replica.raft != nullptr) return;
  ++replica.life;
  const bool founder = std::ranges::binary_search(founders_.voters, id);
  // The state is what was copied, if anything was, and all else is applied again.
  const Index base = replica.stored_base;
  Outline log(base, base == Index() ? Term() : replica.stored[base.value - 1].term, founder ? founders_ : Members{});
  if (base != Index()) {
    Members members = founder ? founders_ : Members{};
    for (size_t i = 0; i < base.value; ++i) {
      if (replica.stored[i].members) members = *replica.stored[i].members;
    }
    log = Outline(base, replica.stored[base.value - 1].term, members);
  }
  for (size_t i = base.value; i < replica.stored.size(); ++i) {
    const Entry& entry = replica.stored[i];
    log.append({.term = entry.term, .bytes = static_cast<uint32_t>(entry.command.size()), .members = entry.members});
  }
  replica.log = replica.stored;
  replica.applied = base;
  replica.raft =
      std::make_unique<Raft>(Raft::Options{.self = id, .bug = options_.bug, .spare_interval = options_.spare_interval},
                             rng_, replica.ballot, std::move(log), now_at(replica));
  const uint64_t life = replica.life;
  if (options_.ranked) replica.raft->set_rank(static_cast<uint32_t>((id.value + life) % 3));
  const std::shared_ptr<std::function<void()>> tick = std::make_shared<std::function<void()>>();
  *tick = [this, id, life, again = std::weak_ptr(tick)] {
    Replica& ticking = at(id);
    if (ticking.raft == nullptr || ticking.life != life) return;
    end_sessions(ticking);
    if (!ticking.raft->is_quiet()) {
      ticking.raft->tick(now_at(ticking));
      follow_up(id);
    }
    later(kTick, [next = again.lock()] { (*next)(); });
  };
  later(nanoseconds(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(kTick.ns)))), [tick] { (*tick)(); });
}

void Group::crash(MemberId id) {
  Replica& replica = at(id);
  if (replica.raft == nullptr) return;
  replica.raft.reset();
  replica.writes.clear();
  replica.sessions.clear();
}

void Group::later(Duration delay, std::function<void()> what) {
  events_.emplace(std::pair(now_ + delay, next_event_++), std::move(what));
}

// A disk does one thing after the other.
void Group::write(Replica& replica, std::function<void()> effect) {
  const Time begin = replica.writes.empty() ? now_ : std::max(now_, replica.writes.back().done);
  const auto takes = nanoseconds(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(options_.disk_max.ns) + 1)));
  replica.writes.push_back({begin + takes, std::move(effect)});
  later(begin + takes - now_, [this, id = replica.id, life = replica.life] {
    Replica& writing = at(id);
    if (writing.raft == nullptr || writing.life != life) return;
    const auto done = std::move(writing.writes.front().effect);
    writing.writes.pop_front();
    done();
  });
}

void Group::after_writes(Replica& replica, std::function<void()> what) {
  if (replica.writes.empty()) return what();
  write(replica, std::move(what));
}

void Group::persist(Replica& replica, Index first, bool cut) {
  if (cut) {
    write(replica, [&replica, first] { replica.stored.resize(first.value - 1); });
  }
  for (Index index = first; index <= replica.raft->log().last(); ++index) {
    write(replica, [this, &replica, index, entry = replica.log[index.value - 1]] {
      ASSERT(replica.stored.size() + 1 == index.value);
      replica.stored.push_back(entry);
      replica.raft->persisted(index, entry.term);
      follow_up(replica.id);
    });
  }
}

bool Group::propose(MemberId to, std::string command) {
  Replica& replica = at(to);
  if (replica.raft == nullptr || !replica.raft->leads()) return false;
  const Index index = replica.raft->propose(static_cast<uint32_t>(command.size()));
  ASSERT(index.value == replica.log.size() + 1);
  replica.log.push_back({.term = replica.raft->term(), .command = std::move(command), .members = nullptr});
  persist(replica, index, false);
  follow_up(to);
  return true;
}

void Group::follow_up(MemberId id) {
  Replica& replica = at(id);
  end_sessions(replica);
  Raft::Output output = replica.raft->take(now_at(replica));
  if (output.again_at != Time::never()) {
    later(output.again_at - now_at(replica) + microseconds(1), [this, id] {
      if (at(id).raft != nullptr) follow_up(id);
    });
  }
  if (output.save) {
    write(replica, [&replica, ballot = *output.save] { replica.ballot = ballot; });
  }
  for (const Index index : output.own) {
    const EntryInfo& info = replica.raft->log().at(index);
    replica.log.push_back({.term = info.term, .command = {}, .members = info.members});
  }
  if (!output.own.empty()) persist(replica, output.own.front(), false);
  for (Request& request : output.requests) {
    after_writes(replica, [this, id, request = std::move(request)] { send(at(id), request); });
  }
  if (replica.raft->must_copy()) copy_state(replica);
  apply(replica);
  check(replica);
}

bool Group::passes(MemberId a, MemberId b) {
  return !cuts_.contains(std::minmax(a, b)) && rng_.below(100) >= options_.loss_percent;
}

Duration Group::delay() {
  return nanoseconds(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(options_.delay_max.ns) + 1)));
}

void Group::send(Replica& from, Request request) {
  if (auto* heartbeat = std::get_if<Heartbeat>(&request.what)) {
    ++heartbeats_;
    if (const auto found = from.sessions.find(request.to); found != from.sessions.end()) {
      heartbeat->session = found->second.id;
    }
  }
  std::visit([&](auto& asked) { deliver(from.id, request.to, std::move(asked), now_at(from)); }, request.what);
}

template <typename Asked>
void Group::deliver(MemberId from, MemberId to, Asked asked, Time sent) {
  const uint64_t life = at(from).life;
  // The sender gives up after a while, whoever has failed.
  const auto answered = std::make_shared<bool>(false);
  if constexpr (std::is_same_v<Asked, Append>) {
    later(milliseconds(200), [=, this] {
      Replica& sender = at(from);
      if (*answered || sender.raft == nullptr || sender.life != life) return;
      *answered = true;
      sender.raft->on_lost(to, asked);
      follow_up(from);
    });
  }
  if (!replicas_.contains(to) || !passes(from, to)) return;
  later(delay(), [=, this] {
    Replica& asks = at(to);
    if (asks.raft == nullptr) return;
    answer(asks, asked, [=, this](auto reply) {
      if (!passes(from, to)) return;
      later(delay(), [=, this] {
        Replica& sender = at(from);
        if (*answered || sender.raft == nullptr || sender.life != life) return;
        *answered = true;
        const Time here = now_at(sender);
        if constexpr (std::is_same_v<Asked, VoteRequest>) {
          sender.raft->on_reply(to, asked, reply, here);
        } else if constexpr (std::is_same_v<Asked, Append>) {
          sender.raft->on_reply(to, asked, sent, reply, here);
        } else {
          sender.raft->on_reply(to, asked, sent, reply);
        }
        follow_up(from);
      });
    });
    follow_up(to);
  });
}

void Group::answer(Replica& replica, const VoteRequest& asked, std::function<void(VoteReply)> reply) {
  const VoteReply says = replica.raft->on_request(asked, now_at(replica));
  follow_up(replica.id);
  after_writes(replica, [=] { reply(says); });
}

void Group::answer(Replica& replica, const Heartbeat& asked, std::function<void(HeartbeatReply)> reply) {
  const HeartbeatReply says = replica.raft->on_request(asked, now_at(replica));
  if (says.quiet) accept_session(replica, asked);
  follow_up(replica.id);
  after_writes(replica, [=] { reply(says); });
}

void Group::answer(Replica& replica, const Append& asked, std::function<void(AppendReply)> reply) {
  const Raft::Taken taken = replica.raft->on_request(asked, now_at(replica));
  if (taken.contradicts) fail(fmt::format("member {} can't go on with what it has applied", replica.id.value));
  if (taken.first != Index()) {
    if (taken.cut) replica.log.resize(taken.first.value - 1);
    // The leader is here, so is its log.
    const std::vector<Entry>& source = at(asked.from).log;
    for (Index index = taken.first; index <= asked.last(); ++index) {
      const EntryInfo& info = asked.entries[index - asked.prev - 1];
      const bool there = source.size() >= index.value && source[index.value - 1].term == info.term;
      replica.log.push_back({.term = info.term,
                             .command = there ? source[index.value - 1].command : std::string("gone"),
                             .members = info.members});
    }
    persist(replica, taken.first, taken.cut);
  }
  follow_up(replica.id);
  after_writes(replica, [=] { reply(taken.reply); });
}

// At once: how a state is copied while it changes is somebody else's business.
void Group::copy_state(Replica& to) {
  const Replica& from = at(to.raft->leader());
  if (from.raft == nullptr || cuts_.contains(std::minmax(to.id, from.id))) return;
  const Index base = from.applied;
  if (base <= to.raft->commit()) return;
  if (!to.writes.empty()) return;  // the next heartbeat asks again
  to.log.assign(from.log.begin(), from.log.begin() + static_cast<ptrdiff_t>(base.value));
  to.stored = to.log;
  to.stored_base = base;
  Members members = founders_;
  for (const Entry& entry : to.log) {
    if (entry.members) members = *entry.members;
  }
  to.applied = base;
  to.raft->restore(base, to.log.back().term, members);
}

void Group::apply(Replica& replica) {
  Raft& raft = *replica.raft;
  const Index until = std::min(raft.commit(), Index(replica.stored.size()));
  for (Index index = replica.applied + 1; index <= until; ++index) {
    const Entry& entry = replica.log[index.value - 1];
    if (committed_.size() < index.value) {
      committed_.push_back(entry);
    } else if (!(committed_[index.value - 1] == entry)) {
      fail(fmt::format("member {} takes another entry for committed at {}", replica.id.value, index.value));
    }
    replica.applied = index;
    raft.applied(index);
  }
  if (raft.role() == Role::leader) acknowledged_ = std::max(acknowledged_, replica.applied);
}

void Group::check(const Replica& replica) {
  const Raft& raft = *replica.raft;
  if (raft.role() == Role::leader) {
    const auto [known, added] = leaders_.try_emplace(raft.term(), replica.id);
    if (known->second != replica.id) fail(fmt::format("term {} has two leaders", raft.term().value));
  }
  if (raft.may_read(now_at(replica)) && replica.applied < acknowledged_) {
    fail(fmt::format("member {} may read, has applied {}, and {} is acknowledged", replica.id.value,
                     replica.applied.value, acknowledged_.value));
  }
}

MemberId Group::leader() const {
  MemberId found;
  Term term;
  for (const auto& [id, replica] : replicas_) {
    if (replica.raft == nullptr || replica.raft->role() != Role::leader || replica.raft->term() < term) continue;
    found = id;
    term = replica.raft->term();
  }
  return found;
}

bool Group::run_until(const std::function<bool()>& done, Duration limit) {
  const Time end = now_ + limit;
  while (!failure_ && !done()) {
    if (events_.empty() || events_.begin()->first.first > end) {
      now_ = end;
      return false;
    }
    auto event = events_.extract(events_.begin());
    now_ = event.key().first;
    event.mapped()();
    // Reads may come at any time.
    for (const auto& [id, replica] : replicas_) {
      if (replica.raft != nullptr) check(replica);
    }
  }
  return !failure_;
}

void Group::run(Duration time) {
  (void)run_until([] { return false; }, time);
}

std::string Group::status() const {
  std::string text;
  for (const auto& [id, replica] : replicas_) {
    if (replica.raft == nullptr) {
      text += fmt::format("{}: down\n", id.value);
      continue;
    }
    const Raft& raft = *replica.raft;
    constexpr std::array kRoles = {"follows", "is a candidate", "leads"};
    text += fmt::format("{}: term {}, {}", id.value, raft.term().value, kRoles[static_cast<size_t>(raft.role())]);
    if (raft.role() == Role::follower)
      text += raft.leader() == MemberId() ? " nobody" : fmt::format(" {}", raft.leader().value);
    if (raft.is_quiet()) text += ", quiet";
    text += fmt::format(", log to {}, applied to {}:", raft.log().last().value, replica.applied.value);
    for (size_t i = 0; i < replica.applied.value; ++i) {
      if (!replica.log[i].command.empty()) text += " " + replica.log[i].command;
    }
    const Members& members = raft.log().members();
    if (!(members == founders_)) text += fmt::format(" ({})", names_of(members));
    text += '\n';
  }
  return text;
}

}  // namespace cairn::raft
