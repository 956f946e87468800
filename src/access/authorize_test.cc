#include "access/authorize.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "access/testing/given_facts.h"

namespace cairn::access {
namespace {

using Actions = std::set<std::string_view>;
using Grantee = Grant::Grantee;

// One statement about every resource. `more`: further members, each after a comma.
Policy one_statement(Policy::Kind kind, std::string_view effect, std::string_view action, std::string_view more) {
  Result<Policy> policy = Policy::parse(
      fmt::format(R"({{"Statement": {{"Effect": "{}", "Action": "{}", "Resource": "*"{}}}}})", effect, action, more),
      kind);
  EXPECT_TRUE(policy);
  return std::move(policy).value_or(Policy());
}

Policy bucket_policy(std::string_view effect, std::string_view action, std::string_view user,
                     std::string_view condition = "{}") {
  return one_statement(Policy::Kind::bucket, effect, action,
                       fmt::format(R"(, "Principal": {{"AWS": "{}"}}, "Condition": {})", user, condition));
}

std::shared_ptr<const Policy> own_policy(std::string_view effect, std::string_view action) {
  return std::make_shared<Policy>(one_statement(Policy::Kind::identity, effect, action, ""));
}

class Authorize : public ::testing::Test {
 protected:
  Decision decide(const Principal& principal, Action action) const {
    const ObjectRules object{.owner = object_owner, .acl = &object_acl, .tags = &tags};
    return authorize(principal, action,
                     {.account = bucket.owner,
                      .bucket_name = bucket.name,
                      .bucket = &bucket,
                      .key = "key",
                      .object = &object,
                      .account_acl = &account_acl},
                     facts);
  }

  // Asks for every action, so that each test also shows what is not granted.
  Actions rights(const Principal& principal) const {
    Actions allowed;
    for (size_t i = 0; i < kActions; ++i) {
      const auto action = static_cast<Action>(i);
      if (decide(principal, action) == Decision::allowed) allowed.insert(action_info(action).name);
    }
    return allowed;
  }

  BucketRules bucket{.name = "b", .owner = "owner"};
  std::string object_owner = "owner";
  Acl object_acl;
  Tags tags;
  AccountAcl account_acl;
  testing::GivenFacts facts;

  const Principal anonymous{};
  const Principal ann{.user = "ann", .groups = {"ann", "*:*"}};
  const Principal ben{.user = "ben", .groups = {"ben", "*:*"}};
  const Principal owner{.user = "owner"};
  const Principal admin{.user = std::string(kAdministrator)};
  const Actions none{};
  const Actions get_only{"s3:GetObject"};
  const Actions reading{"s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectAttributes",
                        "s3:GetObjectVersionAttributes"};
  const Actions writing{"s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"};
};

TEST_F(Authorize, WhatNothingAllowsIsDenied) {
  EXPECT_EQ(rights(anonymous), none);
  EXPECT_EQ(rights(ann), none);
  EXPECT_EQ(rights(admin).size(), kActions);
  EXPECT_EQ(rights(owner).size(), kActions - 1);
  EXPECT_EQ(decide(owner, Action::assume_role), Decision::not_granted);
}

TEST_F(Authorize, AnAnonymousRequestOwnsNothing) {
  bucket.owner = object_owner = "";
  bucket.acl = object_acl = {{Grantee::user, "", Permission::full_control}};
  EXPECT_EQ(rights(anonymous), none);
}

TEST_F(Authorize, EachPermissionOnABucketGrantsItsActions) {
  const std::pair<Permission, Actions> rows[] = {
      {Permission::read,
       {"s3:ListBucket", "s3:ListBucketVersions", "s3:ListBucketMultipartUploads", "s3:GetBucketLocation"}},
      {Permission::write, writing},
      {Permission::read_acp, {"s3:GetBucketAcl"}},
      {Permission::write_acp, {"s3:PutBucketAcl"}}};
  Actions all;
  for (const auto& [permission, expected] : rows) {
    bucket.acl = {{Grantee::user, "ann", permission}};
    EXPECT_EQ(rights(ann), expected);
    EXPECT_EQ(rights(ben), none);
    all.insert(expected.begin(), expected.end());
  }
  bucket.acl = {{Grantee::user, "ann", Permission::full_control}};
  EXPECT_EQ(rights(ann), all);
}

TEST_F(Authorize, EachPermissionOnAnObjectGrantsItsActions) {
  const std::pair<Permission, Actions> rows[] = {
      {Permission::read, reading},
      {Permission::write, none},
      {Permission::read_acp, {"s3:GetObjectAcl", "s3:GetObjectVersionAcl"}},
      {Permission::write_acp, {"s3:PutObjectAcl", "s3:PutObjectVersionAcl"}}};
  for (const auto& [permission, expected] : rows) {
    object_acl = {{Grantee::user, "ann", permission}};
    EXPECT_EQ(rights(ann), expected);
    EXPECT_EQ(rights(ben), none);
  }
}

TEST_F(Authorize, PublicGrantsEndWithThePublicAccessBlock) {
  object_acl = {{Grantee::authenticated_users, "", Permission::read}};
  EXPECT_EQ(rights(ben), reading);
  EXPECT_EQ(rights(anonymous), none);
  object_acl = {{Grantee::all_users, "", Permission::read}, {Grantee::user, "ann", Permission::read}};
  EXPECT_EQ(rights(anonymous), reading);
  bucket.block.ignore_public_acls = true;
  EXPECT_EQ(rights(anonymous), none);
  EXPECT_EQ(rights(ben), none);
  EXPECT_EQ(rights(ann), reading);
}

TEST_F(Authorize, EnforcedOwnershipEndsGrantsAndTheWritersRights) {
  object_owner = "ann";
  bucket.acl = object_acl = {{Grantee::all_users, "", Permission::read}};
  EXPECT_EQ(decide(ann, Action::put_object_acl), Decision::allowed);
  EXPECT_EQ(decide(ann, Action::put_object_retention), Decision::not_granted);
  bucket.ownership = Ownership::bucket_owner_enforced;
  EXPECT_EQ(rights(ann), none);
}

TEST_F(Authorize, AnAllowInEitherPolicySuffices) {
  EXPECT_EQ(rights({.user = "ann", .policy = own_policy("Allow", "s3:GetObject")}), get_only);
  bucket.policy = bucket_policy("Allow", "s3:GetObject", "ann");
  EXPECT_EQ(rights(ann), get_only);
  EXPECT_EQ(rights(ben), none);
}

TEST_F(Authorize, AUsersPolicyGivesNoRightsOverTheAccountsOfOthers) {
  const Principal broad{.user = "ann", .policy = own_policy("Allow", "*")};
  for (const Action action : {Action::list_all_my_buckets, Action::create_bucket, Action::administer}) {
    EXPECT_EQ(authorize(broad, action, {.account = "ann"}, facts), Decision::allowed);
    EXPECT_EQ(authorize(broad, action, {.account = "ben"}, facts), Decision::not_granted);
  }
}

TEST_F(Authorize, ARestrictedBucketKeepsOnlyWhatIsNotPublic) {
  bucket.policy = bucket_policy("Allow", "s3:GetObject", "*");
  EXPECT_EQ(rights(anonymous), get_only);
  bucket.block.restrict_public_buckets = true;
  EXPECT_EQ(rights(anonymous), none);
  EXPECT_EQ(rights(ann), none);
  bucket.policy = bucket_policy("Allow", "s3:GetObject", "*", R"({"StringEquals": {"aws:username": "ann"}})");
  EXPECT_EQ(rights(ann), get_only);
}

TEST_F(Authorize, ABucketsDenyLeavesItsOwnerOnlyThePolicy) {
  bucket.acl = object_acl = {{Grantee::all_users, "", Permission::full_control}};
  bucket.policy = bucket_policy("Deny", "*", "*");
  const Actions policy_actions{"s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"};
  EXPECT_EQ(rights(owner), policy_actions);
  EXPECT_EQ(rights(admin), policy_actions);
  EXPECT_EQ(rights({.user = "ann", .policy = own_policy("Allow", "*")}), none);
  EXPECT_EQ(decide(anonymous, Action::get_object), Decision::denied_by_policy);
}

TEST_F(Authorize, AUsersDenyHoldsInTheirOwnBucket) {
  bucket.policy = bucket_policy("Allow", "*", "*");
  EXPECT_EQ(rights({.user = "owner", .policy = own_policy("Deny", "*")}), none);
}

TEST_F(Authorize, ASessionPolicyOnlyTakesRightsAway) {
  EXPECT_EQ(rights({.user = "owner", .session_policy = own_policy("Allow", "s3:GetObject")}), get_only);
  EXPECT_EQ(rights({.user = "admin", .session_policy = own_policy("Allow", "s3:GetObject")}), get_only);
  EXPECT_EQ(rights({.user = "ann", .session_policy = own_policy("Allow", "*")}), none);
}

TEST_F(Authorize, ConditionsSeeTheObjectsTags) {
  bucket.policy = bucket_policy("Allow", "s3:GetObject", "*", R"({"StringEquals": {"s3:ExistingObjectTag/A": "1"}})");
  tags = {{"a", "1"}};
  EXPECT_EQ(rights(ann), none);
  tags = {{"A", "1"}};
  EXPECT_EQ(rights(ann), get_only);
}

TEST_F(Authorize, ARestrictedPrincipalHasNoneOfItsUsersRights) {
  bucket.policy = bucket_policy("Allow", "*", "owner");
  bucket.acl = {{Grantee::user, "owner", Permission::full_control}};
  EXPECT_EQ(rights({.user = "owner", .restricted = true, .policy = own_policy("Allow", "*")}), none);
}

TEST_F(Authorize, ASignedLinkStaysInItsAccountAndContainer) {
  EXPECT_EQ(rights({.user = "admin", .only_account = "admin"}), none);
  EXPECT_EQ(rights({.user = "owner", .only_account = "owner", .only_bucket = "another"}), none);
  EXPECT_EQ(rights({.user = "owner", .only_account = "owner", .only_bucket = "b"}), rights(owner));
}

TEST_F(Authorize, ContainerAclsGrantReadsOfCurrentObjectsAndWrites) {
  bucket.container_write = *ContainerAcl::parse("ben", true);
  bucket.container_read = *ContainerAcl::parse("ann", false);
  const Actions with_listing{"s3:GetObject", "s3:ListBucket"};
  EXPECT_EQ(rights(ben), writing);
  EXPECT_EQ(rights(ann), with_listing);
  bucket.container_read = *ContainerAcl::parse(".r:page.example", false);
  EXPECT_EQ(rights(anonymous), none);
  facts.add("aws:referer", "https://page.example/");
  EXPECT_EQ(rights(anonymous), get_only);
  bucket.container_read = *ContainerAcl::parse(".r:*,.rlistings,*:*", false);
  EXPECT_EQ(rights(anonymous), with_listing);
  bucket.block.ignore_public_acls = true;
  EXPECT_EQ(rights(ann), none);
}

TEST_F(Authorize, AnAccountAclGrantsByLevel) {
  account_acl = *AccountAcl::parse(R"({"read-only": ["ann"], "read-write": ["ben"], "admin": ["cat"]})");
  EXPECT_EQ(decide(ann, Action::get_object), Decision::allowed);
  for (const std::string_view name : rights(ann)) {
    EXPECT_TRUE(name.starts_with("s3:Get") || name.starts_with("s3:List")) << name;
  }
  EXPECT_EQ(decide(ben, Action::delete_bucket), Decision::allowed);
  EXPECT_EQ(decide(ben, Action::administer), Decision::not_granted);
  EXPECT_EQ(decide(ben, Action::put_bucket_policy), Decision::not_granted);
  EXPECT_EQ(rights({.user = "cat", .groups = {"cat"}}), rights(owner));
}

TEST_F(Authorize, ALimitedUserHasOnlyWhatItsPolicyAllowsEvenAsTheOwner) {
  bucket.policy = bucket_policy("Allow", "s3:*", "*");
  Principal limited{.user = "owner", .limited = true};
  EXPECT_EQ(rights(limited), Actions());
  limited.policy = own_policy("Allow", "s3:GetObject");
  EXPECT_EQ(rights(limited), Actions{"s3:GetObject"});
}

TEST_F(Authorize, AKeysPolicyOnlyTakesRightsAway) {
  EXPECT_EQ(rights({.user = "admin", .key_policy = own_policy("Allow", "s3:GetObject")}), Actions{"s3:GetObject"});
  EXPECT_EQ(rights({.user = "ann", .key_policy = own_policy("Allow", "s3:*")}), Actions());
}

TEST_F(Authorize, GrantsAndOwnershipDoNotPassToALaterUserOfTheName) {
  object_owner = "ann";
  bucket.acl = {{.user = "ann", .permission = Permission::full_control, .incarnation = 1}};
  EXPECT_EQ(rights({.user = "ann", .incarnation = 3}), Actions());
  EXPECT_EQ(decide({.user = "ann", .incarnation = 1}, Action::put_object), Decision::allowed);
  EXPECT_EQ(decide(ann, Action::get_object), Decision::allowed);
}

}  // namespace
}  // namespace cairn::access
