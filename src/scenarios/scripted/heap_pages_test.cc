// This test is here because the node's own tests don't link jemalloc.
#include "node/machine/heap_pages.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <thread>
#include <vector>

namespace cairn::scenarios {
namespace {

[[noreturn]] void free_on_new_threads() {
  ::alarm(60);  // ends a deadlock
  node::HeapPages pages;
  pages.add_this_thread();
  std::vector<std::vector<char>> blocks(64, std::vector<char>(size_t{64} << 10));
  for (std::vector<char>& block : blocks) std::thread([&block] { block = std::vector<char>(); }).join();
  ::_exit(0);
}

TEST(HeapPagesDeathTest, AThreadThatHasNeverAllocatedCanFree) {
  EXPECT_EXIT(free_on_new_threads(), ::testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace cairn::scenarios
