// ClientLoad: whether background work delays the clients of a reactor.
//
// It compares the clients' p99 and request rate with a baseline. Workloads change during a rebuild of hours, so it
// measures the baseline again in each cycle, and asks all background work that touches the reactor for its lowest rate
// meanwhile. A cycle counts in windows, each of at least 100 ms and 64 requests, or of a second:
//
//   window   0            1, 2       3 ... 39
//            queues drain baseline   unaffected or delayed
#pragma once

#include <array>
#include <cstdint>

#include "base/time.h"
#include "reactor/loop.h"

namespace cairn::replica {

// These values are sent.
enum class ClientState : uint8_t { idle = 0, measuring = 1, unaffected = 2, delayed = 3 };
// The one that asks for less background work.
ClientState stricter(ClientState a, ClientState b);

class ClientLoad {
 public:
  // Measures the latency of one request: its own lifetime.
  class Timer {
   public:
    Timer(ClientLoad& load, bool is_of_client) : load_(is_of_client ? &load : nullptr), began_(load.loop_.now()) {}
    Timer(const Timer&) = delete;
    Timer& operator=(const Timer&) = delete;
    ~Timer() {
      if (load_ != nullptr) load_->note_latency(load_->loop_.now() - began_);
    }

   private:
    ClientLoad* load_;
    Time began_;
  };

  explicit ClientLoad(Loop& loop) : loop_(loop), sample_began_(loop.now()) {}

  void count_request() {
    end_sample_if_due();
    ++sample_requests_;
  }
  void note_latency(Duration latency);
  ClientState state() {
    end_sample_if_due();
    return loop_.now() < active_until_ ? state_ : ClientState::idle;
  }

 private:
  static constexpr Duration kSampleTime = milliseconds(100);
  struct Window {
    Duration time{};
    int64_t requests = 0;
    std::array<uint32_t, 96> latencies{};  // four buckets for each doubling

    void add(const Window& other);
    bool is_worse_than(const Window& baseline) const;
  };
  void end_sample_if_due() {
    if (loop_.now() - sample_began_ >= kSampleTime) end_sample();
  }
  void end_sample();
  void end_window();

  Loop& loop_;
  Time sample_began_;
  int64_t sample_requests_ = 0;
  int64_t sample_latency_ns_ = 0;  // of all requests together
  int64_t waiting_ns_ = 0;         // its moving average in samples with few requests
  Window window_;
  Window baseline_;
  uint32_t window_number_ = 0;
  Time active_until_{};
  ClientState state_ = ClientState::measuring;
};

}  // namespace cairn::replica
