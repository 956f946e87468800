#include "client_keys/key_table.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "block/testing/block_world.h"

namespace cairn::client_keys {
namespace {

class KeyTableTest : public ::testing::Test {
 protected:
  void SetUp() override { table_.start(); }
  void TearDown() override { world_.loop.run(&KeyTable::close, &table_); }

  srpc::PublicKey add(KeyRecord key) {
    key.volumes.push_back({.id = Id128{{1}}, .name = "v"});
    key.generate(world_.loop.rng());
    EXPECT_TRUE(world_.loop.run(&KeyStore::add, &store_, key));
    return key.client;
  }
  Errc look_up(const srpc::PublicKey& key) {
    return world_.loop.run(&KeyTable::await, &table_, key, CancelToken()).code();
  }
  Errc revoke(const std::string& name) { return world_.loop.run(&KeyStore::revoke, &store_, name).code(); }

  block::BlockWorld world_;
  KeyStore store_{world_.loop, world_.client, {}};
  KeyTable table_{world_.loop, world_.wall, world_.client, [] { return true; }};
};

TEST_F(KeyTableTest, CreationAndRemovalApplyWhenTheyReturn) {
  const auto first = add({.name = "first"});
  EXPECT_EQ(look_up(first), Errc::ok);
  const auto second = add({.name = "second"});
  EXPECT_EQ(look_up(second), Errc::ok);
  EXPECT_EQ(revoke("first"), Errc::ok);
  EXPECT_EQ(look_up(first), Errc::unauthenticated);
  EXPECT_EQ(look_up(second), Errc::ok);
  EXPECT_EQ(revoke("first"), Errc::not_found);
}

TEST_F(KeyTableTest, AnOutageEndsTheLeaseButIsNoRemoval) {
  const auto key = add({.name = "k"});
  EXPECT_EQ(look_up(key), Errc::ok);
  world_.client.set_leaderless({world_.client.system_group()});
  world_.loop.run_for(kKeyLease / 2);
  EXPECT_EQ(look_up(key), Errc::ok);
  world_.loop.run_for(kKeyLease / 2);
  EXPECT_EQ(look_up(key), Errc::unavailable);
  world_.client.set_leaderless({});
  world_.loop.run_for(kKeyLease);
  EXPECT_EQ(look_up(key), Errc::ok);
}

TEST_F(KeyTableTest, AKeyExpiresWhileInUse) {
  const auto key = add({.name = "k", .expires_unix_ns = world_.wall.unix_ns() + seconds(3).ns});
  EXPECT_EQ(look_up(key), Errc::ok);
  world_.loop.run_for(seconds(3));
  EXPECT_EQ(look_up(key), Errc::unauthenticated);
}

TEST_F(KeyTableTest, ARecoveryDoesNotUndoARemoval) {
  const auto key = add({.name = "k"});
  auto before = world_.client.contents(world_.client.system_group());
  EXPECT_EQ(revoke("k"), Errc::ok);
  world_.client.recover(world_.client.system_group(), std::move(before));
  EXPECT_EQ(look_up(key), Errc::unauthenticated);
  ASSERT_TRUE(world_.loop.run(&KeyStore::resume, &store_, std::string("k")));
  EXPECT_EQ(look_up(key), Errc::ok);
}

}  // namespace
}  // namespace cairn::client_keys
