// Turns the records and chunks of a snapshot into the entries of a backup, in memory that does not grow with it.
#pragma once

#include <cstdint>
#include <functional>

#include "backup/driver.h"
#include "file/snapshots/snapshot_scan.h"
#include "mem/buf_chain.h"

namespace cairn::backup::files {

struct CaptureSource {
  file::RecordScan records{};
  // With a base, the tree has exactly that snapshot from the upload's position on.
  file::SnapshotScan::Snapshots snapshots{};
  uint64_t last_loss = 0;  // of the pool; a checkpoint from before it is not resumed
  std::function<Task<Result<mem::BufChain>>(Id128 chunk, uint32_t offset, uint32_t length)> read_chunk{};
  // Fails unless all that has been read so far is valid.
  std::function<Task<Result<void>>()> validate{};
};

// Leaves Captured::attributes empty. Errors: corrupt, if the snapshot has lost records or chunks.
Task<Result<Captured>> capture_snapshot(Loop& loop, CaptureSource source, Upload upload, Progress* progress);

}  // namespace cairn::backup::files
