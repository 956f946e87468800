// MemoryCell: a StateCell for tests. Its only fault is the loss of leadership.
#pragma once

#include <string>
#include <utility>

#include "backup/state_cell.h"

namespace cairn::backup {

struct MemoryCell final : StateCell {
  Task<Result<std::string>> load() override { co_return stored; }
  Task<Result<void>> store(std::string value) override {
    if (deposed) co_return Error(Errc::unavailable, "another node runs the backups now");
    stored = std::move(value);
    co_return Result<void>();
  }

  std::string stored;
  bool deposed = false;
};

}  // namespace cairn::backup
