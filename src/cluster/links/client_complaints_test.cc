#include "cluster/links/client_complaints.h"

#include <gtest/gtest.h>

namespace cairn::cluster {
namespace {

constexpr Id128 kFirstMount{{1}};
constexpr Id128 kSecondMount{{2}};
constexpr Id128 kCutNode{{3}};
constexpr Id128 kOtherCutNode{{4}};

TEST(ClientComplaints, DemoteANodeOnlyIfItIsTheOnlyOneNamed) {
  ClientComplaints complaints;
  complaints.take(kFirstMount, "a", {kCutNode}, Time{});
  complaints.take(kSecondMount, "b", {kCutNode}, Time{});
  EXPECT_EQ(complaints.accused(), kCutNode);
  complaints.take(kSecondMount, "b", {kOtherCutNode}, Time{});
  EXPECT_FALSE(complaints.accused());
  EXPECT_EQ(complaints.faults(Time{}).size(), 2U);
  complaints.take(kFirstMount, "a", {}, Time{});
  EXPECT_EQ(complaints.accused(), kOtherCutNode);
}

TEST(ClientComplaints, KeepTheirAgeAndEndWithTheClient) {
  ClientComplaints complaints;
  const Time later = Time{} + seconds(5);
  complaints.take(kFirstMount, "a", {kCutNode}, Time{});
  complaints.take(kFirstMount, "a", {kCutNode}, later);
  complaints.take(kSecondMount, "a", {kCutNode}, later);
  complaints.expire(seconds(1), later);
  const std::vector<LinkFault> expected = {{.peer = kCutNode, .since = seconds(5), .client = "a"}};
  EXPECT_TRUE(complaints.faults(later) == expected);
  complaints.expire(seconds(1), later + seconds(1));
  EXPECT_FALSE(complaints.accused());
}

}  // namespace
}  // namespace cairn::cluster
