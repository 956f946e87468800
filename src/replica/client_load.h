// ClientLoad: whether copies delay the clients of a reactor.
//
// It compares the clients' mean latency and request rate with a baseline. Workloads change during a rebuild of hours,
// so it measures the baseline again in each cycle, and asks all copies that touch the reactor for their lowest rate
// meanwhile. A cycle counts in windows, each long enough for a meaningful mean:
//
//   window   0            1, 2       3 ... 39
//            queues drain baseline   unaffected or delayed
#pragma once

#include <cstdint>

#include "base/time.h"
#include "reactor/loop.h"

namespace cairn::replica {

// These values are sent.
enum class ClientState : uint8_t { idle = 0, measuring = 1, unaffected = 2, delayed = 3 };

class ClientLoad {
 public:
  // Measures the latency of one request: its own lifetime.
  class Timer {
   public:
    explicit Timer(ClientLoad& load, bool is_of_client = true)
        : load_(is_of_client ? &load : nullptr), began_(load.loop_.now()) {}
    Timer(const Timer&) = delete;
    Timer& operator=(const Timer&) = delete;
    ~Timer() {
      if (load_ != nullptr) load_->note_latency(load_->loop_.now() - began_);
    }

   private:
    ClientLoad* load_;
    Time began_;
  };

  explicit ClientLoad(Loop& loop) : loop_(loop) {}

  void count_request() { ++sample_.requests; }
  void note_latency(Duration latency) {
    ++sample_.timed;
    sample_.latency_ns += latency.ns;
  }
  // Called every 100 ms.
  void sample();
  ClientState state() const { return loop_.now() < active_until_ ? state_ : ClientState::idle; }

 private:
  struct Totals {
    int64_t samples = 0;
    int64_t requests = 0;
    int64_t timed = 0;
    int64_t latency_ns = 0;  // of all timed requests

    void add(const Totals& other);
    bool is_worse_than(const Totals& baseline) const;
  };
  bool has_clients(const Totals& sample);
  void end_window(const Totals& window);

  Loop& loop_;
  Totals sample_{.samples = 1};
  Totals window_;
  Totals baseline_;
  int64_t waiting_ns_ = 0;  // the moving average of latency_ns in samples with few requests
  uint32_t window_number_ = 0;
  Time active_until_{};
  ClientState state_ = ClientState::measuring;
};

}  // namespace cairn::replica
