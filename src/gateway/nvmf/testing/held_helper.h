// HeldHelper: computes in the caller's thread, so that tests repeat. Its one fault is to take as long as a test likes;
// it loses nothing and can't be cancelled, as helper threads.
#pragma once

#include <cstddef>
#include <optional>

#include "gateway/nvmf/dh_queue.h"

namespace cairn::nvmf {

class HeldHelper final : public DhHelper {
 public:
  explicit HeldHelper(Loop& loop) : released_(loop) { release(); }

  void hold() { released_.reset(); }
  void release() { released_.set(); }
  size_t begun() const { return begun_; }

  Task<std::optional<Power::Bytes>> compute(Power power) override {
    ++begun_;
    (void)co_await released_.wait();
    co_return power.compute();
  }

 private:
  Event released_;
  size_t begun_ = 0;
};

}  // namespace cairn::nvmf
