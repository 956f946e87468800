#include "ldap/sync.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <utility>

namespace cairn::ldap {
namespace {

using testing::ElementsAre;
using testing::Key;

// Its name and its id consist of one hexadecimal digit.
Entry entry_named(char digit) {
  const std::string name(1, digit);
  Entry entry{"cn=" + name};
  entry.attributes["cn"] = {name};
  entry.attributes["entryuuid"] = {std::string(36, digit)};
  return entry;
}

// The cluster has the users a, b and c, all in the group f.
class LdapSync : public testing::Test {
 protected:
  LdapSync() {
    catalog_.add(identity::Group{.id = 5, .name = "f", .outside_id = provider_.outside_id(std::string(36, 'f'))});
    for (const char digit : {'a', 'b', 'c'}) {
      object::User& user = users_.emplace_back();
      user.name = user.display_name = std::string(1, digit);
      user.groups = {5};
      user.login_secret = "secret";
      user.outside_id = provider_.outside_id(std::string(36, digit));
    }
  }

  void list_users(std::string_view digits) {
    for (const char digit : digits) EXPECT_TRUE(listing_.add_user(entry_named(digit)));
  }
  void list_group(char digit, std::string_view members, const char* attribute = "member") {
    Entry entry = entry_named(digit);
    for (const char member : members) entry.attributes[attribute].push_back(std::string("CN = ") + member);
    EXPECT_TRUE(listing_.add_group(entry));
  }
  // Further entries are those of the next server.
  void next_server() { servers_.read.push_back(std::exchange(listing_, Listing(Settings{.name_attribute = "cn"}, 1))); }
  SyncPlan plan(bool accepts = false) const {
    Listings all = servers_;
    all.read.push_back(listing_);
    return plan_sync(all, provider_, catalog_, users_, accepts, kNowUnixNs, admitted_groups_);
  }

  static constexpr int64_t kNowUnixNs = 10;
  const identity::Provider provider_{.id = 7, .name = "corp", .kind = identity::ProviderKind::ldap};
  identity::Catalog catalog_;
  std::vector<object::User> users_;
  std::set<identity::Id> admitted_groups_;
  Listings servers_;
  Listing listing_{Settings{.name_attribute = "cn"}, 1};
};

TEST_F(LdapSync, FollowsNestedGroupsThroughCyclesAndRanges) {
  list_users("abcd");
  list_group('f', "a", "member;range=0-0");
  list_group('f', "e", "member;range=1-*");
  list_group('e', "bcf");
  EXPECT_TRUE(plan().changed.empty());
  EXPECT_EQ(plan().held_memberships, 0U);
  EXPECT_EQ(plan().added.size(), 1U);
}

TEST_F(LdapSync, ResolvesEachSpellingOfAMemberAndCountsTheRest) {
  Entry user = entry_named('a');
  user.dn = "cn=Émile Roy+sn=Roy,dc=corp";
  user.attributes["uid"] = {"emile", "roy"};
  ASSERT_TRUE(listing_.add_user(user));
  char digit = '0';
  const auto groups_after = [&](const char* attribute, const char* member) {
    Entry group = entry_named(++digit);
    group.attributes[attribute] = {member};
    EXPECT_TRUE(listing_.add_group(group));
    return listing_.groups_of(listing_.users().begin()->second).size();
  };
  EXPECT_EQ(groups_after("uniquemember", "cn=Émile Roy+sn=Roy,dc=corp#'01'B"), 1U);
  EXPECT_EQ(groups_after("member", "SN=roy+cn=\\C3\\A9mile  roy, dc=corp"), 2U);
  EXPECT_EQ(groups_after("memberuid", "roy"), 3U);
  EXPECT_EQ(groups_after("member", "cn=1"), 4U);
  EXPECT_EQ(groups_after("member", "cn=Emile Roy+sn=Roy,dc=corp"), 4U);
  EXPECT_EQ(groups_after("member", "cn=Émile Roy\\+sn=Roy,dc=corp"), 4U);
  EXPECT_EQ(listing_.unresolved_members(), 2U);
}

TEST_F(LdapSync, EntriesWithSimilarDnsShareNoGroups) {
  EXPECT_NE(canonical_dn("uid=groß", false), canonical_dn("uid=groẞ", false));
  list_users("a");
  Entry similar = entry_named('b');
  similar.dn = "cn=A";
  ASSERT_TRUE(listing_.add_user(similar));
  Entry group = entry_named('f');
  group.attributes["member"] = {"cn=a"};
  ASSERT_TRUE(listing_.add_group(group));
  EXPECT_EQ(listing_.groups_of(listing_.users().begin()->second).size(), 1U);
  EXPECT_TRUE(listing_.groups_of(listing_.users().rbegin()->second).empty());
}

TEST_F(LdapSync, LocalGroupsCountTowardsTheLimit) {
  users_[0].groups.clear();
  for (identity::Id id = 100; id < 100 + identity::kMaxGroupsOfUser; ++id) {
    catalog_.add(identity::Group{.id = id, .name = std::to_string(id)});
    users_[0].groups.push_back(id);
  }
  list_users("abc");
  list_group('f', "abc");
  SeededRng rng(1);
  ASSERT_TRUE(object::apply_person(users_[0], provider_, catalog_, plan().changed.at("a"), rng));
  EXPECT_TRUE(users_[0].disabled_outside);
  EXPECT_EQ(users_[0].groups.size(), identity::kMaxGroupsOfUser);
  EXPECT_TRUE(plan().changed.empty());
}

TEST_F(LdapSync, GainsNeedAllServers) {
  users_[0].disabled_outside = true;
  users_[1].groups.clear();
  list_users("abc");
  list_group('f', "ab");
  EXPECT_EQ(plan().changed.size(), 3U);
  EXPECT_THAT(plan().unlocked, ElementsAre("a"));
  servers_.has_all = false;
  EXPECT_THAT(plan().changed, ElementsAre(Key("c")));
  servers_.has_all = true;
  next_server();
  list_users("bc");
  list_group('f', "c");
  EXPECT_THAT(plan().changed, ElementsAre(Key("c")));
}

TEST_F(LdapSync, AnyServerLocksAndDemotes) {
  list_users("abcd");
  list_group('f', "abcd");
  next_server();
  list_users("bc");
  list_group('f', "acd");
  for (const char digit : {'a', 'd'}) {
    Entry locked = entry_named(digit);
    locked.attributes["nsaccountlock"] = {"TRUE"};
    ASSERT_TRUE(listing_.add_user(locked));
  }
  const SyncPlan made = plan();
  ASSERT_THAT(made.changed, ElementsAre(Key("a"), Key("b")));
  EXPECT_TRUE(made.changed.at("a").disabled);
  EXPECT_TRUE(made.changed.at("b").groups.empty());
  EXPECT_TRUE(made.added.empty());
}

TEST_F(LdapSync, AHalfLoadedReplicaRemovesNothing) {
  list_users("abc");
  list_group('f', "abc");
  next_server();
  list_users("ab");
  EXPECT_TRUE(plan().changed.empty());
}

TEST_F(LdapSync, AFallbackDeletesOnlyUsersThatItHadAndAddsNone) {
  servers_.has_first = servers_.has_all = false;
  servers_.replicated.insert(std::string(36, 'b'));
  list_users("ad");
  list_group('f', "a");
  EXPECT_THAT(plan().changed, ElementsAre(Key("b")));
  EXPECT_TRUE(plan().added.empty());
}

TEST_F(LdapSync, AGroupThatGrantsAndDeniesChangesWhereTheRespondingServersAgree) {
  // Its missing policy could do either.
  catalog_.add(
      identity::Group{.id = 6, .name = "e", .outside_id = provider_.outside_id(std::string(36, 'e')), .policies = {9}});
  users_[2].groups = {5, 6};
  servers_.has_all = false;
  list_users("abc");
  list_group('f', "abc");
  list_group('e', "ab");
  next_server();
  list_users("abc");
  list_group('f', "abc");
  list_group('e', "ac");
  EXPECT_THAT(plan().changed, ElementsAre(Key("a")));
}

TEST_F(LdapSync, OneServerAddsNobodyToADenyingGroupThatAShareNames) {
  const std::string deny = R"({"Statement": [{"Effect": "Deny", "Action": "s3:*", "Resource": "*"}]})";
  ASSERT_TRUE(catalog_.add(identity::NamedPolicy{.id = 9, .name = "deny", .text = deny}, identity::Catalog()));
  catalog_.add(
      identity::Group{.id = 6, .name = "e", .outside_id = provider_.outside_id(std::string(36, 'e')), .policies = {9}});
  for (const char* members : {"", "a"}) {
    if (*members != 0) next_server();
    list_users("abc");
    list_group('f', "abc");
    list_group('e', members);
  }
  EXPECT_THAT(plan().changed, ElementsAre(Key("a")));
  admitted_groups_ = {6};
  EXPECT_TRUE(plan().changed.empty());
}

TEST_F(LdapSync, AFallbackAddsNobodyToAGroupThatGrantsAndDenies) {
  catalog_.add(
      identity::Group{.id = 6, .name = "e", .outside_id = provider_.outside_id(std::string(36, 'e')), .policies = {9}});
  servers_.has_first = servers_.has_all = false;
  list_users("abc");
  list_group('f', "abc");
  list_group('e', "a");
  EXPECT_TRUE(plan().changed.empty());
}

TEST_F(LdapSync, AnyServerDemotesAnAdministratorDespiteADeny) {
  catalog_.add(identity::Group{.id = 6,
                               .name = "e",
                               .outside_id = provider_.outside_id(std::string(36, 'e')),
                               .role = identity::AdminRole::administrator,
                               .policies = {9}});
  users_[2].groups = {5, 6};
  list_users("abc");
  list_group('f', "abc");
  list_group('e', "a");
  next_server();
  list_users("abc");
  list_group('f', "abc");
  list_group('e', "c");
  EXPECT_THAT(plan().changed, ElementsAre(Key("c")));
}

TEST_F(LdapSync, AppliesOrdinaryRemovals) {
  list_users("ab");
  list_group('f', "d");
  const SyncPlan made = plan();
  ASSERT_THAT(made.changed, ElementsAre(Key("a"), Key("b"), Key("c")));
  EXPECT_TRUE(made.changed.at("a").groups.empty());
  EXPECT_FALSE(made.changed.at("a").disabled);
  EXPECT_TRUE(made.changed.at("c").disabled);
}

TEST_F(LdapSync, YieldsToANewerSyncButNotToAClockThatWasAhead) {
  list_users("ab");
  list_group('f', "a");
  for (object::User& user : users_) user.confirmed_unix_ns = kNowUnixNs;
  EXPECT_TRUE(plan().changed.empty());
  for (object::User& user : users_) ++user.confirmed_unix_ns;
  const SyncPlan made = plan();
  ASSERT_EQ(made.changed.size(), 3U);
  SeededRng rng(1);
  for (object::User& user : users_) {
    EXPECT_TRUE(object::apply_person(user, provider_, catalog_, made.changed.at(user.name), rng));
    EXPECT_EQ(user.confirmed_unix_ns, listing_.as_of_unix_ns());
  }
  EXPECT_TRUE(users_[1].groups.empty());
  EXPECT_TRUE(users_[2].disabled_outside);
}

TEST_F(LdapSync, HoldsVanishedUsersButStillDisables) {
  EXPECT_EQ(plan().held_users, 3U);
  EXPECT_TRUE(plan().changed.empty());
  Entry locked = entry_named('a');
  locked.attributes["nsaccountlock"] = {"TRUE"};
  ASSERT_TRUE(listing_.add_user(locked));
  EXPECT_THAT(plan().changed, ElementsAre(Key("a")));
  EXPECT_EQ(plan(true).changed.size(), 3U);
}

TEST_F(LdapSync, HoldsTheMembershipsOfGroupsThatVanishOrHideTheirMembers) {
  list_users("abc");
  EXPECT_EQ(plan().held_memberships, 3U);
  list_group('f', "");
  list_group('e', "d");
  EXPECT_TRUE(plan().changed.empty());
  EXPECT_EQ(plan(true).changed.size(), 3U);
}

TEST(LdapEntry, ReadsTheAttributesOfActiveDirectory) {
  Entry entry;
  entry.attributes["objectsid"] = {std::string("\1\2\0\0\0\0\0\5\x20\0\0\0\x20\2\0\0", 16)};
  entry.attributes["accountexpires"] = {"116444736000000010"};
  entry.attributes["member;range=0-1499"] = {"cn=a"};
  EXPECT_EQ(entry.subject(true), "S-1-5-32-544");
  EXPECT_EQ(entry.next_member().value_or(0), 1500U);
  EXPECT_FALSE(entry.is_disabled(900));
  EXPECT_TRUE(entry.is_disabled(1000));
  entry.attributes["objectsid"][0].pop_back();
  EXPECT_EQ(entry.subject(true), "");
  EXPECT_EQ(escape_filter("a*)(\\"), "a\\2a\\29\\28\\5c");
}

TEST(LdapEntry, IsEnabledOnlyBetweenItsStartAndEnd) {
  constexpr int64_t kLimitUnixNs = int64_t{946'729'800} * 1'000'000'000;
  for (const char* limit : {"20000101123000Z", "200001011400+0130", "2000010112.5Z", "20000101073000,0-05"}) {
    Entry ending;
    ending.attributes["pwdendtime"] = {limit};
    EXPECT_FALSE(ending.is_disabled(kLimitUnixNs - 1)) << limit;
    EXPECT_TRUE(ending.is_disabled(kLimitUnixNs)) << limit;
    Entry starting;
    starting.attributes["pwdstarttime"] = {limit};
    EXPECT_TRUE(starting.is_disabled(kLimitUnixNs - 1)) << limit;
    EXPECT_FALSE(starting.is_disabled(kLimitUnixNs)) << limit;
  }
  Entry entry;
  entry.attributes["pwdendtime"] = {"99991231235959Z"};
  EXPECT_FALSE(entry.is_disabled(kLimitUnixNs));
  entry.attributes["pwdendtime"] = {"soon"};
  EXPECT_TRUE(entry.is_disabled(kLimitUnixNs));
}

TEST(LdapSettings, AcceptsOnlyUrlsOfOneServer) {
  EXPECT_EQ(ServerUrl::parse("ldaps://[::1]").value().port, 636);
  for (const char* url :
       {"", "ldap://", "ldapi://a", "ldap://a ldap://b", "ldap://a/dc=b", "ldap://u:p@a", "ldap://a:70000"})
    EXPECT_FALSE(ServerUrl::parse(url)) << url;
}

}  // namespace
}  // namespace cairn::ldap
