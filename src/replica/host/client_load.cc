#include "replica/client_load.h"

#include <algorithm>
#include <utility>

namespace cairn::replica {
namespace {

// Above what an idle cluster does to renew its leases.
constexpr int64_t kActiveRequests = 10;
constexpr Duration kActiveWaiting = milliseconds(50);
constexpr Duration kActiveHold = milliseconds(250);

constexpr int64_t kWindowRequests = 64;
constexpr int64_t kWindowSamplesMax = 10;
constexpr uint32_t kMeasuringWindows = 3;
constexpr uint32_t kCycleWindows = 40;
// A request that is served from memory has no measurable latency.
constexpr Duration kLatencySlack = microseconds(20);

}  // namespace

void ClientLoad::Totals::add(const Totals& other) {
  samples += other.samples;
  requests += other.requests;
  timed += other.timed;
  latency_ns += other.latency_ns;
}

// By a third. Time in the network or before the reactor's next round shows only in the request rate.
bool ClientLoad::Totals::is_worse_than(const Totals& baseline) const {
  if (4 * requests * baseline.samples < 3 * baseline.requests * samples) return true;
  if (timed == 0 || baseline.timed == 0) return false;
  return latency_ns / timed > baseline.latency_ns / baseline.timed * 4 / 3 + kLatencySlack.ns;
}

// The clients of a hard disk make few requests, but one of them waits most of the time.
bool ClientLoad::has_clients(const Totals& sample) {
  if (sample.requests >= kActiveRequests) return true;
  waiting_ns_ += (std::min(sample.latency_ns, 6 * kActiveWaiting.ns) - waiting_ns_) / 8;
  return waiting_ns_ >= kActiveWaiting.ns;
}

void ClientLoad::sample() {
  const Totals sample = std::exchange(sample_, {.samples = 1});
  if (has_clients(sample)) active_until_ = loop_.now() + kActiveHold;
  if (state() == ClientState::idle) return;
  window_.add(sample);
  if (window_.requests >= kWindowRequests || window_.samples >= kWindowSamplesMax)
    end_window(std::exchange(window_, {}));
}

void ClientLoad::end_window(const Totals& window) {
  if (window_number_ == 0) {
    baseline_ = {};
  } else if (window_number_ < kMeasuringWindows) {
    baseline_.add(window);
  }
  window_number_ = (window_number_ + 1) % kCycleWindows;
  if (window_number_ < kMeasuringWindows) {
    state_ = ClientState::measuring;
  } else {
    state_ = window.is_worse_than(baseline_) ? ClientState::delayed : ClientState::unaffected;
  }
}

}  // namespace cairn::replica
