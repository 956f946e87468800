// DiskModel: counts the requests of one disk, and says when a hard disk would complete each.
//
// A request is a seek unless it begins within 1 MiB after the previous one. The disk transfers 250 MB/s and serves one
// request at a time: of the 32 oldest, one that needs no seek, or else the oldest. A seek takes 6 ms for a read, and
// 2 ms for a write, which a drive's cache reorders. Flushes are counted and take no time. There are no faults.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>

namespace cairn::testing {

class DiskModel {
 public:
  using Time = std::chrono::steady_clock::time_point;
  struct Request {
    bool is_write = false;
    uint64_t offset = 0;
    uint64_t length = 0;
    std::function<void()> complete;
  };
  struct Counts {
    uint64_t reads = 0;
    uint64_t writes = 0;
    uint64_t read_bytes = 0;
    uint64_t written_bytes = 0;
    uint64_t seeks = 0;
    uint64_t flushes = 0;
    uint64_t busy_us = 0;  // that a hard disk would take, also while the timing is off
  };

  // Without timing, requests complete at once.
  void set_timing(bool has_timing) { has_timing_ = has_timing; }
  const Counts& counts() const { return counts_; }
  void flush() { ++counts_.flushes; }

  void submit(Request request, Time now) {
    waiting_.push_back(std::move(request));
    if (!active_) start_next(now);
  }

  // Completes what is due, and returns when the next request is.
  Time advance(Time now) {
    while (active_ && due_ <= now) {
      std::exchange(active_, std::nullopt)->complete();
      if (!waiting_.empty()) start_next(due_);
    }
    return active_ ? due_ : Time::max();
  }

 private:
  static constexpr uint64_t kNearBytes = 1 << 20;
  static constexpr uint64_t kBytesPerUs = 250;
  static constexpr uint64_t kReadSeekUs = 6000;
  static constexpr uint64_t kWriteSeekUs = 2000;
  static constexpr ptrdiff_t kQueueDepth = 32;

  // kNearBytes for a seek.
  uint64_t gap_before(const Request& request) const {
    return request.offset < head_ ? kNearBytes : std::min(request.offset - head_, kNearBytes);
  }

  void start_next(Time start) {
    const auto end = waiting_.begin() + std::min(std::ssize(waiting_), kQueueDepth);
    const auto next =
        std::ranges::min_element(waiting_.begin(), end, {}, [this](const Request& one) { return gap_before(one); });
    const Request& request = active_.emplace(std::move(*next));
    waiting_.erase(next);

    const bool is_seek = gap_before(request) == kNearBytes;
    const uint64_t seek_us = request.is_write ? kWriteSeekUs : kReadSeekUs;
    const uint64_t us =
        request.length / kBytesPerUs + (is_seek ? seek_us : std::min(gap_before(request) / kBytesPerUs, seek_us));
    ++(request.is_write ? counts_.writes : counts_.reads);
    (request.is_write ? counts_.written_bytes : counts_.read_bytes) += request.length;
    counts_.seeks += is_seek ? 1 : 0;
    counts_.busy_us += us;
    head_ = request.offset + request.length;
    due_ = start + std::chrono::microseconds(has_timing_ ? us : 0);
  }

  bool has_timing_ = false;
  Counts counts_;
  uint64_t head_ = 0;
  std::deque<Request> waiting_;
  std::optional<Request> active_;
  Time due_;
};

}  // namespace cairn::testing
