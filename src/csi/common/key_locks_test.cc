#include "csi/common/key_locks.h"

#include <gtest/gtest.h>

#include <thread>

namespace cairn::csi {
namespace {

TEST(KeyLocks, ExcludeOnlyTheSameKeyUntilItIsReleased) {
  KeyLocks locks;
  Result<KeyLocks::Guard> first = locks.lock("a");
  ASSERT_TRUE(first);
  EXPECT_EQ(locks.lock("a", milliseconds(1)).code(), Errc::busy);
  EXPECT_TRUE(locks.lock("b", milliseconds(1)));
  const std::jthread waiter([&locks] { EXPECT_TRUE(locks.lock("a", seconds(300))); });
  first->reset();
}

}  // namespace
}  // namespace cairn::csi
