// What splits mean for the groups of a reactor.
//
// Invariant: no two groups on a shard have chunks of the same range. So a child is opened only once its ancestors on
// that shard have given its range away or are gone. If none of them has founded it, it begins empty and is copied.
#include <utility>
#include <vector>

#include "base/log.h"
#include "control/splits.h"
#include "replica/group_host.h"

namespace cairn::replica {
namespace {

constexpr Duration kSplitAloneRetry = seconds(1);

bool has_begun(const engine::Shard& shard, engine::GroupId group) {
  return shard.last_index(group) != engine::Index() || shard.split_children().contains(group);
}

control::ReplicaEntry place_of(const GroupHost::ShardRef& ref) { return {.device = ref.device, .shard = ref.number}; }

}  // namespace

Group* GroupHost::own_at(engine::GroupId group, const control::ReplicaEntry& place) const {
  const auto found = find_copy(group, [&](const Copy& copy) { return copy.place == place; });
  return found != groups_.end() ? found->second.group.get() : nullptr;
}

std::optional<engine::GroupId> GroupHost::pending_child(const ShardRef& ref, engine::GroupId group) const {
  const auto child = control::latest_child(map_, group);
  if (!child) return std::nullopt;
  // Neither of the two moves before the split is durable, and a move or a conversion changes the entry. A position may
  // be replaced while its shard is away, so each shard that gets it splits once, perhaps with nothing to give.
  const control::GroupEntry& entry = *map_.find_group(*child);
  if (!map_.is_coded(group) && (!belongs(*child, place_of(ref)) || entry.epoch != entry.split_epoch))
    return std::nullopt;
  // It stays pending on a fenced shard, whose groups a drain can still copy. A missing device shows no group as begun.
  if (!ref.shard->health() && !has_begun(*ref.shard, group)) return std::nullopt;
  if (unflushed_splits_.contains({ref.device, ref.number, *child})) return child;
  if (has_begun(*ref.shard, *child)) return std::nullopt;
  // A child that is open has come here before its parent, except on a fenced shard: there it opens without the split.
  return own_at(*child, place_of(ref)) != nullptr && ref.shard->health() ? std::nullopt : child;
}

void GroupHost::follow_range(const ShardRef& ref, Group& group) const {
  if (group.replicated()) return;
  group.follow_range(map_.range_of(group.id()).last, pending_child(ref, group.id()).has_value());
}

bool GroupHost::is_stray(const ShardRef& ref, engine::GroupId group) const {
  return ref.shard->split_children().contains(group) && map_.find_group(group) != nullptr &&
         !belongs(group, place_of(ref)) && !opened_.contains({ref.device, ref.number, group});
}

bool GroupHost::waits_for_split(const ShardRef& ref, engine::GroupId group) const {
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry->split_epoch == 0 || !ref.shard->health()) return false;
  const control::ReplicaEntry place = place_of(ref);
  if (const Group* parent = own_at(entry->parent, place)) {
    if (parent->raft() != nullptr && parent->raft()->splitting() == group) return true;
    if (!parent->replicated() && pending_child(ref, entry->parent) == group) return true;
  }
  if (gate_.is_splitting(place, entry->parent)) return true;
  if (has_begun(*ref.shard, group)) return false;
  for (; entry->split_epoch != 0; entry = map_.find_group(entry->parent)) {
    const Group* ancestor = own_at(entry->parent, place);
    if (ancestor == nullptr) {
      if (belongs(entry->parent, place) || is_retiring(place, entry->parent) || leftovers_.has(place, entry->parent) ||
          is_stray(ref, entry->parent))
        return true;
    } else if (ancestor->replicated()) {
      const RaftLog* log = ancestor->raft();
      if (log == nullptr || log->state().copying || log->state().members.last_hash >= entry->range.first) return true;
    }
  }
  return false;
}

Task<void> GroupHost::settle_splits() {
  for (size_t i = 0; i < shards_.size(); ++i) {
    const ShardRef ref = shards_[i];
    for (const engine::GroupId child : std::set(ref.shard->split_children())) {
      if (!is_stray(ref, child) || waits_for_split(ref, child)) continue;
      leftovers_.add(place_of(ref), co_await open_group(ref, child, As::copy));
    }
  }
  // Side by side, so that they share their checkpoints.
  Scope splits(loop_);
  std::vector<std::tuple<ShardRef, engine::GroupId, engine::GroupId>> wanted;
  for (const auto& [id, copy] : groups_) {
    const ShardRef* ref = copy.group->split_pending() ? find_shard(copy.place) : nullptr;
    if (ref == nullptr || !ref->shard->health()) continue;
    if (const auto child = pending_child(*ref, id)) wanted.emplace_back(*ref, id, *child);
  }
  for (const auto& [ref, parent, child] : wanted) splits.spawn(&GroupHost::split_alone, this, ref, parent, child);
  co_await splits.join();
}

Task<void> GroupHost::split_alone(ShardRef ref, engine::GroupId parent, engine::GroupId child) {
  Group* group = own_at(parent, place_of(ref));
  if (group == nullptr) co_return;
  unflushed_splits_.emplace(ref.device, ref.number, child);
  const Result<void> split = co_await group->split_alone(child, map_.range_of(child).first);
  if (split) {
    unflushed_splits_.erase({ref.device, ref.number, child});
    if (!belongs(child, place_of(ref))) begin_settling();  // it is a stray
  } else if (!scope_.token().cancelled()) {
    LOG(warn, "group {} can't be split now: {}", parent.value, split.error().to_string());
    settle_at_ = loop_.now() + kSplitAloneRetry;
  }
  if (Group* still_here = own_at(parent, place_of(ref))) follow_range(ref, *still_here);
}

}  // namespace cairn::replica
