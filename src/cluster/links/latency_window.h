// LatencyWindow: the latest latencies of a link or a device, and whether they are far above those of its peers.
#pragma once

#include <algorithm>
#include <deque>
#include <optional>
#include <vector>

#include "base/time.h"

namespace cairn::cluster {

// The lower one, for an even count. None: there are no values.
inline std::optional<Duration> median_of(std::vector<Duration> values) {
  if (values.empty()) return std::nullopt;
  const auto middle = values.begin() + (std::ssize(values) - 1) / 2;
  std::ranges::nth_element(values, middle);
  return *middle;
}

class LatencyWindow {
 public:
  // `of_peers` is what the others take. Without it nothing is slow: load slows all of them down.
  void add(Duration latency, std::optional<Duration> of_peers) {
    if (samples_.size() == kSamples) samples_.pop_front();
    samples_.push_back({latency, of_peers && latency > std::max(kLeastSlow, *of_peers * kSlowFactor)});
    const auto slow = std::ranges::count_if(samples_, &Sample::slow);
    slow_ = slow >= (slow_ ? kStaysSlow : kBecomesSlow);
  }

  bool is_slow() const { return slow_; }
  std::optional<Duration> median() const { return median_where(false); }
  Duration slow_median() const { return median_where(true).value_or(Duration{}); }

 private:
  static constexpr size_t kSamples = 16;
  static constexpr int kBecomesSlow = 6;
  static constexpr int kStaysSlow = 2;
  static constexpr Duration kLeastSlow = milliseconds(50);
  static constexpr int kSlowFactor = 10;

  struct Sample {
    Duration latency;
    bool slow = false;
  };

  std::optional<Duration> median_where(bool only_slow) const {
    std::vector<Duration> values;
    for (const Sample& sample : samples_) {
      if (sample.slow || !only_slow) values.push_back(sample.latency);
    }
    return median_of(std::move(values));
  }

  std::deque<Sample> samples_;
  bool slow_ = false;
};

}  // namespace cairn::cluster
