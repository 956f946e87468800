#include "mem/home_mail.h"

#include <gtest/gtest.h>

#include <string>
#include <thread>
#include <vector>

#include "base/units.h"
#include "mem/arena.h"
#include "reactor/reactor.h"

namespace cairn::mem {
namespace {

class HomeMailTest : public ::testing::TestWithParam<Mode> {
 protected:
  HomeMailTest() : arena(*Arena::create(4 * kMiB)) {
    reactor = *Reactor::create({.mode = GetParam(), .wake_cost = microseconds(30), .rng = rng, .registry = registry});
    pool = std::make_unique<Pool>(*reactor, registry, arena.memory(), 0);
    mail = std::make_unique<HomeMail>(*reactor, *pool);
  }

  SeededRng rng{1};
  Registry registry;
  Arena arena;
  std::unique_ptr<Reactor> reactor;
  std::unique_ptr<Pool> pool;
  std::unique_ptr<HomeMail> mail;
};
INSTANTIATE_TEST_SUITE_P(Modes, HomeMailTest, ::testing::Values(Mode::performance, Mode::economy, Mode::automatic));

Task<void> wait_for_memory(Pool* pool, int* rounds) {
  // Each needs the whole arena, so it can go on only when the other threads' blocks have come home.
  for (int i = 0; i < 3; ++i) {
    auto chain = co_await pool->alloc_chain(pool->total_bytes());
    EXPECT_TRUE(chain);
    ++*rounds;
  }
}

TEST_P(HomeMailTest, BlocksFreedElsewhereComeHome) {
  std::vector<std::vector<Buf>> shares(3);
  size_t count = 0;
  while (auto buf = pool->try_alloc(4096)) shares[count++ % 3].push_back(std::move(*buf));
  std::vector<std::thread> threads;
  for (auto& share : shares) {
    threads.emplace_back([mine = std::move(share)]() mutable {
      while (!mine.empty()) mine.pop_back();
    });
  }
  int rounds = 0;
  reactor->run_task(&wait_for_memory, pool.get(), &rounds);
  EXPECT_EQ(rounds, 3);
  for (auto& thread : threads) thread.join();
  EXPECT_EQ(pool->free_bytes(), pool->total_bytes());
  EXPECT_EQ(reactor->hops().value(), count);
}

TEST_P(HomeMailTest, WhatIsUnderWayAtTheEndIsDelivered) {
  Buf buf = *pool->try_alloc(kMiB);
  std::thread([mine = std::move(buf)]() mutable { mine = Buf(); }).join();
  EXPECT_LT(pool->free_bytes(), pool->total_bytes());
  mail.reset();
  EXPECT_EQ(pool->free_bytes(), pool->total_bytes());
}

}  // namespace
}  // namespace cairn::mem
