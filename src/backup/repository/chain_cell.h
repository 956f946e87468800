// ChainCell: a chain's state, and the StateCell that keeps it.
#pragma once

#include <string>
#include <utility>

#include "backup/repository/records.h"
#include "backup/state_cell.h"
#include "base/units.h"

namespace cairn::backup::repo {

class ChainCell {
 public:
  ChainCell(StateCell& cell, ChainState state) : cell_(cell), state_(std::move(state)) {}

  ChainState& state() { return state_; }
  // Success proves that this is still the chain's writer. After one failure, all calls fail.
  Task<Result<void>> store() {
    std::string bytes = state_.encode();
    if (bytes.size() > 64 * kKiB)
      status_ = Error(Errc::too_large, "the backup's description exceeds 64 KiB; remove labels from its source");
    if (status_) status_ = co_await cell_.store(std::move(bytes));
    co_return status_;
  }

 private:
  StateCell& cell_;
  ChainState state_;
  Result<void> status_;
};

}  // namespace cairn::backup::repo
