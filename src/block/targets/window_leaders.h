// WindowLeaders: for each window of each pool, the gateway of the node that leads it. It stores runs of windows, so its
// size follows the number of groups, and a new volume needs no update. Copies share the runs, also across threads.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "control/placement.h"
#include "engine/placement_hash.h"

namespace cairn::block {

// A pool and one of its windows.
using WindowKey = uint32_t;
constexpr WindowKey window_key(control::PoolId pool, engine::Window window) {
  return uint32_t{pool.value} << 16 | window;
}

class WindowLeaders {
 public:
  // It ends where the next one begins.
  struct Run {
    WindowKey first = 0;
    uint16_t gateway = 0;

    bool operator==(const Run&) const = default;
  };

  WindowLeaders() = default;
  // The runs are in ascending order.
  explicit WindowLeaders(std::vector<Run> runs) : runs_(std::make_shared<const std::vector<Run>>(std::move(runs))) {}

  std::span<const Run> runs() const { return runs_ == nullptr ? std::span<const Run>() : *runs_; }
  // 0: no gateway's node leads most of the window.
  uint16_t gateway_of(WindowKey window) const {
    const std::span<const Run> all = runs();
    const auto next = std::ranges::upper_bound(all, window, {}, &Run::first);
    return next == all.begin() ? uint16_t{0} : std::prev(next)->gateway;
  }

  bool operator==(const WindowLeaders& other) const { return std::ranges::equal(runs(), other.runs()); }

 private:
  std::shared_ptr<const std::vector<Run>> runs_;
};

}  // namespace cairn::block
