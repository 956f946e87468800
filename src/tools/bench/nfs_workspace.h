// NfsWorkspace: the directory of an export in which `cairn-bench nfs` works.
//
//   NAME/data     read and written
//   NAME/files/   empty files, numbered from 0 without a gap: create adds to the end, and unlink takes from it
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "tools/bench/nfs_load.h"
#include "tools/bench/nfs_mount.h"

namespace cairn::bench {

struct NfsWorkload {
  NfsOperation operation = NfsOperation::read;
  uint32_t block_bytes = 0;
  uint32_t depth = 1;
  bool sequential = false;
  bool sleeps = false;
  double seconds = 0;
  uint64_t span_bytes = 0;
  // So many are created, unlinked or looked up. A listing has at least so many.
  uint64_t files = 0;
};

class NfsWorkspace {
 public:
  NfsWorkspace(NfsMount& mount, std::string name, std::function<bool()> interrupted)
      : mount_(mount), name_(std::move(name)), interrupted_(std::move(interrupted)) {}

  // Creates the directory, or finds what an earlier run has left in it.
  Result<void> open();
  // First creates what the workload needs, which is not measured.
  Result<NfsMeasured> run(const NfsWorkload& workload);
  // Also after open() or run() has failed.
  Result<void> remove();

  uint64_t file_count() const { return file_count_; }

 private:
  Result<void> count_files();
  Result<void> fill_data(const NfsWorkload& workload);
  Result<NfsMeasured> create_files(NfsLoad load, uint64_t count);
  Result<NfsMeasured> unlink_files(NfsLoad load, uint64_t count);
  Result<NfsMeasured> measure(const NfsLoad& load);

  NfsMount& mount_;
  const std::string name_;
  const std::function<bool()> interrupted_;
  // Handles; empty until they are known.
  std::string top_;
  std::string files_;
  std::string data_;
  // Invariant: no file has this number or a higher one. After a failure, some lower ones may be missing.
  uint64_t file_count_ = 0;
};

}  // namespace cairn::bench
