#include <gtest/gtest.h>

#include "admin/testing/restore_site.h"
#include "object/directory.h"

namespace cairn::restore {
namespace {

// The backup has the provider corp and its disabled user zoe.
class ProviderRestoreTest : public ::testing::Test {
 protected:
  void SetUp() override {
    add_corp_with_zoe(old_, true);
    old_.back_up();
  }

  static void add_user(TestSite& site, const object::User& user) {
    ASSERT_TRUE(
        site.world.loop.run(&object::Directory::add_user, &site.store.directory(), user, object::CallContext()));
  }
  static void add_corp_with_zoe(TestSite& site, bool disabled) {
    site.post("/v1/oidc-providers", {{"name", "corp"}, {"issuer", "https://id.test"}});
    const auto catalog =
        site.world.loop.run(&identity::CatalogStore::read, &site.store.directory().catalog(), client::CallContext());
    add_user(site, {.name = "zoe@corp",
                    .disabled = disabled,
                    .outside_id = catalog.value()->providers().at("corp")->outside_id("1")});
  }

  replica::TestLoop server_clock_{1};
  remote::FakeServer server_{server_clock_};
  remote::FakeBucket& bucket_ = server_.create_bucket("offsite");
  TestSite old_{1, server_};
  TestSite new_{2, server_};
};

TEST_F(ProviderRestoreTest, AProviderAppearsOnlyAfterAllItsUsers) {
  add_user(new_, {.name = "zoe@corp"});
  EXPECT_EQ(new_.restore({.configuration_only = true}).code(), Errc::condition_failed);
  EXPECT_EQ(new_.state("provider", "corp"), "failed");
  EXPECT_FALSE(new_.records().contains("D/provider/corp"));

  ASSERT_TRUE(
      new_.world.loop.run(&object::Directory::remove_user, &new_.store.directory(), "zoe@corp", object::CallContext()));
  ASSERT_TRUE(new_.resume({.configuration_only = true}));
  for (const char* key : {"U/zoe@corp", "D/provider/corp"}) EXPECT_EQ(new_.records().at(key), old_.records().at(key));
}

TEST_F(ProviderRestoreTest, FailsIfADisabledPersonIsEnabledHere) {
  add_corp_with_zoe(new_, false);
  EXPECT_EQ(new_.restore({.configuration_only = true}).code(), Errc::condition_failed);
  EXPECT_EQ(new_.state("user", "zoe@corp"), "failed");

  TestSite locked(3, server_);
  add_corp_with_zoe(locked, true);
  EXPECT_TRUE(locked.restore({.configuration_only = true}));
  EXPECT_EQ(locked.state("user", "zoe@corp"), "skipped");
}

}  // namespace
}  // namespace cairn::restore
