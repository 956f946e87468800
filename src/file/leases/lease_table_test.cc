#include "file/leases/lease_table.h"

#include <gtest/gtest.h>

#include "reactor/testing/test_loop.h"

namespace cairn::file {
namespace {

class LeaseTableTest : public testing::Test {
 protected:
  using Mode = LeaseRenewal::Mode;
  static constexpr uint64_t kFile = 20;
  static constexpr LeaseClaim kHolder{Id128{{1}}, 1};

  LeaseRenewal renewal(Mode mode, std::vector<Lease> returned = {}) const {
    return {{}, kHolder.holder, kAllLeases, table_.recalls_for({}, false).leader, 1, 0, mode, std::move(returned)};
  }
  uint64_t grant() {
    EXPECT_TRUE(table_.renew(renewal(Mode::reply_now)));
    const uint64_t sequence = table_.next_sequence();
    EXPECT_EQ(table_.grant(kFile, kReadLease, kHolder), kReadLease);
    return sequence;
  }
  void wait(Duration time) {
    loop_.advance(time);
    table_.expire();
  }
  bool others_may_change() { return table_.recall(kFile, kContentLeases, {}); }

  TestLoop loop_;
  size_t leases_ = 0;
  LeaseTable table_{loop_, leases_};
};

TEST_F(LeaseTableTest, ASilentHolderLosesItsLeasesAndIsNeverRenewedInThatEpoch) {
  grant();
  wait(kLeaseTerm);
  EXPECT_FALSE(others_may_change());
  wait(LeaseTable::kRetryInterval);
  EXPECT_TRUE(others_may_change());
  EXPECT_EQ(leases_, 0U);
  EXPECT_TRUE(table_.may_hide_opens());
  EXPECT_FALSE(table_.renew(renewal(Mode::await_recall)));
  wait(seconds(60));
  EXPECT_FALSE(table_.has_holders());
  EXPECT_FALSE(table_.renew(renewal(Mode::await_recall)));
  EXPECT_FALSE(table_.renew(renewal(Mode::reply_now, {{kFile, kReadLease, 1}})));
}

TEST_F(LeaseTableTest, AHolderThatKeepsARecalledLeaseIsNotRenewedForLong) {
  grant();
  EXPECT_FALSE(others_may_change());
  for (Duration waited = seconds(1); waited <= kRecallTime + kLeaseTerm + seconds(1); waited = waited + seconds(1)) {
    wait(seconds(1));
    EXPECT_EQ(table_.renew(renewal(Mode::await_recall)), waited <= kRecallTime);
  }
  EXPECT_TRUE(others_may_change());
}

TEST_F(LeaseTableTest, ALateReturnLeavesANewerGrant) {
  const uint64_t first = grant();
  grant();
  EXPECT_TRUE(table_.renew(renewal(Mode::reply_now, {{kFile, kReadLease, first}})));
  EXPECT_FALSE(others_may_change());
  EXPECT_TRUE(table_.renew(renewal(Mode::reply_now, table_.recalls_for(renewal(Mode::await_recall), true).leases)));
  EXPECT_TRUE(others_may_change());
}

TEST_F(LeaseTableTest, AnInheritedHolderDelaysOthersUntilItKnowsOfThisLeader) {
  table_.inherit({{{kHolder.holder, kAllLeases}}}, {});
  EXPECT_TRUE(table_.recall(kFile, kContentLeases, kHolder));
  LeaseRenewal unaware = renewal(Mode::reply_now);
  ++unaware.leader;
  EXPECT_FALSE(table_.renew(unaware));
  EXPECT_FALSE(others_may_change());
  EXPECT_TRUE(table_.renew(renewal(Mode::reply_now)));
  EXPECT_TRUE(others_may_change());
}

}  // namespace
}  // namespace cairn::file
