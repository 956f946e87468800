#include "replica/late_writes.h"

#include <gtest/gtest.h>

#include "base/reason.h"
#include "base/rng.h"
#include "control/placement.h"
#include "srpc/server.h"

namespace cairn::replica {
namespace {

class LateWritesTest : public ::testing::Test {
 protected:
  bool admits(Id128 client, uint32_t offset = 0, uint64_t family = 1) {
    return writes.admit({client, control::VersionedChunk{.family = family, .version = 1}.id(), offset, 4096}, now)
        .has_value();
  }

  SeededRng rng{1};
  const Id128 a = srpc::limited_client(rng);
  const Id128 b = srpc::limited_client(rng);
  LateWrites writes;
  Time now{};
};

TEST_F(LateWritesTest, OnlyARecentWriteOfAnotherGatewayNearbyCostsARepetition) {
  EXPECT_TRUE(admits(a));
  EXPECT_TRUE(admits(a));
  EXPECT_TRUE(admits(b, 0, 2));
  EXPECT_TRUE(admits(b, 1 << 20));
  now = now + LateWrites::kWindow;
  EXPECT_FALSE(admits(b));
  EXPECT_TRUE(admits(b));
  EXPECT_FALSE(admits(b)) << "a confirmation holds for one write";
  now = now + LateWrites::kWindow + seconds(1);
  EXPECT_TRUE(admits(a));
}

TEST_F(LateWritesTest, AnAttemptThatIsDelayedUntilItsLeaseEndsIsRefused) {
  EXPECT_TRUE(admits(a));
  EXPECT_FALSE(admits(b));
  EXPECT_TRUE(admits(b));
  // The refusal as overloaded, the next attempt's timeout, and the rest of the lease.
  now = now + seconds(5 + 15 + 4);
  EXPECT_FALSE(admits(a));
}

TEST_F(LateWritesTest, ACheckLooksBackBeyondTheWindowAndLengthensIt) {
  const LateWrites::Write overdue{
      .client = a, .chunk = control::VersionedChunk{.family = 1, .version = 1}.id(), .length = 4096};
  EXPECT_TRUE(admits(b));
  now = now + seconds(300);
  EXPECT_TRUE(admits(a, 0, 2));  // This write expires old entries.
  EXPECT_FALSE(writes.vouch_for(overdue, seconds(300), now));
  EXPECT_TRUE(writes.vouch_for(overdue, seconds(298), now));
  EXPECT_TRUE(admits(b));
  // The check's timeout, the attempt's timeout, and the rest of the lease.
  now = now + seconds(25 + 25 + 4);
  const Result<void> late = writes.admit(overdue, now);
  ASSERT_FALSE(late);
  EXPECT_EQ(late.reason(), Reason::late_write);
  now = now + LateWrites::kHistory * 2;
  EXPECT_FALSE(writes.vouch_for(overdue, LateWrites::kHistory + seconds(1), now));
  writes.note_moved_group(now);
  EXPECT_FALSE(writes.vouch_for(overdue, seconds(1), now));
}

TEST_F(LateWritesTest, OthersWaitBrieflyForARepetitionAndThenOvertakeIt) {
  EXPECT_TRUE(admits(a));
  EXPECT_FALSE(admits(b));
  EXPECT_FALSE(admits(a));
  EXPECT_TRUE(admits(a, 4096));
  now = now + LateWrites::kPriority;
  EXPECT_TRUE(admits(a));
  EXPECT_FALSE(admits(b)) << "the repetition is late too";
}

TEST_F(LateWritesTest, AnotherReactorsWriteOnTheSameConnectionIsNoRepetition) {
  EXPECT_TRUE(admits(a));
  LateWrites::Write write{
      .client = b, .chunk = control::VersionedChunk{.family = 1, .version = 1}.id(), .length = 4096};
  EXPECT_FALSE(writes.admit(write, now));
  write.sender = 2;
  EXPECT_FALSE(writes.admit(write, now));
  EXPECT_TRUE(writes.admit(write, now));
}

TEST_F(LateWritesTest, ASingleNodesOwnWritesAreProtectedAndNeedNoRepetition) {
  EXPECT_TRUE(admits(a));
  EXPECT_TRUE(admits(Id128{{1}}));
  EXPECT_FALSE(admits(a));
  EXPECT_TRUE(admits(a, UINT32_MAX)) << "the group refuses a bad range";
}

}  // namespace
}  // namespace cairn::replica
