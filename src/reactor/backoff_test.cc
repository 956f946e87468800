#include "reactor/backoff.h"

#include <gtest/gtest.h>

#include <vector>

#include "reactor/deadline.h"
#include "reactor/testing/test_loop.h"

namespace cairn {
namespace {

class BackoffTest : public testing::Test {
 protected:
  Result<void> poll(Time deadline, CancelToken cancel, size_t needed) {
    return loop_.run([&] {
      return poll_until(loop_, kPauses, deadline, cancel, [this, needed] {
        attempts_ms_.push_back((loop_.now() - Time()).ms());
        return attempts_ms_.size() == needed;
      });
    });
  }

  // Attempts fail with these codes, and then succeed.
  Result<size_t> retry_after(std::vector<Errc> failures, Time deadline, CancelToken cancel = {}) {
    const auto is_busy = [](Errc code) { return code == Errc::busy; };
    return loop_.run(
        [&] { return retry(loop_, kPauses, deadline, cancel, [&] { return attempt(&failures); }, is_busy); });
  }

  Task<Result<size_t>> attempt(const std::vector<Errc>* failures) {
    attempts_ms_.push_back((loop_.now() - Time()).ms());
    if (attempts_ms_.size() > failures->size()) co_return attempts_ms_.size();
    co_return Error((*failures)[attempts_ms_.size() - 1]);
  }

  static constexpr Pauses kPauses{milliseconds(10), milliseconds(30)};
  TestLoop loop_;
  std::vector<int64_t> attempts_ms_;
};

TEST_F(BackoffTest, PausesDoubleUpToTheLongest) {
  EXPECT_TRUE(poll(Time::never(), {}, 5));
  EXPECT_EQ(attempts_ms_, (std::vector<int64_t>{0, 10, 30, 60, 90}));
}

TEST_F(BackoffTest, TheLastPollIsAtTheDeadline) {
  EXPECT_EQ(poll(Time() + milliseconds(45), {}, 99).code(), Errc::timed_out);
  EXPECT_EQ(attempts_ms_, (std::vector<int64_t>{0, 10, 30, 45}));
}

TEST_F(BackoffTest, CancellationEndsAPause) {
  Deadline cancelled(loop_, Time() + milliseconds(15));
  EXPECT_FALSE(poll(Time::never(), cancelled.token(), 99));
  EXPECT_EQ(attempts_ms_, (std::vector<int64_t>{0, 10}));
}

TEST_F(BackoffTest, RetriesTransientErrors) {
  EXPECT_EQ(retry_after({Errc::busy, Errc::busy}, Time::never()).value(), 3U);
}

TEST_F(BackoffTest, ReturnsALastingErrorAtOnce) {
  EXPECT_EQ(retry_after({Errc::busy, Errc::corrupt}, Time::never()).code(), Errc::corrupt);
  EXPECT_EQ(attempts_ms_.size(), 2U);
}

TEST_F(BackoffTest, ReturnsTheLastErrorAtTheDeadline) {
  EXPECT_EQ(retry_after({Errc::busy, Errc::busy}, Time() + milliseconds(5)).code(), Errc::busy);
}

TEST_F(BackoffTest, ReturnsTheReasonOfACancellation) {
  CancelSource source;
  source.cancel();
  EXPECT_EQ(retry_after({Errc::busy}, Time::never(), source).code(), Errc::cancelled);
}

}  // namespace
}  // namespace cairn
