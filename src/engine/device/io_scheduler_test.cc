#include "engine/device/io_scheduler.h"

#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <vector>

#include "engine/device/speed_watch.h"

namespace cairn::engine {
namespace {

class IoSchedulerTest : public testing::Test {
 protected:
  void add(IoClass io_class, int count) {
    for (int i = 0; i < count; ++i) {
      requests.push_back({.io_class = io_class, .length = kBlockBytes});
      scheduler.add({.request = &requests.back()});
    }
    dispatch();
  }
  void dispatch() {
    while (const auto next = scheduler.next(now)) at_disk.push_back(next->request);
  }
  // The disk serves its requests in order.
  IoClass serve(Duration time = milliseconds(8)) {
    now = now + time;
    const IoRequest& request = *at_disk.front();
    at_disk.pop_front();
    load = scheduler.complete(request, now).value_or(Duration{});
    dispatch();
    return request.io_class;
  }

  IoScheduler scheduler;
  std::deque<IoRequest> requests;
  std::deque<IoRequest*> at_disk;
  Time now;
  Duration load;
};

TEST_F(IoSchedulerTest, TheJournalOvertakesABacklog) {
  add(IoClass::client, 1000);
  for (int i = 0; i < 100; ++i) serve();
  EXPECT_TRUE(scheduler.has_read_backlog());
  EXPECT_EQ(scheduler.saturated_at(), now);
  add(IoClass::journal, 1);
  uint32_t before = 0;
  while (serve() != IoClass::journal) ++before;
  EXPECT_LE(before, IoScheduler::kMinDepth);
}

TEST_F(IoSchedulerTest, BackgroundReadsFillTheQueueOnlyWithoutClients) {
  add(IoClass::internal, 1000);
  for (int i = 0; i < 100; ++i) serve();
  EXPECT_GE(at_disk.size(), IoScheduler::kMinDepth);
  for (int i = 0; i < 20; ++i) {
    add(IoClass::client, 1);
    uint32_t before = 0;
    while (serve() != IoClass::client) ++before;
    EXPECT_LE(before, i == 0 ? IoScheduler::kMaxDepth : 2U);
  }
}

TEST_F(IoSchedulerTest, NoClassStarves) {
  for (const IoClass one : {IoClass::journal, IoClass::client, IoClass::internal, IoClass::background}) add(one, 400);
  for (int i = 0; i < 30; ++i) serve();
  std::array<int, 4> served{};
  for (int i = 0; i < 150; ++i) ++served[static_cast<size_t>(serve())];
  EXPECT_EQ(served, (std::array{80, 40, 20, 10}));
}

TEST_F(IoSchedulerTest, AnArrayGetsADeeperQueue) {
  add(IoClass::client, 1000);
  for (int i = 0; i < 400; ++i) serve(microseconds(700));
  EXPECT_EQ(at_disk.size(), IoScheduler::kMaxDepth);
}

TEST_F(IoSchedulerTest, TheDiskRunsDryForAStarvedRequestButNotForALostOne) {
  const IoRequest of_store;
  scheduler.add_in_flight(of_store, now);
  add(IoClass::client, 1000);
  for (int i = 0; i < 50; ++i) serve();
  EXPECT_EQ(at_disk.size(), 1U);
  for (int i = 0; i < 250; ++i) serve();
  EXPECT_GT(at_disk.size(), 4U);
  EXPECT_EQ(scheduler.oldest(), Time{});
}

TEST_F(IoSchedulerTest, LoadExplainsOnlyTheWaitForOtherRequests) {
  add(IoClass::client, 8);
  serve(milliseconds(100));
  EXPECT_LT(load, milliseconds(1));
  for (int i = 0; i < 7; ++i) serve();
  EXPECT_GT(load, milliseconds(7 * 8));
}

class SpeedWatchTest : public testing::Test {
 protected:
  SpeedWatchTest() {
    for (SpeedWatch& reactor : reactors) reactor.on_submit(now);
  }
  // The disk completes a request of each reactor in turn.
  void run(Duration time, Duration service) {
    for (const Time end = now + time; now < end;) {
      for (SpeedWatch& reactor : reactors) {
        now = now + service;
        reactor.on_complete({.length = kBlockBytes}, service * std::ssize(reactors), now);
        reactor.on_submit(now);
      }
    }
  }

  DiskSpeed disk{false};
  std::vector<SpeedWatch> reactors{16, SpeedWatch(disk)};
  Time now;
};

TEST_F(SpeedWatchTest, FollowsTheRateOfTheWholeDisk) {
  run(seconds(1), microseconds(200));
  EXPECT_FALSE(disk.is_slow()) << "though each reactor sees 3 ms, and 300 requests a second";
  EXPECT_TRUE(reactors.front().is_fast_but_loaded());
  run(seconds(1), milliseconds(6));
  EXPECT_FALSE(reactors.front().is_fast_but_loaded());
  EXPECT_TRUE(disk.is_slow());
  run(seconds(1), microseconds(200));
  EXPECT_FALSE(disk.is_slow());
}

TEST_F(SpeedWatchTest, OnePauseIsNoVerdict) {
  run(milliseconds(300), microseconds(200));
  now = now + seconds(5);
  run(milliseconds(300), microseconds(200));
  EXPECT_FALSE(disk.is_slow());
}

}  // namespace
}  // namespace cairn::engine
