#include "gateway/smb/samba_config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gateway/smb/share_catalog.h"
#include "gateway/smb/unix_groups.h"

namespace cairn::smb {
namespace {

using testing::HasSubstr;
using testing::Not;

constexpr const char* kSomeHash = "8846f7eaee8fb117ad06bdd830b7586c";

Shares one_share() {
  return {.accounts = {{"S-1-1-0", {}, 70'001, kSomeHash}, {"alice", {}, 70'000, kSomeHash}, {"new", {}, 70'002, ""}},
          .shares = {{.name = "projects", .grants = {{"alice"}, {"S-1-1-0", Role::read_only}, {"new"}}}}};
}

std::string conf_of(const Shares& shares, const char* address = "127.0.0.1:445") {
  return smb_conf({.address = address}, shares, {});
}

TEST(SambaConfig, NamesUsersByNumberAndOnlyThoseWithAPassword) {
  const std::string text = conf_of(one_share());
  EXPECT_THAT(text, HasSubstr("\nvalid users = S-1-0-0 S-1-22-1-70000 S-1-22-1-70001\n"));
  EXPECT_THAT(text, HasSubstr("\nread list = S-1-0-0 S-1-22-1-70001\nadmin users = S-1-0-0\n"));
  EXPECT_THAT(text, Not(HasSubstr("alice")));
  EXPECT_THAT(text, Not(HasSubstr("%")));
  EXPECT_THAT(smbpasswd_file(one_share()), Not(HasSubstr("new")));
}

TEST(SambaConfig, AShareWithoutUsersAdmitsNobody) {
  EXPECT_THAT(conf_of({.shares = {{.name = "empty"}}}), HasSubstr("\nvalid users = S-1-0-0\n"));
}

TEST(SambaConfig, LeavesOutNamesThatWouldNotStayText) {
  for (const char* name : {"a]\n[b", "%U", "a\\", "a b", "a:0:0", "#a", ""}) {
    const Shares shares{.accounts = {{name, {}, 5, kSomeHash}}, .shares = {{.name = name}}};
    EXPECT_EQ(smb_conf({}, shares, {name}), smb_conf({}, {}, {})) << name;
    EXPECT_EQ(passwd_file(shares), passwd_file({})) << name;
    EXPECT_EQ(smbpasswd_file(shares), "") << name;
  }
  for (const char* name : {"global", "Globals", "HOMES", "printers", "IPC$"}) EXPECT_FALSE(check_share_name(name));
}

TEST(SambaConfig, AUserCalledRootIsNotRoot) {
  const std::string text = passwd_file({.accounts = {{"root", {}, 70'000, kSomeHash}}});
  EXPECT_THAT(text, testing::StartsWith("_root:x:0:0:"));
  EXPECT_THAT(text, HasSubstr("\nroot:x:70000:100:"));
}

TEST(SambaConfig, ProfilesChooseBetweenCachingAndPosixLocks) {
  Shares shares = one_share();
  EXPECT_THAT(conf_of(shares), HasSubstr("\noplocks = no\nlevel2 oplocks = no\ndurable handles = no\n"
                                         "posix locking = yes\nstrict locking = yes\n"));
  shares.shares[0].smb_only = shares.shares[0].encrypted = true;
  EXPECT_THAT(conf_of(shares), HasSubstr("\nserver smb encrypt = required\noplocks = yes\nlevel2 oplocks = yes\n"
                                         "durable handles = yes\nposix locking = no\n"));
}

TEST(SambaConfig, AShareWithPosixAclsStoresNoWindowsAcls) {
  Shares shares = one_share();
  EXPECT_THAT(conf_of(shares), HasSubstr(" acl_xattr "));
  shares.shares[0].posix_acls = true;
  EXPECT_THAT(conf_of(decode_shares(encode_shares(shares)).value()), Not(HasSubstr(" acl_xattr ")));
  EXPECT_EQ(shares.add_share({.name = "second"}).code(), Errc::condition_failed);
}

TEST(SambaConfig, ListsTheGroupsThatHaveAGid) {
  identity::Catalog catalog;
  catalog.add(identity::Group{.id = 1, .name = "staff", .gid = 600});
  catalog.add(identity::Group{.id = 2, .name = "users", .gid = 500});
  catalog.add(identity::Group{.id = 3, .name = "plain"});
  const Id128 ann{{1}};
  const Id128 bob{{2}};
  const Shares shares{.accounts = {{"ann", ann}, {"bob", bob}}};
  const auto before = unix_groups_of(shares, catalog, {{ann, {1, 3}}, {bob, {1, 2}}});
  EXPECT_EQ(group_file(before), group_file({}) + "_500:x:500:bob\nstaff:x:600:ann,bob\n");
  const auto after = unix_groups_of(shares, catalog, {{ann, {1, 2}}, {bob, {1, 3}}});
  EXPECT_THAT(former_members(before, after), testing::ElementsAre("bob"));
}

TEST(SambaConfig, AWithdrawnShareIsUnavailableUntilItsNameIsUsedAgain) {
  const std::string text = smb_conf({}, one_share(), {"old", "PROJECTS"});
  EXPECT_THAT(text, HasSubstr("\n[old]\navailable = no\n"));
  EXPECT_THAT(text, Not(HasSubstr("PROJECTS")));
}

TEST(SambaConfig, ListensOnlyWhereItIsTold) {
  EXPECT_THAT(conf_of({}, "127.0.0.2:9006"), HasSubstr("\ninterfaces = 127.0.0.2/8\nbind interfaces only = yes\n"));
  EXPECT_THAT(conf_of({}, "[2001:db8::1]:445"), HasSubstr("\ninterfaces = 2001:db8::1\n"));
  EXPECT_THAT(conf_of({}, "0.0.0.0:445"), Not(HasSubstr("interfaces")));
}

TEST(SambaConfig, NodesOnLoopbackGetAddressesOfTheirOwn) {
  const Id128 own{{2}};
  control::ClusterMap map;
  map.nodes = {{.id = {{1}}, .name = "", .address = "127.0.0.1:9002"},
               {.id = own, .name = "", .address = "127.0.0.1:9012"}};
  Site site;
  map.replicas = 3;
  site.set_ctdb_nodes(map, own, 4379);
  EXPECT_THAT(site.ctdb_nodes, testing::ElementsAre("127.43.0.1", "127.43.0.2"));
  EXPECT_EQ(site.ctdb_address, "127.43.0.2");
}

TEST(SmbAccounts, HashesPasswordsAsNtlmDoes) {
  EXPECT_EQ(*nt_hash_of("password"), kSomeHash);
  for (const std::string& bad : {std::string(), std::string("\xff"), std::string("a\0b", 3), std::string(257, 'a')})
    EXPECT_EQ(nt_hash_of(bad).code(), Errc::invalid_argument);
  EXPECT_TRUE(nt_hash_of(std::string(256, 'a')));
}

TEST(SmbAccounts, AUsersOwnGrantCountsAloneAndOtherwiseTheWidestOfItsGroups) {
  const auto id = [](uint8_t number) { return Id128{{number}}; };
  const Shares stored{.accounts = {{"both", id(1)}, {"disabled", id(2)}, {"named", id(3)}, {"other", id(4)}},
                      .shares = {{.grants = {{"disabled"}, {"named", Role::read_only}},
                                  .groups = {{7, Role::read_write}, {8, Role::read_only}}}}};
  Shares shares = decode_shares(encode_shares(stored)).value();
  shares.resolve({{id(1), {7, 8}}, {id(3), {7}}, {id(4), {9}}});
  EXPECT_EQ(shares.shares[0].grants, (std::vector<Grant>{{"named", Role::read_only}, {"both", Role::read_write}}));
  EXPECT_EQ(shares.find_account("disabled"), nullptr);
}

TEST(SmbAccounts, ThoseOfAnEarlierReleaseAreFoundInAnyOrder) {
  const Shares shares = decode_shares(encode_shares({.accounts = {{"zoe", {}, 5}, {"ann", {}, 6}}})).value();
  EXPECT_EQ(shares.find_account("zoe")->uid, 5U);
  EXPECT_EQ(shares.find_account("ann")->uid, 6U);
}

TEST(SmbAccounts, ANamesakeInheritsNeitherUidNorShares) {
  Shares shares = one_share();
  const Account* account = *shares.ensure_account("alice", Id128{{1}});
  EXPECT_EQ(account->nt_hash, "");
  EXPECT_EQ(shares.shares[0].grants.size(), 2U);
  const uint32_t uid = account->uid;
  shares.remove_account("alice");
  EXPECT_GT((*shares.ensure_account("alice", Id128{{2}}))->uid, uid);
  EXPECT_EQ(shares.ensure_account("ALICE", {}).code(), Errc::already_exists);
}

}  // namespace
}  // namespace cairn::smb
