#include "access/condition.h"

#include <gtest/gtest.h>

#include "access/testing/given_facts.h"

namespace cairn::access {
namespace {

using Texts = std::vector<std::string>;

// `given`: the request's values of the key.
bool condition_holds(std::string_view name, const Texts& wanted, const Texts& given) {
  testing::GivenFacts facts;
  for (const std::string& value : given) facts.add("s3:prefix", value);
  const Result<Condition> condition = Condition::parse(name, "s3:prefix", wanted);
  EXPECT_TRUE(condition) << name;
  return condition && condition->holds(facts, "ann");
}

TEST(Condition, EachOperatorAndItsNegation) {
  struct Row {
    const char* name;
    const char* negation;
    const char* wanted;
    const char* fitting;
    const char* other;
  };
  const Row rows[] = {
      {"StringEquals", "StringNotEquals", "a*", "a*", "ab"},
      {"StringEquals", "StringNotEquals", "${aws:username}", "ann", "Ann"},
      {"StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", "aB", "Ab", "abc"},
      {"StringLike", "StringNotLike", "a*", "ab", "Ab"},
      {"ArnEquals", "ArnNotEquals", "arn:aws:iam:::user/a*", "arn:aws:iam:::user/ann", "arn:aws:iam:::user/ben"},
      {"ArnLike", "ArnNotLike", "arn:*/ann", "arn:aws:iam:::user/ann", "arn:aws:iam:::user/ben"},
      {"NumericEquals", "NumericNotEquals", "10", "010", "ten"},
      {"DateEquals", "DateNotEquals", "1970-01-02T00:00:00Z", "86400", "1970-01-02T00:00:01Z"},
      {"IpAddress", "NotIpAddress", "192.0.2.0/25", "192.0.2.127", "192.0.2.128"},
      {"IpAddress", "NotIpAddress", "192.0.2.1", "192.0.2.1", "192.0.2.10"},
      {"IpAddress", "NotIpAddress", "2001:db8::/32", "2001:db8::1", "192.0.2.1"}};
  for (const Row& row : rows) {
    SCOPED_TRACE(row.wanted);
    EXPECT_TRUE(condition_holds(row.name, {row.wanted}, {row.fitting}));
    EXPECT_FALSE(condition_holds(row.name, {row.wanted}, {row.other}));
    EXPECT_FALSE(condition_holds(row.name, {row.wanted}, {}));
    EXPECT_FALSE(condition_holds(row.negation, {row.wanted}, {row.fitting}));
    EXPECT_TRUE(condition_holds(row.negation, {row.wanted}, {row.other}));
    EXPECT_TRUE(condition_holds(row.negation, {row.wanted}, {}));
  }
}

TEST(Condition, NumbersAndDatesCompareByValue) {
  const std::pair<const char*, const char*> rows[] = {
      {"LessThan", "9 "}, {"LessThanEquals", "9 10 "}, {"GreaterThan", "100 "}, {"GreaterThanEquals", "10 100 "}};
  for (const auto& [comparison, expected] : rows) {
    for (const char* const type : {"Numeric", "Date"}) {
      std::string fitting;
      for (const char* const value : {"9", "10", "100", "neither"}) {
        if (condition_holds(std::string(type) + comparison, {"10"}, {value})) fitting.append(value).append(" ");
      }
      EXPECT_EQ(fitting, expected) << type << comparison;
    }
  }
}

TEST(Condition, OneOfSeveralValuesSuffices) {
  EXPECT_TRUE(condition_holds("StringEquals", {"a", "b"}, {"b"}));
  EXPECT_FALSE(condition_holds("StringNotEquals", {"a", "b"}, {"b"}));
  EXPECT_TRUE(condition_holds("StringNotEquals", {"a", "b"}, {"c"}));
}

TEST(Condition, NullAndIfExistsAskWhetherTheRequestHasTheKey) {
  EXPECT_TRUE(condition_holds("Null", {"true"}, {}));
  EXPECT_FALSE(condition_holds("Null", {"true"}, {""}));
  EXPECT_TRUE(condition_holds("Null", {"False"}, {"a"}));
  EXPECT_TRUE(condition_holds("BoolIfExists", {"true"}, {}));
  EXPECT_TRUE(condition_holds("BoolIfExists", {"True"}, {"true"}));
  EXPECT_FALSE(condition_holds("BoolIfExists", {"true"}, {"false"}));
}

TEST(Condition, QuantifiersRangeOverTheRequestsValues) {
  EXPECT_TRUE(condition_holds("ForAllValues:StringEquals", {"a", "b"}, {"b", "a"}));
  EXPECT_FALSE(condition_holds("ForAllValues:StringEquals", {"a", "b"}, {"a", "c"}));
  EXPECT_TRUE(condition_holds("ForAllValues:StringEquals", {"a"}, {}));
  EXPECT_TRUE(condition_holds("ForAnyValue:StringEquals", {"a", "b"}, {"c", "a"}));
  EXPECT_FALSE(condition_holds("ForAnyValue:StringEquals", {"a"}, {}));
  EXPECT_TRUE(condition_holds("ForAnyValue:StringNotEquals", {"a"}, {"a", "c"}));
  EXPECT_FALSE(condition_holds("ForAnyValue:StringNotEquals", {"a"}, {}));
}

TEST(Condition, KeysIgnoreCaseButTheNamesOfTagsDoNot) {
  const Result<Condition> condition = Condition::parse("StringEquals", "S3:RequestObjectTag/Team", {"a"});
  ASSERT_TRUE(condition);
  EXPECT_TRUE(condition->holds(testing::GivenFacts{{"s3:requestobjecttag/Team", "a"}}, ""));
  EXPECT_FALSE(condition->holds(testing::GivenFacts{{"s3:requestobjecttag/team", "a"}}, ""));
}

TEST(Condition, WhatCouldNeverApplyIsRefused) {
  const char* const rows[][3] = {{"StringEqual", "s3:prefix", "a"},
                                 {"StringEquals", "s3:prefx", "a"},
                                 {"StringEquals", "s3:prefix/a", "a"},
                                 {"StringEquals", "s3:prefix", "${unknown}"},
                                 {"Bool", "aws:SecureTransport", "yes"},
                                 {"Null", "s3:prefix", "1"},
                                 {"NumericEquals", "s3:max-keys", "ten"},
                                 {"DateEquals", "aws:CurrentTime", "tomorrow"},
                                 {"IpAddress", "aws:SourceIp", "192.0.2.0/33"}};
  for (const auto& [name, key, value] : rows) {
    EXPECT_EQ(Condition::parse(name, key, {value}).code(), Errc::invalid_argument) << name << " " << key;
  }
}

}  // namespace
}  // namespace cairn::access
