#include "scenarios/checkers/history.h"

#include <gtest/gtest.h>

#include "scenarios/checkers/register_history.h"

namespace cairn::scenarios {
namespace {

struct HistoryTest : ::testing::Test {
  using Kind = Operation::Kind;

  size_t begin_write(uint64_t value) { return history.call({.kind = Kind::write, .value = value}); }
  void write(uint64_t value) { history.finish(begin_write(value), Errc::ok, 0); }
  void read(uint64_t value, uint8_t chunk = 0) {
    history.finish_read(history.call({.kind = Kind::read, .chunk = chunk}), Errc::ok, value, 0);
  }
  bool is_linearizable() const { return !history.violation(); }

  History history;
};

TEST_F(HistoryTest, AStaleReadIsFound) {
  write(1);
  write(2);
  EXPECT_TRUE(is_linearizable());
  read(1);
  EXPECT_FALSE(is_linearizable());
}

TEST_F(HistoryTest, ConcurrentWritesMayTakeEitherOrderButOnlyOne) {
  const size_t first = begin_write(1);
  write(2);
  history.finish(first, Errc::ok, 0);
  read(2);
  EXPECT_TRUE(is_linearizable());
  read(1);
  EXPECT_FALSE(is_linearizable());
}

TEST_F(HistoryTest, AWriteOfUnknownOutcomeMayComeLateButNotTwice) {
  (void)begin_write(1);
  history.leave_unknown();
  write(2);
  read(2);
  read(1);
  write(3);
  EXPECT_TRUE(is_linearizable());
  read(1);
  EXPECT_FALSE(is_linearizable());
}

TEST_F(HistoryTest, AWriteThatWasRefusedMustNotBeSeen) {
  write(1);
  history.drop(begin_write(2));
  read(2);
  EXPECT_FALSE(is_linearizable());
}

TEST_F(HistoryTest, OfTwoCompareAndWritesOnlyOneSucceeds) {
  for (const Errc second_result : {Errc::condition_failed, Errc::ok}) {
    history = {};
    const size_t first = history.call({.kind = Kind::compare_and_write, .value = 1});
    const size_t second = history.call({.kind = Kind::compare_and_write, .value = 2});
    history.finish(second, second_result, 0);
    history.finish(first, Errc::ok, 0);
    EXPECT_EQ(is_linearizable(), second_result != Errc::ok);
  }
}

TEST_F(HistoryTest, ACloneKeepsWhatItsSourceHad) {
  write(1);
  history.finish(history.call({.kind = Kind::clone}), Errc::ok, 0);
  write(2);
  read(1, 1);
  EXPECT_TRUE(is_linearizable());
  read(2, 1);
  EXPECT_FALSE(is_linearizable());
}

TEST(RegisterHistoryTest, AFailedWriteMayTakeEffectButOnlyOnce) {
  RegisterHistory history;
  uint64_t failed = 0;
  for (size_t i = 0; i < 2 * History::kMaxOpen; ++i) failed = history.begin_write({});
  history.finish(history.begin_read({}), 0, {});
  history.finish(history.begin_read({}), failed, {});
  const uint64_t written = history.begin_write({});
  history.finish(written, written, {});
  EXPECT_EQ(history.violation(), std::nullopt);
  history.finish(history.begin_read({}), failed, {});
  EXPECT_NE(history.violation(), std::nullopt);
}

}  // namespace
}  // namespace cairn::scenarios
