#include "file/leases/lease_table.h"

#include <gtest/gtest.h>

#include "file/leader/activity.h"
#include "file/leader/transaction.h"
#include "file/leases/metadata_key.h"
#include "file/request_status.h"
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
  uint64_t grant(LeaseKinds kinds = kReadLease) {
    EXPECT_TRUE(table_.renew(renewal(Mode::reply_now)));
    const uint64_t sequence = table_.next_sequence();
    EXPECT_EQ(table_.grant(kFile, kinds, kHolder), kinds);
    return sequence;
  }
  void wait(Duration time) {
    for (; time > Duration(); time = time - LeaseTable::kRetryInterval) stall(LeaseTable::kRetryInterval);
  }
  Duration stall(Duration time) {
    loop_.advance(time);
    return table_.expire();
  }
  void report_buffered(uint64_t inode, uint64_t epoch = 1) {
    LeaseRenewal report = renewal(Mode::reply_now, {{inode, kWriteLease, epoch}});
    report.epoch = 0;
    EXPECT_FALSE(table_.renew(report));
  }
  bool next_leader_refuses() {
    LeaseTable next(loop_, leases_);
    next.inherit(table_.take_changed_holders().value(), {});
    return next.is_overwritten(kFile, kHolder);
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

TEST_F(LeaseTableTest, TheNextLeaderRefusesAnOutdatedBufferUntilANewEpoch) {
  grant(kWriteLease);
  wait(kLeaseTerm * 2);
  ASSERT_TRUE(table_.take_changed_holders());
  table_.note_write(kFile, {});
  EXPECT_TRUE(table_.is_overwritten(kFile, kHolder));
  EXPECT_FALSE(table_.is_overwritten(kFile + 1, kHolder));
  LeaseTable next(loop_, leases_);
  next.inherit(table_.take_changed_holders().value(), {});
  EXPECT_TRUE(next.is_overwritten(kFile, kHolder));
  LeaseRenewal again = renewal(Mode::reply_now);
  again.leader = next.recalls_for({}, false).leader;
  again.epoch = 2;
  EXPECT_TRUE(next.renew(again));
  EXPECT_EQ(next.take_changed_holders().value().list.at(0).wanted, kAllLeases);
  EXPECT_FALSE(next.is_overwritten(kFile, {kHolder.holder, 2}));
  EXPECT_TRUE(next.is_overwritten(kFile, kHolder));
}

TEST_F(LeaseTableTest, TheNextLeaderTakesAnExpiredBufferWithoutConflictAfterOthersHaveDroppedTheirCaches) {
  grant(kWriteLease);
  wait(kLeaseTerm * 2);
  table_.note_write(kFile + 1, {});
  LeaseHolders stored = table_.take_changed_holders().value();
  stored.list.push_back({Id128{{2}}, kReadLease});
  LeaseTable next(loop_, leases_);
  next.inherit(stored, {});
  EXPECT_TRUE(next.is_overwritten(metadata_key_of(kFile), kHolder));
  EXPECT_FALSE(next.is_overwritten(kFile, kHolder));
  EXPECT_FALSE(next.recall(kFile, kContentLeases, {kHolder.holder, 1, true}));
}

TEST_F(LeaseTableTest, OnlyChangesOfReportedFilesOutdateAnInheritedBuffer) {
  table_.inherit({{{kHolder.holder, kAllLeases}}}, {});
  wait(kLeaseTerm * 2);
  table_.note_write(kFile + 1, {});
  EXPECT_TRUE(next_leader_refuses());
  for (int round = 0; round < 6; ++round) {
    report_buffered(kFile);
    wait(seconds(10));
  }
  table_.note_write(kFile + 2, {});
  EXPECT_FALSE(next_leader_refuses());
  table_.note_write(kFile, {});
  EXPECT_TRUE(next_leader_refuses());
}

TEST_F(LeaseTableTest, ALeasedFileThatIsNotBufferedOutdatesNothing) {
  grant(kWriteLease);
  EXPECT_EQ(table_.grant(kFile + 1, kWriteLease, kHolder), kWriteLease);
  report_buffered(kFile);
  wait(kLeaseTerm * 2);
  table_.note_write(kFile + 1, {});
  EXPECT_FALSE(next_leader_refuses());
}

TEST_F(LeaseTableTest, AChangeOfMetadataOutdatesNoData) {
  table_.inherit({{{kHolder.holder, kAllLeases}}}, {});
  wait(kLeaseTerm * 2);
  table_.note_write(metadata_key_of(kFile), {});
  EXPECT_TRUE(table_.is_overwritten(metadata_key_of(kFile), kHolder));
  EXPECT_FALSE(table_.is_overwritten(kFile, kHolder));
  EXPECT_FALSE(next_leader_refuses());
  table_.note_write(kFile, {});
  EXPECT_TRUE(next_leader_refuses());
}

TEST_F(LeaseTableTest, AReportOfAnEarlierEpochIsIgnored) {
  grant(kWriteLease);
  report_buffered(kFile + 1, 0);
  wait(kLeaseTerm * 2);
  table_.note_write(kFile, {});
  EXPECT_TRUE(next_leader_refuses());
}

TEST(RequestStatus, OnlyAFlushWaitsForADevice) {
  EXPECT_EQ(request_status({.flushes = true}, Error(Errc::device_fenced)), Status::unavailable);
  EXPECT_EQ(request_status({}, Error(Errc::device_fenced)), Status::io_error);
  EXPECT_EQ(request_status({.flushes = true}, Error(Errc::io_error)), Status::io_error);
  EXPECT_EQ(request_status({.flushes = true}, Error(Errc::not_found)), Status::io_error);
  EXPECT_EQ(request_status({.flushes = true}, Error(Errc::no_space)), Status::no_space);
}

TEST_F(LeaseTableTest, AHolderIsKeptWhileItFlushesAndRefusedOnceForgotten) {
  grant(kWriteLease);
  for (int attempt = 0; attempt < 6; ++attempt) {
    wait(seconds(10));
    table_.note_flush(kHolder);
  }
  EXPECT_FALSE(table_.is_overwritten(kFile, kHolder));
  wait(seconds(30));
  EXPECT_TRUE(table_.is_overwritten(kFile, kHolder));
}

TEST_F(LeaseTableTest, AFreezeOrAHungCommitOfTheLeaderBringsANewTerm) {
  grant(kWriteLease);
  stall(seconds(6));
  EXPECT_FALSE(others_may_change());
  table_.begin_commit();
  wait(seconds(30));
  table_.end_commit();
  wait(kLeaseTerm);
  EXPECT_FALSE(others_may_change());
  wait(LeaseTable::kRetryInterval);
  EXPECT_TRUE(others_may_change());
}

TEST_F(LeaseTableTest, ADeadHolderExpiresThoughTheLeaderKeepsStalling) {
  grant();
  for (int round = 0; round < 8; ++round) {
    stall(seconds(2));
    wait(LeaseTable::kRetryInterval);
  }
  EXPECT_TRUE(others_may_change());
}

TEST_F(LeaseTableTest, CompletionsDoNotAgeDuringAStall) {
  CacheBudget budget(RecordCache::kOwnBytes);
  LeaderState state{.header = {},
                    .settings = {},
                    .cache = RecordCache(&budget),
                    .activity = Activity(loop_),
                    .leases = LeaseTable(loop_, leases_)};
  state.leases.inherit({.list = {{kHolder.holder, kAllLeases}}}, {});
  const Time before = state.completion_time(loop_.now());
  loop_.advance(seconds(3600));
  state.expire_leases();
  EXPECT_TRUE(state.completion_time(loop_.now()) < before + kLeaseTerm);
}

TEST_F(LeaseTableTest, AStallDoesNotCountAgainstSessions) {
  Settings settings;
  settings.sessions.push_back({kHolder.holder, 20});
  Activity activity(loop_);
  activity.note_stall(stall(seconds(60)), settings);
  EXPECT_FALSE(activity.has_expired(settings.sessions.front()));
  wait(seconds(20));
  EXPECT_TRUE(activity.has_expired(settings.sessions.front()));
}

}  // namespace
}  // namespace cairn::file
