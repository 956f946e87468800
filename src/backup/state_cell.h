// StateCell: one durable value of up to 64 KiB in the system group, with which work resumes after a crash or failover.
//
// Invariant: once a later leader has loaded the value, no store() of an earlier leader takes effect.
#pragma once

#include <string>

#include "base/status.h"
#include "reactor/task.h"

namespace cairn::backup {

class StateCell {
 public:
  virtual ~StateCell() = default;
  // Empty: nothing is stored.
  virtual Task<Result<std::string>> load() = 0;
  // Success proves that the caller was still the leader. After an error the caller must stop: the next load() returns
  // the old or the new value, and the failed call has no effect after that.
  virtual Task<Result<void>> store(std::string value) = 0;
};

}  // namespace cairn::backup
