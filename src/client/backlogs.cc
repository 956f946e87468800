#include "client/backlogs.h"

namespace cairn::client {

void Backlogs::note_progress(const control::ReplicaEntry& place, Time now) {
  if (const auto at = map_.locate(place)) moving_until_[{at->node, at->poll_group}] = now + kLongestSilence;
}

bool Backlogs::is_moving(const control::ReplicaEntry& place, Time now) const {
  const auto at = map_.locate(place);
  if (!at) return false;
  const auto found = moving_until_.find({at->node, at->poll_group});
  return found != moving_until_.end() && now < found->second;
}

Semaphore* Backlogs::window_of(const control::ReplicaEntry& place, Loop& loop) {
  const auto at = map_.locate(place);
  if (!at || !is_moving(place, loop.now())) return nullptr;
  return &windows_.try_emplace({at->node, at->poll_group}, loop, kWindowBytes).first->second;
}

}  // namespace cairn::client
