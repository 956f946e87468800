// The replicas on a device that has gone back to an earlier state. They include those that it got after that state:
// such a replica opens like a new one, but its group has counted on it.
#include <algorithm>

#include "replica/group_host.h"

namespace cairn::replica {

void GroupHost::distrust(Id128 device, uint64_t epoch) {
  distrusted_[device] = {.epoch = epoch};
  for (const auto& [id, copy] : groups_) {
    if (copy.place.device == device && copy.group->raft() != nullptr) copy.group->raft()->abstain();
  }
}

bool GroupHost::is_distrusted(Id128 device, engine::GroupId group) const {
  const auto found = distrusted_.find(device);
  return found != distrusted_.end() && (!found->second.groups || found->second.groups->contains(group));
}

bool GroupHost::has_caught_up(Id128 device) {
  const auto found = distrusted_.find(device);
  if (found == distrusted_.end()) return true;
  if (map_.epoch < found->second.epoch) return false;
  std::set<engine::GroupId> behind;
  for (engine::GroupId id; id.value < map_.group_count(); ++id) {
    const control::GroupEntry& entry = map_.groups[id.value];
    const auto place = std::ranges::find(entry.replicas, device, &control::ReplicaEntry::device);
    if (map_.is_coded(id) || place == entry.replicas.end() || find_shard(*place) == nullptr) continue;
    if (!entry.replicated()) {
      // It has nothing to catch up with, so a recovery must accept the loss.
      if (is_distrusted(device, id) && entry.recovered <= found->second.epoch) behind.insert(id);
      continue;
    }
    const Group* group = own_at(id, *place);
    const RaftLog* log = group == nullptr ? nullptr : group->raft();
    if (is_distrusted(device, id) && (log == nullptr || log->raft().abstains())) behind.insert(id);
  }
  found->second.groups = std::move(behind);
  if (!found->second.groups->empty()) return false;
  distrusted_.erase(found);
  return true;
}

}  // namespace cairn::replica
