// OfflineOutput: the file, or the standard output, that `cairn backup extract` writes. Half an image looks like a whole
// one, so only a complete and durable file gets its name.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "backup/environment.h"
#include "backup/output.h"
#include "base/fd.h"

namespace cairn::node {

class OfflineOutput final : public backup::Output {
 public:
  explicit OfflineOutput(backup::Executor& executor) : executor_(executor) {}
  OfflineOutput(const OfflineOutput&) = delete;
  OfflineOutput& operator=(const OfflineOutput&) = delete;
  // Deletes what was not committed.
  ~OfflineOutput() override;

  // "-" is the standard output. Errors: already_exists, and those of the file system.
  Result<void> open(const std::string& path);
  Task<Result<void>> write(std::string bytes) override;
  Task<Result<void>> write_zeroes(uint64_t bytes) override;
  Result<void> commit();
  uint64_t size() const { return size_; }

 private:
  backup::Executor& executor_;
  std::string path_;
  std::string partial_path_;  // empty: there is nothing to delete
  Fd file_;                   // none: the standard output
  uint64_t size_ = 0;
};

}  // namespace cairn::node
