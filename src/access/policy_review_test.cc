#include "access/policy_review.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

namespace cairn::access {
namespace {

using ::testing::ElementsAre;

struct ReviewedStatement {
  std::string effect;
  std::vector<std::string> actions;  // without "s3:"; "!" before the first makes them a NotAction
  std::vector<std::string> paths;    // likewise
  std::string more{};                // further members
};

std::string reviewed_text(const std::vector<ReviewedStatement>& statements) {
  nlohmann::json list = nlohmann::json::array();
  for (const ReviewedStatement& one : statements) {
    nlohmann::json statement = nlohmann::json::parse(fmt::format("{{{}}}", one.more));
    statement["Effect"] = one.effect;
    const auto add = [&](const std::string& member, const std::string& prefix, const std::vector<std::string>& names) {
      const bool negated = names.front().starts_with('!');
      for (const std::string& name : names)
        statement[negated ? "Not" + member : member].push_back(prefix + name.substr(name.starts_with('!') ? 1 : 0));
    };
    add("Action", "s3:", one.actions);
    add("Resource", "arn:aws:s3:::", one.paths);
    list.push_back(std::move(statement));
  }
  return nlohmann::json{{"Statement", list}}.dump();
}

std::string warnings_of(const std::vector<ReviewedStatement>& statements, std::string_view bucket = "") {
  const auto review = review_policy(reviewed_text(statements), bucket);
  return review ? fmt::format("{}", fmt::join(review->warnings, "\n")) : review.error().to_string();
}

constexpr const char* kWithoutTls = R"("Condition": {"Bool": {"aws:SecureTransport": false}})";
constexpr const char* kHomePrefix = R"("Condition": {"StringLike": {"s3:prefix": "home/*"}})";

TEST(PolicyReview, NamesWhatAStatementLacks) {
  const std::pair<std::vector<ReviewedStatement>, std::string> cases[] = {
      {{{"Deny", {"GetObject"}, {"b/*"}}}, "denies s3:GetObject but not s3:GetObjectVersion"},
      {{{"Deny", {"DeleteObject"}, {"*"}}}, "but not s3:DeleteObjectVersion"},
      {{{"Deny", {"*Object"}, {"b/x"}}}, "but not s3:DeleteObjectVersion"},
      {{{"Deny", {"PutObjectAcl"}, {"b/*"}}}, "but not s3:PutObjectVersionAcl"},
      {{{"Deny", {"DeleteObjectTagging"}, {"b/*"}}}, "but not s3:DeleteObjectVersionTagging"},
      {{{"Deny", {"GetObjectVersion"}, {"b/*"}}}, "but not s3:GetObject,"},
      {{{"Deny", {"ListBucket"}, {"b"}}}, "but not s3:ListBucketVersions"},
      {{{"Deny", {"GetObject"}, {"!b/public/*"}}}, "but not s3:GetObjectVersion"},
      {{{"Allow", {"!DeleteObject"}, {"b", "b/*"}}}, "excludes s3:DeleteObject but not s3:DeleteObjectVersion"},
      {{{"Deny", {"GetObject"}, {"b/*"}}, {"Deny", {"GetObjectVersion"}, {"b/x/*"}}},
       "statement 1 denies s3:GetObject "},
      {{{"Deny", {"GetObject"}, {"b/*"}}, {"Deny", {"GetObject*"}, {"b/*"}, kWithoutTls}}, "not s3:GetObjectVersion"},
      {{{"Allow", {"*"}, {"b/*"}}}, "does not allow s3:ListBucket on the bucket"},
      {{{"Allow", {"ListBucket", "GetObject"}, {"a", "a/*", "b/*"}}}, "add the resource arn:aws:s3:::b"},
      {{{"Deny", {"*"}, {"b/*"}}}, "does not withhold s3:ListBucket, s3:CreateBucket, s3:DeleteBucket and"},
      {{{"Deny", {"DeleteBucket"}, {"b/*"}}}, "does not withhold s3:DeleteBucket"},
      {{{"Deny", {"*"}, {"b/secret/*"}}}, "condition on s3:prefix"},
      {{{"Deny", {"*"}, {"b"}}}, "add the resource arn:aws:s3:::b/*"},
      {{{"Allow", {"PutObject"}, {"b"}}}, "does not allow s3:PutObject on objects"},
      {{{"Allow", {"*"}, {"!b"}}}, "does not withhold s3:GetObject"},
      {{{"Allow", {"*"}, {"!b/*"}}}, "does not withhold s3:ListBucket"},
      {{{"Deny", {"PutObject"}, {"b/secret/"}}}, "add the resource arn:aws:s3:::b/secret/*"},
      {{{"Deny", {"HeadBucket"}, {"b"}}}, "HeadBucket needs s3:ListBucket"},
      {{{"Deny", {"ListAllMyBuckets"}, {"b"}}}, "only to the resource arn:aws:s3:::*"},
      {{{"Deny", {"List*"}, {"b"}, R"("Condition": {"StringEquals": {"s3:prefix": "a/*"}})"}}, "use StringLike"},
      {{{"Deny", {"DeleteObject*"}, {"b/*"}, R"("Condition": {"StringEquals": {"s3:ExistingObjectTag/keep": "y"}})"}},
       "never applies to s3:DeleteObject"},
  };
  for (const auto& [statements, expected] : cases)
    EXPECT_THAT(warnings_of(statements), ::testing::HasSubstr(expected)) << reviewed_text(statements);
}

TEST(PolicyReview, IsSilentAboutPoliciesThatDoWhatTheySay) {
  const std::vector<ReviewedStatement> cases[] = {
      {{"Allow", {"*"}, {"*"}}},
      {{"Allow", {"GetBucketLocation", "GetObject"}, {"*"}}},
      {{"Allow", {"ListBucket", "GetObject"}, {"b", "b/holiday/*"}}},
      {{"Allow", {"*"}, {"b", "b/*"}}, {"Deny", {"GetObject*", "DeleteObject*"}, {"b/*"}}},
      {{"Deny", {"GetObject"}, {"b/x/*"}}, {"Deny", {"GetObject*"}, {"b/*"}}},
      {{"Deny", {"GetObject"}, {"b/*"}, kWithoutTls}, {"Deny", {"GetObjectVersion"}, {"b/*"}, kWithoutTls}},
      {{"Deny", {"DeleteObjectVersion"}, {"b/*"}}},
      {{"Allow", {"ListBucket"}, {"b"}, kHomePrefix}, {"Allow", {"*"}, {"b/home/${aws:username}/*"}}},
      {{"Allow", {"*"}, {"b"}}, {"Allow", {"*"}, {"b/*"}}},
      {{"Allow", {"List*"}, {"b"}}},
      {{"Allow", {"*"}, {"team-*"}}},
      {{"Deny", {"*"}, {"!b", "b/*"}}},
      {{"Deny", {"CreateBucket", "ListAllMyBuckets"}, {"*"}}},
  };
  for (const auto& statements : cases) EXPECT_EQ(warnings_of(statements), "") << reviewed_text(statements);
}

TEST(PolicyReview, ADenyOfOthersDoesNotCloseAGap) {
  const auto with_second_for = [](const std::string& principal) {
    return warnings_of({{"Deny", {"DeleteObject"}, {"b/*"}, R"("Principal": {"AWS": ["ann", "ben"]})"},
                        {"Deny", {"DeleteObjectVersion"}, {"b/*"}, R"("Principal": )" + principal}},
                       "b");
  };
  EXPECT_THAT(with_second_for(R"({"AWS": "ann"})"), ::testing::HasSubstr("not s3:DeleteObjectVersion"));
  EXPECT_EQ(with_second_for(R"("*")"), "");
}

TEST(PolicyReview, ABucketsPolicyReachesNothingElse) {
  const std::string all = R"("Principal": "*")";
  EXPECT_THAT(warnings_of({{"Deny", {"PutObject"}, {"c*/*"}, all}}, "b"), ::testing::HasSubstr("matches nothing"));
  EXPECT_THAT(warnings_of({{"Deny", {"CreateBucket"}, {"*"}, all}}, "b"), ::testing::HasSubstr("only a user's policy"));
  EXPECT_EQ(warnings_of({{"Deny", {"PutObject"}, {"*.exe", "?/*"}, all}}, "b"), "");
}

TEST(PolicyReview, ListsTheBucketsThatAreWithheldByName) {
  const auto review = review_policy(
      reviewed_text({{"Allow", {"*"}, {"a/*"}}, {"Deny", {"*"}, {"b/*", "c*"}}, {"Allow", {"*"}, {"!d"}}}), "");
  ASSERT_TRUE(review);
  EXPECT_THAT(review->protected_buckets, ElementsAre(::testing::Pair(2, "b"), ::testing::Pair(3, "d")));
}

}  // namespace
}  // namespace cairn::access
