#include "replica/copy_rate.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/units.h"
#include "reactor/scope.h"
#include "replica/testing/test_loop.h"

namespace cairn::replica {
namespace {

// A copy and a client share a device that serves one request at a time, in simulated time.
struct CopyRateTest : ::testing::Test {
  Task<void> use_device(uint32_t bytes) {
    free_at = std::max(free_at, loop.now()) + seek + microseconds(bytes / bytes_per_us);
    (void)co_await loop.sleep(free_at - loop.now());
  }
  Task<void> copy() {
    while (loop.now() < end) {
      const uint32_t bytes = rate.piece_bytes();
      (void)co_await rate.take(bytes, {});
      (void)co_await rate.wait_for_turn(bytes, {});
      if (seek >= milliseconds(1)) scheduler.note_slow_disk();
      co_await use_device(bytes);
      scheduler.note(std::to_underlying(++pieces % 3 == 0 ? every_third.value_or(at_source) : at_source));
      copied_bytes += bytes;
    }
  }
  Task<void> back_up() {
    while (loop.now() < end) {
      const uint32_t bytes = scheduler.piece_bytes();
      (void)co_await scheduler.admit(bytes, {}, BackgroundScheduler::Work::other);
      co_await use_device(bytes);
      backup_bytes += bytes;
    }
  }
  Task<void> client() {
    for (; loop.now() < end; ++requests) {
      load.count_request();
      const ClientLoad::Timer timer(load, true);
      co_await use_device(4096);
      (void)co_await loop.sleep(elsewhere);
    }
  }
  Task<void> run(int clients) {
    Scope scope(loop);
    for (int i = 0; i < 4; ++i) scope.spawn(&CopyRateTest::copy, this);
    for (int i = 0; i < clients; ++i) scope.spawn(&CopyRateTest::client, this);
    for (int i = 0; i < backups; ++i) scope.spawn(&CopyRateTest::back_up, this);
    co_await scope.join();
  }
  uint64_t mib_per_second(int clients, uint32_t duration_s) {
    end = loop.now() + seconds(duration_s);
    copied_bytes = requests = 0;
    loop.run(&CopyRateTest::run, this, clients);
    return copied_bytes / kMiB / duration_s;
  }

  TestLoop loop{1};
  BackgroundScheduler scheduler{loop};
  ClientLoad& load = scheduler.clients();
  CopyingReactors reactors;
  CopyRate rate{loop, scheduler, &reactors};
  Duration seek = microseconds(10);
  uint32_t bytes_per_us = 1000;
  Duration elsewhere = milliseconds(1);  // the part of a client's latency that the device does not cause
  ClientState at_source = ClientState::idle;
  std::optional<ClientState> every_third;  // of the replies, instead
  uint64_t pieces = 0;
  Time end{};
  Time free_at{};
  uint64_t copied_bytes = 0;
  uint64_t requests = 0;
  int backups = 0;
  uint64_t backup_bytes = 0;
};

TEST_F(CopyRateTest, AnIdleDeviceIsUsedInFull) { EXPECT_GE(mib_per_second(0, 2), 930U); }

TEST_F(CopyRateTest, ALightLoadLeavesMostOfTheDeviceToTheCopy) {
  EXPECT_GE(mib_per_second(1, 10), 500U);
  EXPECT_GE(requests, 7000U);
}

TEST_F(CopyRateTest, TheClientOfAHardDiskKeepsHalfOfItsRate) {
  seek = milliseconds(6);
  bytes_per_us = 250;
  EXPECT_GE(mib_per_second(1, 100), 32U);
  EXPECT_GE(requests, 100U * 1000 / 7 / 2);
}

TEST_F(CopyRateTest, DelayedClientsAtTheSourceLowerTheRateToItsFloor) {
  at_source = ClientState::unaffected;
  EXPECT_GE(mib_per_second(0, 4), 300U);
  at_source = ClientState::delayed;
  (void)mib_per_second(0, 5);
  EXPECT_NEAR(static_cast<double>(mib_per_second(0, 2)), 32, 1);
}

TEST_F(CopyRateTest, AThirdOfTheSourcesMayBeMeasuring) {
  at_source = ClientState::unaffected;
  every_third = ClientState::measuring;
  EXPECT_GE(mib_per_second(0, 6), 300U);
}

TEST_F(CopyRateTest, ClientsThatReturnGetANewBaseline) {
  (void)mib_per_second(1, 2);
  ASSERT_NE(load.state(), ClientState::measuring);
  (void)mib_per_second(0, 1);
  end = loop.now() + milliseconds(250);
  loop.run(&CopyRateTest::run, this, 1);
  EXPECT_EQ(load.state(), ClientState::measuring);
}

TEST_F(CopyRateTest, ARebuildAndOtherWorkEachKeepTheirFloor) {
  at_source = ClientState::delayed;
  backups = 16;
  (void)mib_per_second(0, 5);
  backup_bytes = 0;
  EXPECT_GE(mib_per_second(0, 10), 31U);
  EXPECT_NEAR(static_cast<double>(backup_bytes) / kMiB / 10, 8, 1);
}

TEST_F(CopyRateTest, AnOperatorsLimitOverridesTheClients) {
  at_source = ClientState::delayed;
  rate.set(200 * kMiB);
  EXPECT_NEAR(static_cast<double>(mib_per_second(1, 2)), 200, 5);
}

TEST_F(CopyRateTest, OnlyTheReactorsThatCopyShareTheLimit) {
  CopyRate other(loop, scheduler, &reactors);
  rate.set(200 * kMiB);
  other.set(200 * kMiB);
  EXPECT_NEAR(static_cast<double>(mib_per_second(0, 2)), 200, 5);
  // At half of the limit, this lasts for four seconds.
  ASSERT_TRUE(loop.run(&CopyRate::take, &other, 400 * kMiB, CancelToken()));
  EXPECT_NEAR(static_cast<double>(mib_per_second(0, 3)), 100, 5);
  (void)mib_per_second(0, 2);
  EXPECT_NEAR(static_cast<double>(mib_per_second(0, 2)), 200, 5);
}

}  // namespace
}  // namespace cairn::replica
