#include "replica/leader_hint.h"

#include <gtest/gtest.h>

#include "base/reason.h"
#include "upgrade/old_texts.h"

namespace cairn::replica {
namespace {

TEST(LeaderHintTest, ComesBackFromTheDetailsAndFromTheMessage) {
  const Error error = with_hint({Errc::unavailable, "not here"}, {raft::MemberId(2), raft::Term(5), raft::Index(900)});
  EXPECT_EQ(error.message(), "not here [leader 2, term 5, index 900]");
  EXPECT_EQ(upgrade::infer_reason({error.code(), error.message()}).details(), error.details());
  const LeaderHint hint = hint_of(error);
  EXPECT_EQ(hint.leader.value, 2U);
  EXPECT_EQ(hint.term.value, 5U);
  EXPECT_EQ(hint.floor.value, 900U);
}

TEST(LeaderHintTest, AnythingElseNamesNoLeader) {
  EXPECT_EQ(hint_of({Errc::condition_failed, Reason::mismatch, "2", {2}}).leader.value, 0U);
  EXPECT_EQ(hint_of({Errc::unavailable, Reason::leader_hint, "", {(uint64_t{1} << 32) + 2, 5, 9}}).leader.value, 0U);
}

}  // namespace
}  // namespace cairn::replica
