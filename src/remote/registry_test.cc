#include "remote/registry.h"

#include <gtest/gtest.h>

#include "base/units.h"
#include "client/testing/memory_client.h"
#include "mem/arena.h"
#include "reactor/testing/test_loop.h"

namespace cairn::remote {
namespace {

class RemoteRegistry : public ::testing::Test {
 protected:
  template <typename Method, typename... Arguments>
  auto call(Method method, Arguments... arguments) {
    return loop_.run(method, &registry_, arguments..., client::CallContext{});
  }

  TestLoop loop_;
  cairn::Registry metrics_;
  mem::Arena arena_ = mem::Arena::create(8 * kMiB).value();
  mem::Pool pool_{loop_, metrics_, arena_.memory(), 0};
  client::MemoryClient client_{loop_, pool_};
  Registry registry_{client_};
  Remote remote_{.id = Id128{{1}},
                 .settings = {"b", "https://s3.invalid/bucket", "eu", "access", "secret", "-----BEGIN CERTIFICATE-----",
                              "http://proxy.invalid", kMiB},
                 .sealing_key = std::string("\0\xff", 2),
                 .created_unix_s = 7,
                 .revision = 1};
};

TEST_F(RemoteRegistry, KeepsEveryField) {
  ASSERT_TRUE(call(&Registry::create, remote_));
  EXPECT_EQ(call(&Registry::create, remote_).code(), Errc::already_exists);
  Remote other = remote_;
  other.settings.name = "a/";
  EXPECT_EQ(call(&Registry::create, other).code(), Errc::invalid_argument);
  other.settings.name = "a";
  ASSERT_TRUE(call(&Registry::create, other));
  EXPECT_EQ(call(&Registry::list).value(), (std::vector{other, remote_}));

  EXPECT_TRUE(call(&Registry::remove, "a"));
  EXPECT_EQ(call(&Registry::remove, "a").code(), Errc::not_found);
  EXPECT_EQ(call(&Registry::get, "a").code(), Errc::not_found);
}

TEST_F(RemoteRegistry, StaleUpdatesAreRefused) {
  ASSERT_TRUE(call(&Registry::create, remote_));
  Remote changed = remote_;
  changed.sealing_key = "new";
  ASSERT_TRUE(call(&Registry::update, changed));
  EXPECT_EQ(call(&Registry::update, remote_).code(), Errc::condition_failed);
  EXPECT_EQ(call(&Registry::get, "b").value().sealing_key, "new");

  ASSERT_TRUE(call(&Registry::remove, "b"));
  changed.id = Id128{{2}};
  ASSERT_TRUE(call(&Registry::create, changed));
  EXPECT_EQ(call(&Registry::update, remote_).code(), Errc::condition_failed);
}

}  // namespace
}  // namespace cairn::remote
