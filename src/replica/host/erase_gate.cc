#include "replica/host/erase_gate.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "control/sets.h"
#include "reactor/backoff.h"
#include "replica/group_host.h"
#include "replica/solo_log.h"

namespace cairn::replica {
namespace {

constexpr uint32_t kAuditsPerReactor = 4;
constexpr Duration kShortestAuditPause = milliseconds(20);
constexpr Duration kLongestAuditPause = seconds(2);
// Longer than an election, and than a new map takes to spread.
constexpr Duration kAuditBlockedAfter = seconds(5);

KeptCopy describe_copy(const control::ReplicaEntry& place, const Group& copy) {
  KeptCopy kept{.group = copy.id(), .place = place};
  Result<ReplicaState> state = ReplicaState::decode(copy.shard().group_state(copy.id()));
  if (!state || !copy.status().health) return kept;
  const engine::Index applied = copy.shard().applied_index(copy.id());
  const engine::Term term = copy.shard().applied_term(copy.id());
  const bool has_log = applied != state->begin_local;
  // Such entries belong to a catch-up, or to an erasure that a crash has interrupted.
  if (has_log && (state->copying || term == SoloLog::kCopyTerm)) return kept;
  if (state->copying && state->begin == raft::Index()) return kept;
  kept.last_index = state->of_group(applied);
  kept.last_term = has_log ? raft::Term(term.value) : state->begin_term;
  kept.state = *std::move(state);
  return kept;
}

// A finished rebuild leaves out only the stripes that a loss has left with too few fragments.
bool owner_may_lack_fragments(const control::ClusterMap& map, engine::GroupId position) {
  const control::GroupEntry& entry = *map.find_group(position);
  return entry.rebuilding || std::ranges::any_of(control::set_of(map, position), [&](engine::GroupId other) {
           return map.find_group(other)->lost_chunks >= entry.placed;
         });
}

}  // namespace

bool EraseGate::is_listed(engine::GroupId group, const control::ReplicaEntry& place) const {
  return std::ranges::count(host_.map().find_group(group)->replicas, place) > 0;
}

// A recovery has named the loss of all of the group, and restarts it at this place.
bool EraseGate::is_given_up(engine::GroupId group, const control::ReplicaEntry& place) const {
  const control::GroupEntry& entry = *host_.map().find_group(group);
  return entry.survivor != 0 && entry.lost_chunks == entry.recovered && entry.replicas.front() == place;
}

std::optional<EraseGate::Verdict> EraseGate::verdict_of_map(const Case& one) const {
  const control::ClusterMap& map = host_.map();
  const KeptCopy& kept = one.kept;
  const control::GroupEntry& entry = *map.find_group(kept.group);
  if (map.pools[entry.pool.value].removed) return Verdict::erase;
  if (!is_listed(kept.group, kept.place)) return std::nullopt;
  const bool is_survivor = kept.state && kept.state->self.value == entry.survivor;
  // Fragments never change. A catch-up keeps its own values for the keys that the leader can't read.
  if (is_survivor || map.is_coded(kept.group)) return Verdict::reuse;
  if (one.meets_corrupt_keys && entry.survivor == 0) return Verdict::reuse;
  return std::nullopt;
}

CopyAudit::Options EraseGate::audit_options(const Case& one, engine::GroupId group) const {
  // A child's replica at this place waits for its parent's copy to go, and may be needed for a quorum.
  if (group != one.kept.group) return {.any_replica = is_listed(group, one.kept.place)};
  CopyAudit::Options options{.keys = one.has_keys};
  if (!one.kept.state) return options;
  const auto [index, term] = one.kept.state->terms.latest();
  // A recovery has named the loss of earlier entries.
  if (term < first_term_after(host_.map().find_group(group)->recovered)) return options;
  options.index = index;
  options.term = term;
  return options;
}

// Each child then has a copy of its own, which it can reuse. The oldest child has the highest range.
Task<Result<void>> EraseGate::split_position(Case* one, std::set<engine::GroupId> groups) {
  std::set<engine::GroupId> children;
  for (engine::GroupId group : groups) {
    while (group > one->kept.group && host_.map().find_group(group)->parent != one->kept.group)
      group = host_.map().find_group(group)->parent;
    if (group > one->kept.group) children.insert(group);
  }
  for (const engine::GroupId child : children) {
    const uint32_t first_hash = host_.map().range_of(child).first;
    one->splitting = true;
    one->copy->follow_range(first_hash - 1, false);
    CO_TRY(co_await one->copy->split_alone(child, first_hash));
  }
  if (std::exchange(one->splitting, false)) on_split_();
  co_return Result<void>();
}

Task<Result<void>> EraseGate::find_groups(Case* one, CancelToken token) {
  const engine::GroupId id = one->kept.group;
  while (one->group_count != host_.map().group_count()) {
    const uint32_t count = host_.map().group_count();
    std::set<engine::GroupId> groups = co_await groups_of_chunks(&host_, &one->copy->shard(), id);
    if (host_.map().is_coded(id)) {
      CO_TRY(co_await split_position(one, groups));
      std::erase_if(groups, [id](engine::GroupId group) { return group != id; });
    } else {
      const auto keys = co_await one->copy->copy_keys({.max_items = 1, .keys_only = true}, token);
      one->has_keys = keys ? !keys->items.empty() : one->copy->shard().health().has_value();
      if (one->has_keys) groups.insert(id);
    }
    for (const engine::GroupId group : groups) one->audits.try_emplace(group, host_, one->copy->shard(), group);
    one->group_count = count;
  }
  co_return Result<void>();
}

Task<Result<void>> EraseGate::audit(Case* one, CancelToken token) {
  Result<void> outcome;
  bool meets_corrupt_keys = false;
  for (auto& [group, audit] : one->audits) {
    if (is_given_up(group, one->kept.place)) continue;
    const uint64_t repaired_before = audit.repaired_pages();
    const CopyAudit::Options options = audit_options(*one, group);
    Result<void> done = co_await audit.run(options, token);
    if (audit.repaired_pages() > repaired_before)
      LOG(warn, "group {}: a dropped copy has repaired {} pages", group.value,
          audit.repaired_pages() - repaired_before);
    if (group == one->kept.group)
      one->kept.diverged =
          options.index != raft::Index() && !done && (one->kept.diverged || done.code() == Errc::condition_failed);
    if (!done) meets_corrupt_keys = outcome && done.code() == Errc::corrupt && audit.has_passed_chunks();
    if (done && host_.map().is_coded(group) && owner_may_lack_fragments(host_.map(), group)) {
      done = Error(Errc::unavailable, "the node is starting or stopping");
      if (salvage_) done = co_await salvage_(&one->copy->shard(), group, token);
    }
    // This comes last, because the drain of a wiped device may need the repairs and fragments.
    if (done) done = audit.require_durable_copy();
    if (outcome) outcome = std::move(done);
  }
  one->meets_corrupt_keys = meets_corrupt_keys;
  co_return outcome;
}

Task<Result<EraseGate::Verdict>> EraseGate::decide(Case* one, CancelToken token) {
  Loop& loop = host_.loop();
  Time blocked_at = Time::never();
  for (Backoff backoff(loop, {kShortestAuditPause, kLongestAuditPause}, Time::never(), token);;) {
    Result<void> done = co_await find_groups(one, token);
    if (done) {
      if (const auto verdict = verdict_of_map(*one)) co_return *verdict;
      if (one->audits.empty()) co_return Verdict::erase;
      if (running_audits_ == kAuditsPerReactor) {
        CO_TRY(co_await backoff.wait());
        continue;
      }
      ++running_audits_;
      done = co_await audit(one, token);
      --running_audits_;
    }
    if (done && one->group_count == host_.map().group_count()) co_return verdict_of_map(*one).value_or(Verdict::erase);
    blocked_at = std::min(blocked_at, loop.now() + kAuditBlockedAfter);
    if (!done && (loop.now() >= blocked_at || one->kept.diverged)) one->kept.obstacle = done.error().to_string();
    CO_TRY(co_await backoff.wait());
  }
}

Task<Result<EraseGate::Verdict>> EraseGate::pass(control::ReplicaEntry place, Group* copy, CancelToken token) {
  const control::ClusterMap& map = host_.map();
  // A group without redundancy moves by reading all of its only copy, just before the map changes.
  const bool is_redundant = map.is_coded(copy->id()) || map.find_group(copy->id())->replicated();
  if (!is_redundant || host_.peers()->bug() == raft::PlantedBug::erase_without_audit) {
    co_await copy->quiet();
    co_return Verdict::erase;
  }
  const auto one = cases_.insert(cases_.end(), {.kept = describe_copy(place, *copy), .copy = copy});
  co_await host_.loop().yield();  // The host may be in the middle of changing its groups.
  co_await copy->quiet();
  const Result<Verdict> verdict = co_await decide(&*one, token);
  cases_.erase(one);
  co_return verdict;
}

std::vector<KeptCopy> EraseGate::kept() const {
  std::vector<KeptCopy> copies;
  copies.reserve(cases_.size());
  for (const Case& one : cases_) {
    KeptCopy& copy = copies.emplace_back(one.kept);
    if (std::ranges::any_of(one.audits, [](const auto& item) { return item.second.is_advancing(); }))
      copy.obstacle.clear();
  }
  return copies;
}

bool EraseGate::is_splitting(const control::ReplicaEntry& place, engine::GroupId group) const {
  return std::ranges::any_of(
      cases_, [&](const Case& one) { return one.splitting && one.kept.place == place && one.kept.group == group; });
}

}  // namespace cairn::replica
