#include "file/chunk_grants.h"

#include "control/placement.h"

namespace cairn::file {

Id128 family_of_chunk(Id128 chunk) {
  const auto id = control::VersionedChunk::of(chunk);
  return control::VersionedChunk{.tag = id.tag, .family = id.family}.id();
}

void ChunkGrants::note(const Request& request, const Reply& reply, Time now) {
  if (!reply.ok() || reply.chunk.step == ChunkPlan::Step::none) return;
  // The source of a copy is of the same family.
  families_[{request.file_system, family_of_chunk(reply.chunk.id)}] = now + kChunkWriteTime;
  if (!std::holds_alternative<op::BeginRead>(request.operation))
    writable_[{request.file_system, reply.chunk.id}] = now + kChunkWriteTime;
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
}

}  // namespace cairn::file
