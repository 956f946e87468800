#include "access/policy.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "access/testing/given_facts.h"

namespace cairn::access {
namespace {

using ::testing::HasSubstr;

// Each statement lets everyone read "b/*", but for the members that it is given with. A null removes a member.
std::string policy_with(std::initializer_list<std::string_view> changes) {
  nlohmann::json statements = nlohmann::json::array();
  for (const std::string_view change : changes) {
    nlohmann::json statement = {
        {"Effect", "Allow"}, {"Principal", "*"}, {"Action", "s3:GetObject"}, {"Resource", "arn:aws:s3:::b/*"}};
    statement.merge_patch(nlohmann::json::parse(fmt::format("{{{}}}", change)));
    statements.push_back(std::move(statement));
  }
  return nlohmann::json{{"Version", "2012-10-17"}, {"Statement", statements}}.dump();
}

struct Asked {
  std::string_view user = "ann";
  Action action = Action::get_object;
  std::string_view resource = "b/key";
  testing::GivenFacts facts{};
};

// Or the error, if the policy is refused.
std::string verdict_of(std::string_view text, const Asked& asked = {}, Policy::Kind kind = Policy::Kind::bucket) {
  const Result<Policy> policy = Policy::parse(text, kind);
  if (!policy) return policy.error().to_string();
  const Policy::Verdict verdict = policy->evaluate({asked.user, asked.action, asked.resource, asked.facts});
  return verdict.denied ? "denied" : verdict.allowed ? "allowed" : "silent";
}

TEST(Policy, APrincipalMayBeWrittenInEachOfAwsForms) {
  for (const char* const principal :
       {R"({"AWS": "ann"})", R"({"AWS": "arn:aws:iam:::user/ann"})", R"({"AWS": "arn:aws:iam::ann:root"})",
        R"({"AWS": ["cat", "arn:aws:iam:::user/ann"]})", R"({"CanonicalUser": "ann"})"}) {
    const std::string text = policy_with({fmt::format(R"("Principal": {})", principal)});
    EXPECT_EQ(verdict_of(text), "allowed") << principal;
    for (const char* const other : {"ben", "an", "Ann", ""}) EXPECT_EQ(verdict_of(text, {.user = other}), "silent");
  }
}

TEST(Policy, EveryoneIncludesAnonymousRequests) {
  EXPECT_EQ(verdict_of(policy_with({""}), {.user = ""}), "allowed");
  EXPECT_EQ(verdict_of(policy_with({R"("Principal": {"AWS": ["ben", "*"]})"}), {.user = ""}), "allowed");
}

TEST(Policy, NotPrincipalDeniesEveryoneElse) {
  const std::string text = policy_with({R"("Effect": "Deny", "Principal": null, "NotPrincipal": {"AWS": "ann"})"});
  EXPECT_EQ(verdict_of(text), "silent");
  EXPECT_EQ(verdict_of(text, {.user = "ben"}), "denied");
  EXPECT_EQ(verdict_of(text, {.user = ""}), "denied");
}

TEST(Policy, TheNameOfAnActionGrantsThatActionAlone) {
  for (size_t named = 0; named < kActions; ++named) {
    const std::string_view name = action_info(static_cast<Action>(named)).name;
    const std::string text =
        policy_with({fmt::format(R"("Action": "{}", "Resource": "arn:aws:iam:::role/ben")", name)});
    for (size_t asked = 0; asked < kActions; ++asked) {
      ASSERT_EQ(verdict_of(text, {.action = static_cast<Action>(asked), .resource = ":role/ben"}),
                asked == named ? "allowed" : "silent")
          << name;
    }
  }
}

TEST(Policy, ActionsHaveWildcardsAndIgnoreCase) {
  const std::string text = policy_with({R"("Action": ["S3:getobject*", "s3:RestoreObject"])"});
  EXPECT_EQ(verdict_of(text, {.action = Action::get_object_acl}), "allowed");
  EXPECT_EQ(verdict_of(text, {.action = Action::put_object}), "silent");
}

TEST(Policy, NotActionAndNotResourceCoverTheRest) {
  const std::string actions = policy_with({R"("Action": null, "NotAction": "s3:Delete*")"});
  EXPECT_EQ(verdict_of(actions), "allowed");
  EXPECT_EQ(verdict_of(actions, {.action = Action::delete_object}), "silent");
  const std::string resources = policy_with({R"("Resource": null, "NotResource": "arn:aws:s3:::b/private/*")"});
  EXPECT_EQ(verdict_of(resources), "allowed");
  EXPECT_EQ(verdict_of(resources, {.resource = "b/private/key"}), "silent");
}

TEST(Policy, BroadGrantsOnBucketsGiveNoRoleAndNoSwiftKeys) {
  const std::string text = policy_with({R"("Action": null, "NotAction": "s3:Delete*", "Resource": "arn:aws:s3:::*")"});
  EXPECT_EQ(verdict_of(text, {.action = Action::assume_role, .resource = ":role/ben"}), "silent");
  EXPECT_EQ(verdict_of(text, {.action = Action::administer, .resource = "b"}), "silent");
  const std::string all = policy_with({R"("Action": "*", "Resource": "*")"});
  EXPECT_EQ(verdict_of(all, {.action = Action::assume_role, .resource = ":role/ben"}), "silent");
}

TEST(Policy, WhoeverIsDeniedS3sAclsIsDeniedSwifts) {
  const std::string text = policy_with({R"("Effect": "Deny", "Action": "s3:PutBucketAcl", "Resource": "*")"});
  EXPECT_EQ(verdict_of(text, {.action = Action::administer}), "denied");
}

TEST(Policy, ABucketsPolicyIsAboutThatBucket) {
  const Result<Policy> policy =
      Policy::parse(policy_with({"", R"("Resource": "arn:aws:s3:::*")"}), Policy::Kind::bucket);
  ASSERT_TRUE(policy);
  EXPECT_TRUE(policy->check_is_about("b"));
  EXPECT_EQ(policy->check_is_about("bb").code(), Errc::invalid_argument);
}

TEST(Policy, ABucketAndItsObjectsAreDifferentResources) {
  for (const char* const other : {"b", "bb/key", "B/key"}) {
    EXPECT_EQ(verdict_of(policy_with({""}), {.resource = other}), "silent") << other;
  }
  EXPECT_EQ(verdict_of(policy_with({R"("Resource": "arn:aws:s3:::b")"})), "silent");
  EXPECT_EQ(verdict_of(policy_with({R"("Resource": "arn:aws:s3:::b/a:b")"}), {.resource = "b/a:b"}), "allowed");
}

TEST(Policy, ADenyWinsWhereverItStands) {
  EXPECT_EQ(verdict_of(policy_with({"", R"("Effect": "Deny")"})), "denied");
  EXPECT_EQ(verdict_of(policy_with({R"("Effect": "Deny")", ""})), "denied");
  EXPECT_EQ(verdict_of(policy_with({R"("Effect": "Deny", "Resource": "arn:aws:s3:::b/other")", ""})), "allowed");
}

TEST(Policy, AllConditionsOfAStatementMustHold) {
  const std::string text = policy_with(
      {R"("Condition": {"Bool": {"aws:SecureTransport": true}, "NumericLessThan": {"s3:max-keys": [10]}})"});
  EXPECT_EQ(verdict_of(text, {.facts = {{"aws:securetransport", "true"}, {"s3:max-keys", "9"}}}), "allowed");
  EXPECT_EQ(verdict_of(text, {.facts = {{"aws:securetransport", "true"}, {"s3:max-keys", "10"}}}), "silent");
  EXPECT_EQ(verdict_of(text, {.facts = {{"aws:securetransport", "false"}, {"s3:max-keys", "9"}}}), "silent");
}

TEST(Policy, OnlyABucketsPolicyNamesPrincipals) {
  const std::string without = policy_with({R"("Principal": null)"});
  EXPECT_EQ(verdict_of(without, {}, Policy::Kind::identity), "allowed");
  EXPECT_THAT(verdict_of(without), HasSubstr("Principal"));
  EXPECT_THAT(verdict_of(policy_with({""}), {}, Policy::Kind::identity), HasSubstr("Principal"));
}

TEST(Policy, IsPublicUnlessConfinedToUsersOrANetwork) {
  const std::pair<const char*, bool> rows[] = {
      {"", true},
      {R"("Effect": "Deny")", false},
      {R"("Principal": {"AWS": "ann"})", false},
      {R"("Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})", false},
      {R"("Condition": {"IpAddress": {"aws:SourceIp": ["192.0.2.0/24", "0.0.0.0/1"]}})", true},
      {R"("Condition": {"IpAddress": {"aws:SourceIp": "2001:db8::/32"}})", false},
      {R"("Condition": {"IpAddress": {"aws:SourceIp": "2000::/8"}})", true},
      {R"("Condition": {"NotIpAddress": {"aws:SourceIp": "192.0.2.0/24"}})", true},
      {R"("Condition": {"StringEquals": {"aws:username": "ann"}})", false},
      {R"("Condition": {"StringEqualsIfExists": {"aws:username": "ann"}})", true},
      {R"("Condition": {"ForAllValues:StringEquals": {"aws:username": "ann"}})", true},
      {R"("Condition": {"StringLike": {"aws:username": "*"}})", true},
      {R"("Condition": {"StringEquals": {"aws:Referer": "page"}})", true}};
  for (const auto& [change, expected] : rows) {
    const Result<Policy> policy = Policy::parse(policy_with({change}), Policy::Kind::bucket);
    ASSERT_TRUE(policy) << change;
    EXPECT_EQ(policy->is_public(), expected) << change;
  }
}

TEST(Policy, AFaultyStatementIsRefusedByNumberAndReason) {
  const std::pair<const char*, const char*> rows[] = {
      {R"("Effect": "allow")", "Allow or Deny"},
      {R"("Effect": null)", "Allow or Deny"},
      {R"("Conditions": {})", "unknown member 'Conditions'"},
      {R"("Principal": {})", "empty"},
      {R"("Principal": {"Service": "logging"})", "unknown member 'Service'"},
      {R"("Principal": {"AWS": "arn:aws:iam:::user/a*"})", "the principal"},
      {R"("Principal": {"AWS": "arn:aws:iam::tenant:user/ann"})", "the principal"},
      {R"("Principal": {"AWS": ""})", "the principal"},
      {R"("Principal": null, "NotPrincipal": {"AWS": "ann"})", "needs the effect Deny"},
      {R"("Action": "s3:GetObjekt")", "unknown action 's3:GetObjekt'"},
      {R"("Action": [])", "empty list"},
      {R"("Action": [["s3:*"]])", "list of strings"},
      {R"("NotAction": "s3:*")", "either Action or NotAction"},
      {R"("Resource": null)", "either Resource or NotResource"},
      {R"("Resource": "b/*")", "the resource"},
      {R"("Condition": [])", "must be an object"},
      {R"("Condition": {"Bool": true})", "must map keys to values"}};
  for (const auto& [change, reason] : rows) {
    EXPECT_THAT(verdict_of(policy_with({"", change})), ::testing::AllOf(HasSubstr("statement 2"), HasSubstr(reason)));
  }
}

TEST(Policy, AFaultyDocumentIsRefused) {
  const std::pair<std::string, const char*> rows[] = {
      {"", "not valid JSON"},
      {"{\n\"Version\": 1,\n}\n", "in line 3"},
      {policy_with({""}) + "x", "not valid JSON"},
      {policy_with({""}) + '\0' + "x", "zero byte"},
      {"[]", "JSON object"},
      {policy_with({}), "no Statement"},
      {R"({"Version": "2030-01-01", "Statement": []})", "Version"},
      {R"({"Statement": {"Effect": "Deny", "Effect": "Allow"}})", "'Effect' is given twice"}};
  for (const auto& [text, reason] : rows) EXPECT_THAT(verdict_of(text), HasSubstr(reason));
}

TEST(Policy, SizeAndNestingAreLimited) {
  std::string text = policy_with({""});
  text.resize(kMaxPolicyBytes, ' ');
  EXPECT_EQ(verdict_of(text), "allowed");
  EXPECT_THAT(verdict_of(text + ' '), HasSubstr("at most 20480 bytes"));
  EXPECT_EQ(verdict_of(policy_with({R"("Condition": {"Null": {"s3:prefix": [true]}})"})), "allowed");
  EXPECT_THAT(verdict_of(policy_with({R"("Condition": {"Null": {"s3:prefix": [[true]]}})"})), HasSubstr("6 levels"));
  EXPECT_THAT(verdict_of(std::string(kMaxPolicyBytes, '[')), HasSubstr("6 levels"));
}

}  // namespace
}  // namespace cairn::access
