// Trimmer: frees what a truncation has left in a file's last chunk. Like a writer, it replaces the frozen chunk by a
// copy, so nothing that it sends can change a chunk that is in use.
#pragma once

#include <string>

#include "file/leader/worker_context.h"

namespace cairn::file {

class Trimmer {
 public:
  explicit Trimmer(WorkerContext& worker) : worker_(worker) {}

  // For a while after a failure, it only asks for another pass.
  Task<Result<void>> run();

 private:
  Task<Result<void>> trim_chunks();
  Task<Result<void>> trim_chunk(std::string key);

  WorkerContext& worker_;
  Time next_try_{};
};

}  // namespace cairn::file
