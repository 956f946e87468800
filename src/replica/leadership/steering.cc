#include "replica/leadership/steering.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "control/splits.h"

namespace cairn::replica {
namespace {

using raft::MemberId;

constexpr uint64_t kCaughtUpEntries = 256;  // behind the commit index
constexpr Duration kResponsive = milliseconds(600);
// The preferred replica must have answered for so long, and gets the leadership at most once in the second time: one
// that keeps losing it mustn't cost a failover every few seconds.
constexpr Duration kSteadyTime = seconds(3);
constexpr Duration kReturnInterval = seconds(15);
constexpr Duration kHandOverInterval = seconds(2);

bool is_caught_up(const RaftLog& log, MemberId member) {
  if (member == log.raft().self()) return true;
  const raft::Progress* progress = log.raft().progress(member);
  return progress != nullptr && progress->state == raft::Progress::State::stream && !progress->silent &&
         progress->fit_since != Time::never() && log.now() < progress->confirmed + kResponsive &&
         progress->match + kCaughtUpEntries >= log.raft().commit();
}

bool has_members_of(const raft::Members& members, const control::GroupEntry& entry) {
  size_t wanted = 0;
  for (const uint32_t member : entry.members) {
    if (entry.is_leaving(member)) continue;
    if (!members.votes(MemberId(member))) return false;
    ++wanted;
  }
  return members.map_epoch == entry.epoch && members.learners.empty() && members.voters.size() == wanted;
}

// The membership after the next step.
raft::Members next_members(const RaftLog& log, const control::GroupEntry& entry) {
  const raft::Members& now = log.raft().log().members();
  raft::Members next{.voters = {}, .leaving = {}, .learners = {}, .map_epoch = entry.epoch, .last_hash = now.last_hash};
  for (const uint32_t number : entry.members) {
    const MemberId member(number);
    if (entry.is_leaving(number)) continue;
    // Who is new learns first, so that a quorum never waits for a copy. Writes are admitted without regard to a
    // learner's space, so it may be unable to take the entries that it lacks.
    const bool may_vote =
        is_caught_up(log, member) && (member == log.raft().self() || log.has_room_to_catch_up(member));
    (now.votes(member) || may_vote ? next.voters : next.learners).push_back(member);
  }
  // Where space is short, a follower may never take the entries that it still lacks; a quorum mustn't depend on it.
  const bool is_short = !log.followers_have_room(0);
  const auto caught_up = [&log, is_short](MemberId member) {
    if (!is_caught_up(log, member)) return false;
    if (member == log.raft().self()) return true;
    return is_short ? log.raft().progress(member)->match >= log.raft().commit() : log.has_room_to_catch_up(member);
  };
  const bool has_quorum = 2 * static_cast<size_t>(std::ranges::count_if(next.voters, caught_up)) > next.voters.size();
  const bool stays = std::ranges::find(next.voters, log.raft().self()) != next.voters.end();
  // A leader that removed itself would leave the group to an election timeout.
  if (!next.learners.empty() || !has_quorum || !stays) {
    next.voters.insert(next.voters.end(), now.voters.begin(), now.voters.end());
  }
  std::ranges::sort(next.voters);
  next.voters.erase(std::ranges::unique(next.voters).begin(), next.voters.end());
  std::ranges::sort(next.learners);
  return next;
}

// Two voters stop when either fails, so a group on its way from one to three or more skips that step. Returns the
// member that stays a learner.
MemberId keep_sole_voter(const RaftLog& log, const control::GroupEntry& entry, raft::Members& next) {
  const MemberId self = log.raft().self();
  if (next.voters.size() != 2 || entry.is_leaving(self.value)) return {};
  if (log.corrupt_keys().has_local()) return {};  // only a voter can take over and serve them
  const MemberId other = next.voters[next.voters.front() == self ? 1 : 0];
  next.voters = {self};
  next.learners.insert(std::ranges::upper_bound(next.learners, other), other);
  return other;
}

bool is_move_within_node(const control::ClusterMap& map, const control::GroupEntry& entry) {
  std::vector<Id128> nodes;
  for (size_t i = 0; i < entry.members.size(); ++i) {
    if (entry.members[i] == entry.replaced || entry.members[i] == entry.last_member)
      nodes.push_back(map.find_device(entry.replicas[i].device)->node);
  }
  return nodes.size() == 2 && nodes.front() == nodes.back();
}

bool can_another_voter_lead(const RaftLog& log, const control::GroupEntry& entry) {
  return std::ranges::any_of(log.raft().log().members().voters, [&](MemberId member) {
    const raft::Progress* progress = log.raft().progress(member);
    return member != log.raft().self() && !entry.is_leaving(member.value) && !log.is_demoted(member) &&
           progress != nullptr && progress->state == raft::Progress::State::stream && !progress->silent &&
           progress->may_lead;
  });
}

// A node with two of four votes would stop the group by failing. So a replica's replacement on the same node gets its
// vote in the joint change that removes the replica. Returns the member that stays a learner until then.
MemberId defer_second_vote(const RaftLog& log, const control::ClusterMap& map, const control::GroupEntry& entry,
                           raft::Members& next) {
  const raft::Members& now = log.raft().log().members();
  const MemberId replaced(entry.replaced);
  const MemberId replacement(entry.last_member);
  if (now.voters.size() < 3) return {};
  if (!now.votes(replaced) || now.votes(replacement) || !next.votes(replacement)) return {};
  if (!std::ranges::includes(next.voters, now.voters) || !is_move_within_node(map, entry)) return {};
  if (entry.is_leaving(log.raft().self().value) && !can_another_voter_lead(log, entry)) return {};
  std::erase(next.voters, replacement);
  next.learners.insert(std::ranges::upper_bound(next.learners, replacement), replacement);
  return replacement;
}

// The child that the group has yet to split off. After a recovery it may lack several splits; the oldest comes first.
std::optional<engine::GroupId> next_child(const control::ClusterMap& map, engine::GroupId group, uint32_t last_hash) {
  const auto latest = control::latest_child(map, group);
  if (!latest || map.find_group(*latest)->range.first > last_hash) return std::nullopt;
  if (map.find_group(group)->recovered == 0) return latest;
  for (engine::GroupId child = group + 1; child < *latest; ++child) {
    const control::GroupEntry& entry = *map.find_group(child);
    if (entry.split_epoch != 0 && entry.parent == group && entry.range.first <= last_hash) return child;
  }
  return latest;
}

void place_leader(RaftLog& log, const control::GroupEntry& entry) {
  const MemberId self = log.raft().self();
  const MemberId preferred(entry.members.front());
  const bool available = preferred != self && !log.is_demoted(preferred) && !entry.is_leaving(preferred.value) &&
                         log.raft().log().members().votes(preferred) && is_caught_up(log, preferred);
  const bool listed = std::ranges::find(entry.members, self.value) != entry.members.end();
  if (!listed || entry.is_leaving(self.value)) {
    if (log.now() < log.transferred_at() + kHandOverInterval) return;
    if (!available || !log.transfer(preferred)) (void)log.hand_over(entry.leaving);
  } else if (available && log.raft().progress(preferred)->fit_since + kSteadyTime <= log.now() &&
             log.transferred_at() + kReturnInterval <= log.now()) {
    (void)log.transfer(preferred);
  }
}

}  // namespace

void steer(RaftLog& log, const control::ClusterMap& map, engine::GroupId group) {
  const control::GroupEntry& entry = *map.find_group(group);
  log.follow_recovery(entry);
  if (!log.leads() || !entry.replicated()) return;
  const raft::Members& now = log.raft().log().members();
  const bool is_older = entry.epoch < now.map_epoch && !log.raft().has(raft::PlantedBug::older_map_sets_members);
  if (is_older || now.is_joint() || log.raft().log().members_since() > log.raft().commit()) return;
  if (now.last_hash != log.state().members.last_hash) return;  // a split is being applied
  if (!has_members_of(now, entry)) {
    // Before any later change of members, because the child begins with those that the parent had.
    if (const auto child = next_child(map, group, now.last_hash)) {
      const control::GroupEntry* split_off = map.find_group(*child);
      (void)log.split(*child, split_off->range.first, split_off->split_epoch);
      return;
    }
    raft::Members next = next_members(log, entry);
    const bool grows_from_one = now.voters.size() == 1 && map.rule_of(group).replicas >= 3;
    log.set_standby(grows_from_one ? keep_sole_voter(log, entry, next) : defer_second_vote(log, map, entry, next));
    if (next != now) {
      (void)log.change_members(std::move(next.voters), std::move(next.learners), entry.epoch);
      return;
    }
  }
  place_leader(log, entry);
}

}  // namespace cairn::replica
