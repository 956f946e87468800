#include "engine/device/speed_watch.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {
namespace {

constexpr Duration kSpeedWindow = milliseconds(100);
constexpr Duration kWorkExchangeInterval = milliseconds(2);
constexpr Duration kSuspiciousLatency = microseconds(800);
// With such a queue the journal must be able to overtake, however fast the disk is.
constexpr Duration kOverloadLatency = milliseconds(500);
// A hard disk does up to 1,100 in a stream, and a SATA SSD at least 2,000.
constexpr double kFastWorkPerSecond = 1500;
constexpr uint64_t kBytesPerWork = uint64_t{256} << 10;
// A pause of the process spoils one window.
constexpr int64_t kWindowsToBeSlow = 2;
constexpr int64_t kWindowsToBeFast = 5;

}  // namespace

void SpeedWatch::on_submit(Time now) {
  if (in_flight_++ > 0) return;
  counted_until_ = now;
  if (suspicious_) seen_work_ = disk_.work_.load(std::memory_order_relaxed);
}

void SpeedWatch::on_complete(const IoRequest& request, Duration latency, Time now) {
  ASSERT(in_flight_ > 0);
  --in_flight_;
  own_work_ += std::max<int64_t>(static_cast<int64_t>(request.length / kBytesPerWork), 1);
  window_.busy = window_.busy + (now - std::exchange(counted_until_, now));
  if (request.op != IoRequest::Op::flush && !request.durable) {
    ++window_.transfers;
    window_.latency = window_.latency + latency;
  }
  if (window_.busy >= kSpeedWindow) return judge(now);
  if (suspicious_ && (in_flight_ == 0 || now - exchanged_at_ >= kWorkExchangeInterval)) exchange_work(now);
}

void SpeedWatch::exchange_work(Time now) {
  const int64_t total = disk_.work_.fetch_add(own_work_, std::memory_order_relaxed) + own_work_;
  own_work_ = 0;
  window_.disk_work += total - std::exchange(seen_work_, total);
  exchanged_at_ = now;
}

void SpeedWatch::judge(Time now) {
  exchange_work(now);
  const Window window = std::exchange(window_, {});
  fast_but_loaded_ = false;
  if (window.transfers == 0) return;
  const Duration latency = window.latency / window.transfers;
  const bool was_measured = std::exchange(suspicious_, latency >= kSuspiciousLatency);
  if (suspicious_ && !was_measured) return;
  const bool does_little = static_cast<double>(window.disk_work) < kFastWorkPerSecond * window.busy.seconds();
  fast_but_loaded_ = suspicious_ && !does_little;
  const bool slow = suspicious_ && (does_little || latency >= kOverloadLatency);
  streak_ = slow ? std::max<int64_t>(streak_, 0) + 1 : std::min<int64_t>(streak_, 0) - 1;
  const Time found_slow{disk_.found_slow_ns_.load(std::memory_order_relaxed)};
  if (streak_ >= kWindowsToBeSlow) {
    disk_.found_slow_ns_.store(now.ns, std::memory_order_relaxed);
  } else if (streak_ <= -kWindowsToBeFast && found_slow.ns != 0 &&
             now - found_slow >= kSpeedWindow * kWindowsToBeFast) {
    disk_.found_slow_ns_.store(0, std::memory_order_relaxed);
  }
}

}  // namespace cairn::engine
