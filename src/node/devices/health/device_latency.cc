#include "node/devices/health/device_latency.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <vector>

namespace cairn::node {
namespace {

struct Rule {
  double least_us;
  double times;
};
constexpr std::array<Rule, 2> kRules{{{20'000, 5}, {5'000, 30}}};

std::string latency_text(double us) {
  return us < 1000 ? fmt::format("{:.0f} us", us) : fmt::format("{:.1f} ms", us / 1000);
}

}  // namespace

bool DeviceLatency::is_slow(double us, double normal) {
  return std::ranges::any_of(kRules, [=](Rule rule) { return us > rule.least_us && us > rule.times * normal; });
}

void DeviceLatency::sample(Totals totals) {
  const uint64_t count = totals.count - last_.count;
  const uint64_t us = totals.us - last_.us;
  last_ = totals;
  if (count == 0) return;
  const double mean = static_cast<double>(us) / static_cast<double>(count);
  // What a sick device does must not become usual within minutes; what lasts for a day is its load or its nature.
  const double doubt = is_unusual(mean) ? 1000 : 1;
  latest_us_[intervals_++ % kRecent] = mean;
  // Plain means at first, so that the first interval doesn't weigh for ever.
  recent_ += (mean - recent_) / std::min<double>(intervals_, kRecent);
  usual_ += (mean - usual_) / std::min<double>(intervals_, 1000) / doubt;
}

bool DeviceLatency::stays_slow(double normal) const {
  const auto slow_intervals = std::ranges::count_if(latest_us_, [=](double us) { return is_slow(us, normal); });
  return intervals_ >= kLearning && slow_intervals >= kLeastSlow && is_slow(recent_, normal);
}

std::optional<std::string> DeviceLatency::slow(std::span<const double> peers, bool may_rotate) const {
  if (may_rotate && recent_ <= kRules.front().least_us) return std::nullopt;
  if (stays_slow(usual_))
    return fmt::format("takes {}, compared with its usual {}", latency_text(recent_), latency_text(usual_));
  std::vector<double> others(peers.begin(), peers.end());
  std::erase(others, 0.0);  // idle ones say nothing
  if (others.empty()) return std::nullopt;
  const auto middle = others.begin() + static_cast<ptrdiff_t>(others.size() / 2);
  std::ranges::nth_element(others, middle);
  if (!stays_slow(*middle)) return std::nullopt;
  return fmt::format("takes {}, compared with {} on the other devices", latency_text(recent_), latency_text(*middle));
}

}  // namespace cairn::node
