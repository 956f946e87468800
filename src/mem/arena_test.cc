#include "mem/arena.h"

#include <gtest/gtest.h>

#include "mem/available_memory.h"

namespace cairn::mem {
namespace {

TEST(AvailableMemory, WhatIsMoreThanThereIsIsRefused) {
  EXPECT_TRUE(check_available(100, 100));
  const auto refused = check_available(size_t{3} << 30, size_t{2} << 30);
  EXPECT_EQ(refused.code(), Errc::busy);
  EXPECT_EQ(refused.error().message(), "3.00 GiB are needed, but only 2.00 GiB are free (lower memory.arena)");
  EXPECT_GT(available_memory(), size_t{1} << 20);
}

// More than any address space holds, so that nothing is touched should the question not be asked.
TEST(Arena, AsksBeforeItTouchesMemory) {
  for (const auto sharing : {Arena::Sharing::process, Arena::Sharing::machine}) {
    const auto arena = Arena::create(size_t{1} << 50, sharing);
    ASSERT_EQ(arena.code(), Errc::busy);
    EXPECT_TRUE(arena.error().message().contains("1.00 PiB are needed")) << arena.error().message();
  }
}

}  // namespace
}  // namespace cairn::mem
