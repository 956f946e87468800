// SurvivorSearch: finds the surviving versions of missing chunks. After a loss, a chunk in the deletion queue can be
// the only copy of a file's data: docs/design/recovery.md.
#pragma once

#include <cstdint>

#include "file/leader/missing_chunks.h"
#include "file/leader/worker_context.h"

namespace cairn::file {

class SurvivorSearch {
 public:
  // `found` belongs to the namespace, so that the next worker need not search again.
  SurvivorSearch(WorkerContext& worker, MissingChunks& found) : worker_(worker), found_(found) {}

  // The search runs once for each loss, and must precede is_survivor().
  Task<Result<void>> find_missing_chunks();
  // Whether a file or snapshot refers to a missing version of this chunk.
  Task<Result<bool>> is_survivor(Id128 chunk);

 private:
  Task<Result<void>> probe_references(char kind);
  Task<void> note_if_missing(ChunkReference reference);
  Task<Result<bool>> is_missing(Id128 chunk);
  Task<Result<bool>> is_referenced(ChunkReference reference);
  uint64_t last_loss_affecting(Id128 chunk) const;

  WorkerContext& worker_;
  MissingChunks& found_;
};

}  // namespace cairn::file
