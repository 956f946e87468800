#include "file/chunk_grants.h"

#include <algorithm>

#include "control/placement.h"

namespace cairn::file {

Id128 family_of_chunk(Id128 chunk) {
  const auto id = control::VersionedChunk::of(chunk);
  return control::VersionedChunk{.tag = id.tag, .family = id.family}.id();
}

void ChunkGrants::note(const Request& request, const Reply& reply, Time arrived, Time now) {
  if (!reply.ok() || reply.chunk.step == ChunkPlan::Step::none) return;
  // The source of a copy is of the same family.
  families_[{request.file_system, family_of_chunk(reply.chunk.id)}] = now + kChunkWriteTime;
  if (std::holds_alternative<op::BeginRead>(request.operation)) return;
  writable_[{request.file_system, reply.chunk.id}] = now + kChunkWriteTime;
  // The write may have been planned before the snapshot, although its response comes later.
  const auto snapshot = snapshots_.find(request.file_system);
  if (snapshot != snapshots_.end() && arrived <= snapshot->second.created)
    snapshot->second.writable_until = now + kChunkWriteTime;
}

void ChunkGrants::note_snapshot(Id128 file_system, Time now) {
  Time until = now;
  for (const auto& [chunk, expiry] : writable_) {
    if (chunk.first == file_system) until = std::max(until, expiry);
  }
  snapshots_[file_system] = {.created = now, .writable_until = until};
}

bool ChunkGrants::may_change_snapshot(Id128 file_system, Time now) const {
  const auto snapshot = snapshots_.find(file_system);
  return snapshot != snapshots_.end() && now < snapshot->second.writable_until;
}

ChunkRights ChunkGrants::rights(Id128 file_system, Id128 chunk, Time now) const {
  ChunkRights rights{.owns_family = static_cast<uint8_t>(families_.contains({file_system, family_of_chunk(chunk)}))};
  if (const auto found = writable_.find({file_system, chunk}); found != writable_.end() && found->second > now)
    rights.writable_ms = static_cast<uint32_t>((found->second - now).ms());
  return rights;
}

void ChunkGrants::expire(Time now) {
  for (Expiries* all : {&families_, &writable_})
    std::erase_if(*all, [now](const auto& one) { return one.second <= now; });
  std::erase_if(snapshots_, [now](const auto& one) { return one.second.writable_until + kChunkWriteTime <= now; });
}

}  // namespace cairn::file
