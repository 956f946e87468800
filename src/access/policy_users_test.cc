#include "access/policy_users.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "access/policy.h"

namespace cairn::access {
namespace {

std::string policy_naming(std::string_view effect, std::string_view members) {
  return fmt::format(R"({{"Statement": {{"Effect": "{}", "Action": "s3:*", "Resource": "*", {}}}}})", effect, members);
}

TEST(PolicyUsers, ARemovedUserIsRetiredWhereverItsNameGivesARight) {
  const std::pair<const char*, const char*> cases[] = {
      {"Allow", R"("Principal": {"AWS": "root"})"},
      {"Allow", R"("Principal": {"AWS": ["rooted", "arn:aws:iam:::user/root"]})"},
      {"Allow", R"("Principal": {"AWS": "arn:aws:iam::root:root"})"},
      {"Allow", R"("Principal": {"CanonicalUser": "root"})"},
      {"Deny", R"("NotPrincipal": {"AWS": "root"})"},
      {"Allow", R"("Principal": "*", "Condition": {"StringEquals": {"aws:UserName": "root"}})"},
      {"Deny", R"("Principal": "*", "Condition": {"ArnNotLike": {"aws:PrincipalArn": ["arn:aws:iam:::user/root"]}})"},
  };
  for (const auto& [effect, members] : cases) {
    const auto retired = retire_user_in(policy_naming(effect, members), "root");
    ASSERT_TRUE(retired) << members;
    EXPECT_TRUE(Policy::parse(*retired, Policy::Kind::bucket)) << *retired;
    EXPECT_EQ(users_named_in(*retired).back().name, "root~removed") << *retired;
    EXPECT_FALSE(retire_user_in(*retired, "root")) << *retired;
  }
}

TEST(PolicyUsers, WhatRefusesTheNameStays) {
  EXPECT_FALSE(retire_user_in(policy_naming("Deny", R"("Principal": {"AWS": "ann"})"), "ann"));
  EXPECT_FALSE(retire_user_in(
      policy_naming("Allow", R"("Principal": "*", "Condition": {"StringNotEquals": {"aws:userid": "ann"}})"), "ann"));
}

TEST(PolicyUsers, ARoleNamesAUserAndAPatternDoesNot) {
  const auto users = users_named_in(R"({"Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"},
      {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": ["arn:aws:iam:::role/b*", "arn:aws:iam:::role/ann"]}]})");
  ASSERT_EQ(users.size(), 1u);
  EXPECT_EQ(users[0].name, "ann");
  EXPECT_EQ(users[0].statement, 2u);
}

}  // namespace
}  // namespace cairn::access
