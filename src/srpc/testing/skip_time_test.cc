// skip_time() is defined here and not among the fakes, because it needs a linker option that only srpc_test has.
#include "srpc/testing/skip_time.h"

#include <gtest/gtest.h>

#include <atomic>
#include <cstdint>
#include <ctime>

namespace cairn::srpc::testing {
namespace {

std::atomic<int64_t>& skipped_ns() {
  static std::atomic<int64_t> total{0};
  return total;
}

}  // namespace

// The linker's --wrap option prescribes these symbol names.
int real_clock_gettime(clockid_t clock, timespec* time) asm("__real_clock_gettime");
int shifted_clock_gettime(clockid_t clock, timespec* time) asm("__wrap_clock_gettime");

int shifted_clock_gettime(clockid_t clock, timespec* time) {
  const int result = real_clock_gettime(clock, time);
  if (result != 0 || clock != CLOCK_MONOTONIC) return result;
  const int64_t ns = time->tv_nsec + skipped_ns().load();
  time->tv_sec += ns / seconds(1).ns;
  time->tv_nsec = ns % seconds(1).ns;
  return 0;
}

void skip_time(Host& host, Duration time) {
  // On the reactor, so that it first arms the timers of what it is handling.
  host.call([time] { return skipped_ns() += time.ns; });
  host.call([] { return 0; });  // a reactor reads the clock when a round begins
}

TEST(SkipTime, MovesTheSystemClock) {
  Host host(0, Mode::economy, size_t{8} << 20);
  const Time before = SystemClock().now();
  skip_time(host, seconds(100));
  EXPECT_GE(SystemClock().now(), before + seconds(100));
}

}  // namespace cairn::srpc::testing
