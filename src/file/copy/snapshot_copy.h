// Fills an empty file system from a snapshot of another, a part at a time. The destination's labels hold the progress,
// so any node can go on with it.
#pragma once

#include <string>

#include "file/catalog.h"

namespace cairn::file {

// "FILE_SYSTEM@SNAPSHOT".
inline constexpr const char* kCopyOfLabel = "cairn/copy-of";
// Only while the copy is incomplete: the source's ID, the snapshot's number and a CopyPosition.
inline constexpr const char* kCopyPositionLabel = "cairn/copy-position";

struct SnapshotCopy {
  std::string source{};
  std::string snapshot{};
  std::string destination{};
  Duration work_time{};  // after which this part ends; the deadline must leave time for one more step
};

// Returns whether the copy is complete. Errors: not_found, for either file system or the snapshot; condition_failed, if
// the destination has exports or other files; no_space, also for its quota; busy, if two parts have overlapped.
Task<Result<bool>> continue_copy(FileClient& files, SnapshotCopy copy, client::CallContext context);

}  // namespace cairn::file
