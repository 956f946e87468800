// Limits over several reactors, in simulated time.
#include "block/volumes/throttle.h"

#include <gtest/gtest.h>

#include <deque>
#include <vector>

#include "base/units.h"
#include "reactor/scope.h"
#include "replica/testing/test_loop.h"

namespace cairn::block {
namespace {

class ThrottleTest : public testing::Test {
 protected:
  ~ThrottleTest() override {
    scope_.cancel();
    loop_.run_until([this] { return scope_.running() == 0; });
  }

  // One reactor with so many users who do one thing after the other for as long as they are let.
  struct Reactor {
    explicit Reactor(Loop& loop) : throttle(loop) {}
    Throttle throttle;
    uint64_t done = 0;
  };
  Reactor& add_reactor(int users, uint64_t bytes, Time until = Time::never()) {
    Reactor& reactor = reactors_.emplace_back(loop_);
    reactor.throttle.set(budgets_);
    for (int i = 0; i < users; ++i) scope_.spawn(&use, &loop_, &reactor, bytes, until, scope_.token());
    return reactor;
  }
  static Task<void> use(Loop* loop, Reactor* reactor, uint64_t bytes, Time until, CancelToken token) {
    while (loop->now() < until) {
      if (!reactor->throttle.try_pass(bytes) && !co_await reactor->throttle.pass(bytes, token)) co_return;
      ++reactor->done;
      if (!co_await loop->sleep(microseconds(100), token)) co_return;
    }
  }
  // What all did in the next `seconds`.
  uint64_t count(int for_seconds) {
    const auto all = [this] {
      uint64_t sum = 0;
      for (const Reactor& reactor : reactors_) sum += reactor.done;
      return sum;
    };
    const uint64_t before = all();
    loop_.run_for(seconds(for_seconds));
    return all() - before;
  }

  replica::TestLoop loop_;
  std::shared_ptr<Budgets> budgets_;
  std::deque<Reactor> reactors_;
  Scope scope_{loop_};
};

TEST_F(ThrottleTest, ReactorsKeepALimitTogetherHoweverTheLoadIsSpread) {
  budgets_ = std::make_shared<Budgets>(Limits{.iops = 1000});
  add_reactor(1, 0);
  add_reactor(16, 0, loop_.now() + seconds(5));
  add_reactor(2, 0);
  // Never more than the limit, what was saved, and a portion for each reactor; and hardly less.
  const uint64_t first = count(5);
  EXPECT_LE(first, 5'053U);
  EXPECT_GE(first, 4'990U);
  // The busiest one ends, and the others have all of it at once.
  const uint64_t later = count(5);
  EXPECT_LE(later, 5'053U);
  EXPECT_GE(later, 4'990U);
  for (const Reactor& reactor : reactors_) EXPECT_GT(reactor.done, 100U);
}

TEST_F(ThrottleTest, ABurstSpendsWhatWasNotUsed) {
  budgets_ = std::make_shared<Budgets>(Limits{.iops = 1000, .burst_iops = 3000});
  add_reactor(8, 0);
  add_reactor(8, 0);
  // The first ones began at once, before this counts.
  EXPECT_NEAR(static_cast<double>(count(1)), 3000, 20);
  EXPECT_NEAR(static_cast<double>(count(1)), 1000, 10);
}

TEST_F(ThrottleTest, BytesAreLimitedToo) {
  budgets_ = std::make_shared<Budgets>(Limits{.iops = 1'000'000, .bytes_per_second = 100 * kMiB});
  add_reactor(4, 4 * kMiB);
  add_reactor(4, 4 * kMiB);
  EXPECT_NEAR(static_cast<double>(count(10)), 250, 4);
}

Task<void> pass_one(Throttle* throttle, int number, uint64_t bytes, std::vector<int>* order) {
  EXPECT_TRUE(co_await throttle->pass(bytes, {}));
  order->push_back(number);
}

TEST_F(ThrottleTest, WhoeverComesFirstGoesFirstAndNewLimitsCountSoon) {
  Throttle throttle(loop_);
  EXPECT_TRUE(throttle.try_pass(kMiB));
  throttle.set(std::make_shared<Budgets>(Limits{.bytes_per_second = kMiB}));
  std::vector<int> order;
  for (int i = 0; i < 4; ++i) scope_.spawn(&pass_one, &throttle, i, i == 0 ? 60 * kMiB : 512, &order);
  loop_.run_for(milliseconds(1));
  EXPECT_EQ(order, std::vector<int>{0});  // on credit
  EXPECT_FALSE(throttle.try_pass(0));     // not past those who wait
  loop_.run_for(seconds(10));
  EXPECT_EQ(order.size(), 1U);
  throttle.set(nullptr);
  loop_.run_for(milliseconds(200));
  EXPECT_EQ(order, (std::vector<int>{0, 1, 2, 3}));
}

Task<void> give_up(Throttle* throttle, CancelToken token, Errc* outcome) {
  *outcome = (co_await throttle->pass(1, token)).code();
}

TEST_F(ThrottleTest, WaitingCanBeGivenUp) {
  Throttle throttle(loop_);
  throttle.set(std::make_shared<Budgets>(Limits{.bytes_per_second = kMiB}));
  ASSERT_TRUE(loop_.run(&Throttle::pass, &throttle, 5 * kMiB, CancelToken()));
  CancelSource source;
  Errc outcome = Errc::unknown;
  std::vector<int> order;
  scope_.spawn(&give_up, &throttle, CancelToken(source), &outcome);
  scope_.spawn(&pass_one, &throttle, 1, uint64_t{1}, &order);
  loop_.run_for(seconds(1));
  EXPECT_EQ(outcome, Errc::unknown);
  source.cancel();
  loop_.run_for(milliseconds(1));
  EXPECT_EQ(outcome, Errc::cancelled);
  EXPECT_TRUE(order.empty());
  loop_.run_for(seconds(5));
  EXPECT_EQ(order, std::vector<int>{1});
}

TEST_F(ThrottleTest, ASkippedWaitIsChargedAndAnAbortedRequestIsNot) {
  Throttle throttle(loop_);
  throttle.set(std::make_shared<Budgets>(Limits{.bytes_per_second = kMiB}));
  for (const Errc reason : {Errc::busy, Errc::cancelled}) {
    CancelSource source;
    source.cancel(reason);
    EXPECT_EQ(loop_.run(&Throttle::pass, &throttle, 5 * kMiB, CancelToken(source)).code(), reason);
  }
  std::vector<int> order;
  scope_.spawn(&pass_one, &throttle, 1, uint64_t{1}, &order);
  loop_.run_for(seconds(4));
  EXPECT_TRUE(order.empty());
  loop_.run_for(seconds(2));
  EXPECT_EQ(order, std::vector<int>{1});
}

TEST(Limits, AreCheckedWithWhatWouldBeRight) {
  for (const Limits& good : {Limits{}, Limits{.iops = 10}, Limits{.iops = 10, .burst_iops = 10},
                             Limits{.bytes_per_second = kMiB, .burst_bytes_per_second = 2 * kMiB}}) {
    EXPECT_TRUE(check(good));
  }
  for (const Limits& bad :
       {Limits{.iops = 9}, Limits{.burst_iops = 10}, Limits{.iops = 10, .burst_iops = 9}, Limits{.iops = UINT64_MAX},
        Limits{.bytes_per_second = kMiB - 1}, Limits{.bytes_per_second = kMiB, .burst_bytes_per_second = UINT64_MAX}}) {
    EXPECT_EQ(check(bad).code(), Errc::invalid_argument);
  }
}

}  // namespace
}  // namespace cairn::block
