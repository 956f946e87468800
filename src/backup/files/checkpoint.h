// RestoreCheckpoint: how far a restore has come. Every request is durable when it returns, so nothing needs a flush.
#pragma once

#include <cstdint>
#include <string>
#include <tuple>

#include "backup/files/format.h"
#include "backup/state_cell.h"

namespace cairn::backup::files {

struct RestorePosition {
  Id128 file_system{};
  uint64_t last_loss = 0;  // of its pool, when the restore began
  std::string backup{};
  std::string since{};  // the backup that is being updated; empty: none
  std::string key{};    // of an import: all smaller keys are complete
  uint64_t top = 0;     // of a copy into a directory: its inode
  uint64_t steps = 0;   // of a copy: the complete steps of its walk
  uint64_t offset = 0;  // in the file of the next step
  uint64_t done_bytes = 0;
  bool complete = false;  // of a copy into a directory

  auto fields(this auto& self) {
    return std::tie(self.file_system, self.last_loss, self.backup, self.since, self.key, self.top, self.steps,
                    self.offset, self.done_bytes, self.complete);
  }
};

class RestoreCheckpoint {
 public:
  RestoreCheckpoint(StateCell& cell, uint64_t interval_bytes, Progress& progress)
      : cell_(cell), interval_bytes_(interval_bytes), progress_(progress) {}

  Task<Result<void>> load() {
    CO_TRY(const std::string stored, co_await cell_.load());
    position = decode_value<RestorePosition>(stored).value_or(RestorePosition());
    co_return Result<void>();
  }
  // Success also proves that this node still runs the job.
  Task<Result<void>> store() {
    unsaved_bytes_ = 0;
    progress_.done_bytes = position.done_bytes;
    return cell_.store(encode_value(position));
  }
  Task<Result<void>> store_if_due() {
    if (unsaved_bytes_ >= interval_bytes_) CO_TRY(co_await store());
    co_return Result<void>();
  }

  void count_file() { ++progress_.files; }
  void count_entry(size_t data_bytes) {
    constexpr uint64_t kRequestCostBytes = 8192;  // so that empty files cause checkpoints too
    unsaved_bytes_ += data_bytes + kRequestCostBytes;
    position.done_bytes += data_bytes;
    progress_.done_bytes = position.done_bytes;
  }

  RestorePosition position;

 private:
  StateCell& cell_;
  uint64_t interval_bytes_;
  Progress& progress_;
  uint64_t unsaved_bytes_ = 0;
};

}  // namespace cairn::backup::files
