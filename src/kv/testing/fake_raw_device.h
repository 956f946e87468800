// FakeRawDevice: a RawDevice in memory that records what is done to it, so that a test can cut the power at any point.
//
// Fault model. At a power cut, each page that was written since the last flush has its old content, its new content or
// garbage, independently of the others. Writes and flushes can be made to fail, and reads of chosen pages. Left out: a
// device that loses flushed writes or damages pages that nobody wrote.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "base/assert.h"
#include "base/rng.h"
#include "kv/raw_device.h"

namespace cairn::kv {

class FakeRawDevice final : public RawDevice {
 public:
  Result<void> read(uint64_t offset, std::span<char> out) override {
    const std::lock_guard lock(mutex_);
    check_aligned(offset, out);
    for (size_t at = 0; at < out.size(); at += kDevicePageBytes) {
      if (unreadable_.contains(offset + at)) return Error(Errc::io_error, "a read failed");
      const auto found = pages_.find(offset + at);
      if (found == pages_.end()) {
        std::fill_n(out.data() + at, kDevicePageBytes, '\0');
      } else {
        found->second->copy(out.data() + at, kDevicePageBytes);
      }
    }
    return {};
  }

  Result<void> write(uint64_t offset, std::span<const char> bytes) override {
    const std::lock_guard lock(mutex_);
    check_aligned(offset, bytes);
    if (failing_) return Error(Errc::io_error, "a write failed");
    Pages& written = history_.emplace_back();
    for (size_t at = 0; at < bytes.size(); at += kDevicePageBytes) {
      written[offset + at] = pages_[offset + at] = std::make_shared<std::string>(bytes.data() + at, kDevicePageBytes);
    }
    return {};
  }

  Result<void> flush() override {
    const std::lock_guard lock(mutex_);
    if (failing_) return Error(Errc::io_error, "a flush failed");
    history_.emplace_back();
    return {};
  }

  // Writes and flushes so far.
  size_t operations() const {
    const std::lock_guard lock(mutex_);
    return history_.size();
  }

  // What is left if the power fails after so many.
  std::unique_ptr<FakeRawDevice> after_power_cut(size_t operations, Rng& rng) const {
    const std::lock_guard lock(mutex_);
    size_t durable = operations;
    while (durable > 0 && !history_[durable - 1].empty()) --durable;
    auto left = std::make_unique<FakeRawDevice>();
    left->pages_ = initial_;
    for (size_t i = 0; i < operations; ++i) {
      for (const auto& [offset, page] : history_[i]) {
        const uint64_t fate = i < durable ? 0 : rng.below(4);
        if (fate < 2) left->pages_[offset] = page;
        if (fate == 2) left->pages_[offset] = garbage_;
      }
    }
    left->initial_ = left->pages_;
    return left;
  }

  void set_failing(bool failing) {
    const std::lock_guard lock(mutex_);
    failing_ = failing;
  }
  void make_unreadable(uint64_t page) { unreadable_.insert(page); }
  // As another owner of that space would.
  void overwrite(DeviceExtent extent) {
    const PageBuffer garbage = PageBuffer::copy_of(std::string(extent.length, '?'));
    const bool written = write(extent.offset, garbage.span()).has_value();
    ASSERT(written);
  }

 private:
  using Pages = std::map<uint64_t, std::shared_ptr<const std::string>>;

  static void check_aligned(uint64_t offset, std::span<const char> bytes) {
    ASSERT(!bytes.empty());
    ASSERT((offset | bytes.size() | reinterpret_cast<uintptr_t>(bytes.data())) % kDevicePageBytes == 0);
  }

  const std::shared_ptr<const std::string> garbage_ = std::make_shared<std::string>(kDevicePageBytes, '!');
  mutable std::mutex mutex_;
  Pages initial_;
  Pages pages_;
  std::vector<Pages> history_;  // a flush has no pages
  std::set<uint64_t> unreadable_;
  bool failing_ = false;
};

}  // namespace cairn::kv
