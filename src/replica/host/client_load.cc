#include "replica/client_load.h"

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

namespace cairn::replica {
namespace {

// Above what an idle cluster does to renew its leases.
constexpr int64_t kActiveRequests = 10;
constexpr Duration kActiveWaiting = milliseconds(50);
constexpr Duration kActiveHold = milliseconds(250);

constexpr int64_t kWindowRequests = 64;
constexpr Duration kLongestWindow = seconds(1);
constexpr uint32_t kMeasuringWindows = 3;
constexpr uint32_t kCycleWindows = 40;
// A request that is served from memory has no measurable latency, so all have at least this.
constexpr uint64_t kLatencySlackUs = 32;
// With the rest of the baseline's own bucket, the p99 may rise by a fifth to a half.
constexpr size_t kBudgetBuckets = 1;

}  // namespace

ClientState stricter(ClientState a, ClientState b) {
  for (const ClientState state : {ClientState::measuring, ClientState::delayed, ClientState::unaffected}) {
    if (a == state || b == state) return state;
  }
  return ClientState::idle;
}

void ClientLoad::Window::add(const Window& other) {
  time = time + other.time;
  requests += other.requests;
  for (size_t i = 0; i < latencies.size(); ++i) latencies[i] += other.latencies[i];
}

bool ClientLoad::Window::is_worse_than(const Window& baseline) const {
  // Time in the network or before the reactor's next round shows only in the request rate.
  if (4 * requests * baseline.time.us() < 3 * baseline.requests * time.us()) return true;
  const auto from = [](const Window& window, size_t bucket) {
    return std::accumulate(window.latencies.begin() + static_cast<ptrdiff_t>(std::min(bucket, window.latencies.size())),
                           window.latencies.end(), uint64_t{0});
  };
  const uint64_t measured = from(baseline, 0);
  if (measured == 0) return false;
  size_t p99 = latencies.size() - 1;
  for (uint64_t slower = baseline.latencies[p99]; slower * 100 <= measured;) slower += baseline.latencies[--p99];
  // One slow request says nothing.
  return from(*this, p99 + 1 + kBudgetBuckets) > from(*this, 0) / 100 + 1;
}

void ClientLoad::note_latency(Duration latency) {
  sample_latency_ns_ += latency.ns;
  const uint64_t us = static_cast<uint64_t>(std::max<int64_t>(latency.us(), 0)) + kLatencySlackUs;
  const auto doublings = static_cast<size_t>(std::bit_width(us / kLatencySlackUs) - 1);
  const size_t bucket = doublings * 4 + (us * 4 / kLatencySlackUs >> doublings) % 4;
  ++window_.latencies[std::min(bucket, window_.latencies.size() - 1)];
}

void ClientLoad::end_sample() {
  const Time now = loop_.now();
  const Duration time = now - std::exchange(sample_began_, now);
  // Nobody may have asked for long, so both are scaled to the usual length of a sample.
  const int64_t samples = time.ns / kSampleTime.ns;
  const int64_t requests = std::exchange(sample_requests_, 0);
  const int64_t waited_ns = std::min(std::exchange(sample_latency_ns_, 0) / samples, 6 * kActiveWaiting.ns);
  // The clients of a hard disk make few requests, but one of them waits most of the time.
  const bool has_many = requests >= kActiveRequests * samples;
  if (!has_many) waiting_ns_ += (waited_ns - waiting_ns_) * std::min<int64_t>(samples, 8) / 8;
  if (has_many || waiting_ns_ >= kActiveWaiting.ns) active_until_ = now + kActiveHold;
  if (now >= active_until_ || time > kLongestWindow) {
    // Clients that come after a pause may be others, with another baseline.
    window_ = {};
    window_number_ = 0;
    state_ = ClientState::measuring;
    return;
  }
  window_.time = window_.time + time;
  window_.requests += requests;
  if (window_.requests >= kWindowRequests || window_.time >= kLongestWindow) end_window();
}

void ClientLoad::end_window() {
  if (window_number_ == 0) {
    baseline_ = {};
  } else if (window_number_ < kMeasuringWindows) {
    baseline_.add(window_);
  }
  window_number_ = (window_number_ + 1) % kCycleWindows;
  if (window_number_ < kMeasuringWindows) {
    state_ = ClientState::measuring;
  } else {
    state_ = window_.is_worse_than(baseline_) ? ClientState::delayed : ClientState::unaffected;
  }
  window_ = {};
}

}  // namespace cairn::replica
