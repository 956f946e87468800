// RegisterHistory: reads and writes of one value, for clients of which any number of writes may fail. History takes
// only a few with unknown outcome. Here each write has its own value, so a failed one that nobody read is left out.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "scenarios/checkers/history.h"

namespace cairn::scenarios {

class RegisterHistory {
 public:
  // Both return the operation's id, which is also the value to write. The register starts as 0.
  uint64_t begin_write(Time now) { return begin(Operation::Kind::write, now); }
  uint64_t begin_read(Time now) { return begin(Operation::Kind::get, now); }
  // Only after a success, with the value that was written or read.
  void finish(uint64_t id, uint64_t value, Time now);

  // As in History.
  std::optional<std::string> violation() const;

 private:
  uint64_t begin(Operation::Kind kind, Time now);

  std::vector<Operation> operations_;
  std::vector<size_t> events_;  // an operation's index, at its call and again at its return
};

}  // namespace cairn::scenarios
