#include "node/machine/buffer_alarm.h"

#include <gtest/gtest.h>

#include <vector>

#include "mem/arena.h"
#include "reactor/deadline.h"
#include "reactor/testing/test_loop.h"

namespace cairn::node {
namespace {

class BufferAlarm : public ::testing::Test {
 protected:
  BufferAlarm() {
    while (auto page = pool_.try_alloc(mem::kPage)) held_.push_back(*std::move(page));
  }
  ~BufferAlarm() override {
    held_.clear();
    pass_seconds(2);
  }
  static Task<void> take_page(BufferAlarm* self, Duration timeout) {
    Deadline deadline(self->loop_, self->loop_.now() + timeout);
    auto page = co_await self->pool_.alloc(mem::kPage, mem::Purpose::client, deadline.token());
    if (page) self->held_.push_back(*std::move(page));
  }
  void add_waiter(Duration timeout) { scope_.spawn(&take_page, this, timeout); }
  void pass_seconds(int count) {
    for (int i = 0; i < 4 * count; ++i) loop_.advance(milliseconds(250));
  }

  cairn::TestLoop loop_;
  Registry registry_;
  mem::Arena arena_ = *mem::Arena::create(size_t{2} << 20);
  mem::Pool pool_{loop_, registry_, arena_.memory(), 0};
  std::vector<mem::Buf> held_;
  Scope scope_{loop_};
};

TEST_F(BufferAlarm, IsRaisedOnlyWhileTheQueueStandsStill) {
  pass_seconds(100);
  add_waiter(seconds(1000));
  add_waiter(seconds(1000));
  pass_seconds(50);
  EXPECT_FALSE(buffer_alarm(pool_));
  pass_seconds(20);
  EXPECT_TRUE(buffer_alarm(pool_));
  held_.pop_back();
  pass_seconds(50);
  EXPECT_TRUE(pool_.has_waiters());
  EXPECT_FALSE(buffer_alarm(pool_));
}

TEST_F(BufferAlarm, IsNotHiddenByWaitersThatTimeOutAndRetry) {
  for (int i = 0; i < 7; ++i) {
    add_waiter(seconds(10));
    pass_seconds(11);
  }
  EXPECT_TRUE(buffer_alarm(pool_));
  pass_seconds(10);
  EXPECT_FALSE(buffer_alarm(pool_));
}

}  // namespace
}  // namespace cairn::node
