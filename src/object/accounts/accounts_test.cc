// Users, usage and quotas.
#include "object/testing/configured_test_fixture.h"
#include "object/user_mentions.h"

namespace cairn::object {
namespace {

class AccountsTest : public ConfiguredTest {
 public:
  using UserEdit = std::function<Result<void>(User&)>;

  ~AccountsTest() override { loop.run(&Store::close, other.get()); }

  Result<User> add_user(User user) {
    return run(&Directory::add_user, &store->directory(), std::move(user), CallContext{});
  }
  Result<User> update_user(std::string name, const std::function<void(User&)>& change) {
    const UserEdit edit = [&](User& user) {
      change(user);
      return Result<void>();
    };
    return run(&Directory::update_user, &store->directory(), std::move(name), edit, CallContext{});
  }
  Errc remove_user(std::string name) {
    return run(&Directory::remove_user, &store->directory(), std::move(name), CallContext{}).code();
  }
  Result<UserPtr> user_on_other_node(std::string name) {
    return run(&Directory::find_user, &other->directory(), std::move(name), CallContext{});
  }
  Result<ObjectInfo> put_on_other_node(std::string bucket, std::string key, size_t size) {
    return run(&put, &world, other.get(), std::move(bucket), std::move(key), pattern(size, 1), WriteConditions{});
  }
  static bool is_over_quota(const Result<ObjectInfo>& written) { return !written && is_quota_error(written.error()); }

  std::unique_ptr<Store> other = world.open_store();
};

TEST_F(AccountsTest, AChangeOfAUserIsSeenEverywhereOnceItIsAcknowledged) {
  EXPECT_EQ(user_on_other_node("ann").code(), Errc::not_found);
  const Id128 id = add_user({.name = "ann"}).value().id;
  EXPECT_EQ(add_user({.name = "ann"}).code(), Errc::already_exists);
  EXPECT_FALSE(user_on_other_node("ann").value()->disabled);
  ASSERT_TRUE(update_user("ann", [](User& user) { user.disabled = true; }));
  EXPECT_TRUE(user_on_other_node("ann").value()->disabled);
  EXPECT_EQ(remove_user("ann"), Errc::ok);
  EXPECT_EQ(user_on_other_node("ann").code(), Errc::not_found);
  EXPECT_NE(add_user({.name = "ann"}).value().id, id) << "or the new user would inherit the old one's keys";
}

class UserGroupsTest : public AccountsTest {
 public:
  Errc change_catalog(const identity::Changes& changes) {
    const identity::CatalogStore::Edit edit = [&](const identity::Catalog&) -> Result<identity::Changes> {
      return changes;
    };
    return run(&identity::CatalogStore::change, &store->directory().catalog(), edit, client::CallContext{}).code();
  }
  // The later reads leave the user in the cache.
  UserPtr member() {
    UserPtr first = user_on_other_node("ann").value();
    const UserPtr second = user_on_other_node("ann").value();
    EXPECT_EQ(user_on_other_node("ann").value(), second);
    return first;
  }
};

TEST_F(UserGroupsTest, ACachedMemberFollowsEachAcknowledgedChange) {
  using identity::AdminRole;
  ASSERT_EQ(change_catalog({.groups = {{.id = 1, .name = "ops", .role = AdminRole::viewer}}}), Errc::ok);
  ASSERT_TRUE(add_user({.name = "ann", .groups = {1}}));
  EXPECT_EQ(member()->rights.role, AdminRole::viewer);
  ASSERT_EQ(change_catalog({.groups = {{.id = 1, .name = "ops", .role = AdminRole::administrator}}}), Errc::ok);
  EXPECT_EQ(member()->rights.role, AdminRole::administrator);
  ASSERT_TRUE(update_user("ann", [](User& user) { user.disabled = true; }));
  EXPECT_TRUE(member()->disabled);
  ASSERT_EQ(change_catalog({.removed_group = "ops"}), Errc::ok);
  ASSERT_EQ(change_catalog({.groups = {{.id = 3, .name = "ops", .role = AdminRole::viewer}}}), Errc::ok);
  EXPECT_EQ(member()->rights.role, AdminRole::none);
  ASSERT_TRUE(update_user("ann", [](User& user) { user.policies.push_back(5); }));
  EXPECT_TRUE(member()->rights.policies->incomplete);
  EXPECT_EQ(remove_user("ann"), Errc::ok);
  EXPECT_EQ(user_on_other_node("ann").code(), Errc::not_found);
}

TEST_F(UserGroupsTest, ASearchReadsOnlyTheUsersThatMentionItsText) {
  const auto search = [&](const std::string& text) {
    const auto users = run(&Directory::users_mentioning, &other->directory(), text, CallContext{}).value();
    std::string names;
    for (const User& user : users) names.append(user.name).append(" ");
    return names;
  };
  ASSERT_TRUE(add_user({.name = "ann", .email = "Ann@example.org"}));
  EXPECT_EQ(search("zoe"), "admin ann ") << "the first search builds the index";
  EXPECT_EQ(search("ann@example.org"), "ann ");
  const std::string become_zoe =
      R"({"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": "arn:aws:iam:::role/zoe"}})";
  ASSERT_TRUE(add_user({.name = "bob", .policy = become_zoe}));
  EXPECT_EQ(search("zoe"), "bob ");
  ASSERT_TRUE(update_user("bob", [](User& user) { user.policy.clear(); }));
  EXPECT_EQ(search("zoe"), "");

  // As an early release leaves it, which stored users without their mentions.
  ASSERT_TRUE(add_user({.name = "cat", .policy = become_zoe}));
  kv::Batch unindexed{.conditions = {}, .mutations = {{kMentionsStateKey, std::nullopt}}};
  for (const auto& [key, value] : world.client.contents(world.client.system_group())) {
    if (value == "cat") unindexed.mutations.push_back({key, std::nullopt});
  }
  ASSERT_GT(unindexed.mutations.size(), 1U);
  ASSERT_TRUE(run(&client::Client::kv_batch, &world.client, world.client.system_group(), unindexed,
                  mem::Purpose::client, client::CallContext{}));
  EXPECT_EQ(search("zoe"), "admin ann bob cat ");
  EXPECT_EQ(search("zoe"), "cat ");
}

TEST_F(AccountsTest, InvalidUsersAreRefusedAndChangeNothing) {
  for (const std::string& name : {std::string(), std::string("a:b"), std::string("-a"), std::string(65, 'a')})
    EXPECT_EQ(add_user({.name = name}).code(), Errc::invalid_argument) << name;
  ASSERT_TRUE(add_user({.name = "zoe"}));
  EXPECT_EQ(update_user("zoe", [](User& user) { user.policy = "{"; }).code(), Errc::invalid_argument);
  const std::string administrator(access::kAdministrator);
  EXPECT_EQ(update_user(administrator, [](User& user) { user.disabled = true; }).code(), Errc::invalid_argument);
  EXPECT_EQ(remove_user(administrator), Errc::invalid_argument);
  const std::vector<User> users = run(&Directory::list_users, &store->directory(), CallContext{}).value();
  ASSERT_EQ(users.size(), 2U);
  EXPECT_FALSE(users[0].disabled);
  EXPECT_EQ(users[1].policy, "");
}

TEST_F(AccountsTest, UsageStaysExactWhenIdleCountersAreMerged) {
  write("a", "12");
  ASSERT_TRUE(put_on_other_node("b", "b", 3));
  EXPECT_EQ(records("n/"), 2U);
  store->start_worker({.lifecycle_interval = seconds(50)});
  loop.run_for(seconds(110));
  EXPECT_EQ(records("n/"), 1U);
  ASSERT_TRUE(put_on_other_node("b", "a", 10));
  write("c", "1");
  EXPECT_EQ(used(), (Usage{3, 14, 3, 14}));
}

TEST_F(AccountsTest, ABucketsQuotaLimitsGrowthOfAllVersions) {
  ASSERT_TRUE(configure([](BucketConfig& config) { config.quota = {.bytes = 10, .objects = 2}; }));
  write("a", "12345678");
  EXPECT_TRUE(is_over_quota(put_on_other_node("b", "b", 3)));
  EXPECT_EQ(wait(&Store::check_quota, std::string("b"), uint64_t{3}).code(), Errc::no_space);
  EXPECT_TRUE(wait(&Store::check_quota, std::string("a"), uint64_t{10})) << "it replaces what is there";
  write("b", "1");
  EXPECT_TRUE(is_over_quota(try_write("c", "")));
  write("b", "12");
  set_versioning(Versioning::enabled);
  hide("b");
  EXPECT_TRUE(is_over_quota(try_write("b", "1")));
  ASSERT_TRUE(erase({"b", kNullVersion}));
  EXPECT_TRUE(try_write("b", "1"));
}

TEST_F(AccountsTest, AUsersQuotaCoversAllOfTheirBuckets) {
  ASSERT_TRUE(add_user({.name = "ann", .quota = {.bytes = 2 * kChunkedBytes}}));
  for (const char* name : {"one", "two"}) {
    ASSERT_TRUE(
        run(&Store::add_bucket, store.get(), BucketInfo{.name = name, .user = "ann"}, BucketConfig{}, CallContext{}));
    ASSERT_TRUE(put_on_other_node(name, "key", kChunkedBytes));
  }
  EXPECT_TRUE(is_over_quota(put_on_other_node("one", "more", kChunkedBytes)));
  loop.run_for(seconds(1));
  EXPECT_EQ(world.client.chunks().size(), 2U) << "the refused object's data is freed";
  EXPECT_TRUE(put_on_other_node("b", "key", 1)) << "another user's bucket";
  ASSERT_TRUE(
      run(&Store::remove, store.get(), std::string("two"), ObjectName("key"), WriteConditions{}, CallContext{}));
  EXPECT_TRUE(put_on_other_node("one", "more", kChunkedBytes));
}

}  // namespace
}  // namespace cairn::object
