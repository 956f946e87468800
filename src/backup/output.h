// Output: the file or pipe that an extraction writes, from beginning to end. Calls do not overlap.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "reactor/task.h"

namespace cairn::backup {

class Output {
 public:
  virtual ~Output() = default;
  virtual Task<Result<void>> write(std::string bytes) = 0;
  // Appends zeroes, as a hole where that is possible.
  virtual Task<Result<void>> write_zeroes(uint64_t bytes) = 0;
};

}  // namespace cairn::backup
