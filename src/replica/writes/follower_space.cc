#include "replica/writes/follower_space.h"

#include "engine/geometry.h"

namespace cairn::replica {
namespace {

// Each entry may begin a unit.
uint64_t bytes_to_come(const raft::Raft& raft, const raft::Progress& follower) {
  return follower.bytes + (raft.log().last() - follower.match) * engine::kUnitBytes;
}

bool follower_keeps_up(const raft::Progress* progress) {
  return progress != nullptr && !progress->silent && progress->state != raft::Progress::State::copy;
}

}  // namespace

Result<void> FollowerSpace::admits(const raft::Raft& raft, uint64_t bytes, const Clock& clock) const {
  const raft::Members& members = raft.log().members();
  for (const auto& [member, room] : free_bytes_) {
    const raft::Progress* progress = raft.progress(member);
    if (progress == nullptr) continue;
    if (room > bytes + bytes_to_come(raft, *progress) || !members.votes(member)) continue;
    const Time now = clock.now();
    const bool is_needed = members.agreed<int>([&](raft::MemberId other) {
      const raft::Progress* its = raft.progress(other);
      const bool responds = follower_keeps_up(its) && now < its->confirmed + responsive_for_;
      return other == raft.self() || (other != member && responds) ? 1 : 0;
    }) == 0;
    if (!is_needed && !follower_keeps_up(progress)) continue;
    if (room <= bytes) {
      return Error(Errc::no_space, "the shard of another replica is full: delete data or add a device");
    }
    if (is_needed || now < progress->confirmed + responsive_for_) {
      return Error(Errc::busy, "another replica is nearly full");
    }
  }
  return {};
}

bool FollowerSpace::can_catch_up(const raft::Raft& raft, raft::MemberId member) const {
  const raft::Progress* progress = raft.progress(member);
  const auto room = free_bytes_.find(member);
  if (progress == nullptr || room == free_bytes_.end()) return false;
  return progress->match >= raft.commit() || room->second > bytes_to_come(raft, *progress);
}

}  // namespace cairn::replica
