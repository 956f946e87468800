// A cluster that has been backed up, and an empty one to restore it on.
#pragma once

#include <gtest/gtest.h>

#include "admin/testing/restore_site.h"
#include "object/store.h"
#include "remote/testing/fake_server.h"

namespace cairn::restore {

class ClusterRestoreTest : public ::testing::Test {
 protected:
  void SetUp() override {
    old_.post("/v1/users", {{"name", "alice"}, {"access_key", "ALICEKEY"}, {"secret_key", std::string(40, 's')}});
    old_.post("/v1/tokens", {{"name", "ci"}, {"role", "viewer"}});
    old_.post("/v1/kms/keys", {{"name", "vault"}});
    ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = "photos", .user = "alice"},
                             object::BucketConfig{.tags = tags_}));
    for (const char* name : {"b", "a"}) {
      ASSERT_TRUE(old_.world.create(name, 1 << 20));
      old_.fill(name, *name);
    }
    old_.post("/v1/targets/default/admit", {{"host", "iqn.2026-01.test:h"}, {"secret", "twelve-bytes"}});
    old_.back_up();
  }

  static object::BucketConfig replicated() {
    return {.versioning = object::Versioning::enabled,
            .replication = {.allowed_remote = "offsite", .remote = "offsite", .rules = {{.id = "all"}}}};
  }

  void expect_restored(TestSite& site) {
    for (const char* key : {"U/alice", "K/ALICEKEY", "T/token/ci", "M/vault"})
      EXPECT_EQ(site.records().at(key), old_.records().at(key));
    const object::BucketPtr bucket = site.objects(&object::Store::find_bucket, "photos").value();
    EXPECT_EQ(bucket->info.user, "alice");
    EXPECT_EQ(bucket->config.tags, tags_);
    EXPECT_EQ(site.content("a"), 'a');
    EXPECT_EQ(site.content("b"), 'b');
    ASSERT_EQ(site.catalog().volumes.size(), 2U);
    block::TargetRecord target = old_.catalog().targets.at("default");
    target.members = {{1, site.catalog().volumes.at("b").id}, {2, site.catalog().volumes.at("a").id}};
    EXPECT_TRUE(site.catalog().targets.at("default") == target);
  }

  const object::Tags tags_{{"in three pieces", std::string(10'000, 't')}};
  replica::TestLoop server_clock_{1};
  remote::FakeServer server_{server_clock_};
  remote::FakeBucket& bucket_ = server_.create_bucket("offsite");
  TestSite old_{1, server_};
  TestSite new_{2, server_};
};

}  // namespace cairn::restore
