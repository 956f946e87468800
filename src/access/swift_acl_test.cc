#include "access/swift_acl.h"

#include <gtest/gtest.h>

namespace cairn::access {
namespace {

TEST(ContainerAcl, IsStoredInItsNormalForm) {
  const Result<ContainerAcl> acl = ContainerAcl::parse(" ann ,, .referrer : - *.page.example ,.rlistings", false);
  ASSERT_TRUE(acl);
  EXPECT_EQ(acl->text(), "ann,.r:-.page.example,.rlistings");
  EXPECT_TRUE(acl->allows_listings());
  EXPECT_TRUE(acl->names_any(std::vector<std::string>{"ben", "ann"}));
  EXPECT_FALSE(acl->names_any(std::vector<std::string>{"an", ".rlistings"}));
}

TEST(ContainerAcl, FaultyEntriesAreRefused) {
  for (const char* const text : {".r:", ".r:-", ".r:.", ".r:***", "ann,.unknown:a"}) {
    EXPECT_EQ(ContainerAcl::parse(text, false).code(), Errc::invalid_argument) << text;
  }
  EXPECT_EQ(ContainerAcl::parse(".r:*", true).code(), Errc::invalid_argument);
}

TEST(ContainerAcl, TheLastEntryThatMatchesTheReferersHostDecides) {
  const Result<ContainerAcl> acl = ContainerAcl::parse(".r:.page.example,.r:-bad.page.example", false);
  ASSERT_TRUE(acl);
  EXPECT_TRUE(acl->allows_referer("https://user@WWW.page.example:8443/a?b"));
  for (const char* const referer : {"", "www.page.example", "http://bad.page.example/", "http://otherpage.example/",
                                    "http://other.example/www.page.example", "http://www.page.example@other.example"}) {
    EXPECT_FALSE(acl->allows_referer(referer)) << referer;
  }
}

TEST(ContainerAcl, AnyRefererOrAnyUserMakesItPublic) {
  const std::pair<const char*, bool> rows[] = {
      {".r:*", true}, {".r:page.example", true}, {"*:*", true}, {".r:-*", false}, {"ann,.rlistings", false}};
  for (const auto& [text, expected] : rows) EXPECT_EQ(ContainerAcl::parse(text, false)->is_public(), expected) << text;
}

TEST(AccountAcl, TheHighestLevelOfAnyGroupCounts) {
  const Result<AccountAcl> acl = AccountAcl::parse(R"({ "read-only": ["ann", "team"], "admin": ["team"] })");
  ASSERT_TRUE(acl);
  EXPECT_EQ(acl->text(), R"({"admin":["team"],"read-only":["ann","team"]})");
  EXPECT_EQ(acl->level_of(std::vector<std::string>{"ann"}), AccountLevel::read_only);
  EXPECT_EQ(acl->level_of(std::vector<std::string>{"ann", "team"}), AccountLevel::admin);
  EXPECT_EQ(acl->level_of(std::vector<std::string>{"ben"}), AccountLevel::none);
}

TEST(AccountAcl, AnythingButListsOfNamesIsRefused) {
  for (const char* const text : {"ann", "[]", R"({"owner": []})", R"({"admin": "ann"})", R"({"admin": [1]})",
                                 R"({"admin": [["ann"]]})", R"({"admin": [], "admin": ["ann"]})"}) {
    EXPECT_EQ(AccountAcl::parse(text).code(), Errc::invalid_argument) << text;
  }
}

}  // namespace
}  // namespace cairn::access
