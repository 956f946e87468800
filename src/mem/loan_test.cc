#include "mem/loan.h"

#include <gtest/gtest.h>

#include <cstring>
#include <thread>

#include "base/units.h"
#include "mem/arena.h"
#include "mem/home_mail.h"

namespace cairn::mem {
namespace {

class LoanTest : public ::testing::Test {
 protected:
  LoanTest() : arena(*Arena::create(4 * kMiB)) {
    reactor =
        *Reactor::create({.mode = Mode::economy, .wake_cost = microseconds(30), .rng = rng, .registry = registry});
    pool = std::make_unique<Pool>(*reactor, registry, arena.memory(), 0);
    mail = std::make_unique<HomeMail>(*reactor, *pool);
  }
  BufChain make(size_t slices) {
    BufChain chain;
    for (size_t i = 0; i < slices; ++i) {
      Buf buf = *pool->try_alloc(8192);
      std::memset(buf.writable(), static_cast<int>(i + 1), buf.size());
      chain.append(buf.slice(i * 16, 8192 - i * 32));
    }
    return chain;
  }
  bool all_is_back() const { return pool->free_bytes() == pool->total_bytes(); }

  SeededRng rng{1};
  Registry registry;
  Arena arena;
  std::unique_ptr<Reactor> reactor;
  std::unique_ptr<Pool> pool;
  std::unique_ptr<HomeMail> mail;
};

TEST_F(LoanTest, IsTheSameMemory) {
  BufChain chain = make(3);
  const BufChain lent = lend(*pool, chain);
  ASSERT_EQ(lent.slices().size(), 3U);
  EXPECT_EQ(lent.size(), chain.size());
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(lent.slices()[i].data(), chain.slices()[i].data());
    EXPECT_EQ(lent.slices()[i].size(), chain.slices()[i].size());
    EXPECT_EQ(lent.slices()[i].tailroom(), chain.slices()[i].tailroom());
    EXPECT_FALSE(pool->owns(lent.slices()[i]));
    EXPECT_TRUE(pool->owns(chain.slices()[i]));
  }
  EXPECT_TRUE(lend(*pool, {}).empty());
}

TEST_F(LoanTest, ComesHomeWithTheLastReference) {
  BufChain lent = lend(*pool, make(3));
  EXPECT_FALSE(all_is_back());
  BufChain part = lent.slice(100, 9000);
  lent.clear();
  EXPECT_FALSE(all_is_back());
  part.trim_front(8500);
  EXPECT_FALSE(all_is_back());
  part.clear();
  EXPECT_TRUE(all_is_back());
}

TEST_F(LoanTest, TheLendersReferencesStay) {
  BufChain chain = make(2);
  lend(*pool, chain).clear();
  EXPECT_FALSE(all_is_back());
  EXPECT_EQ(chain.slices()[1].bytes().front(), std::byte{2});
  chain.clear();
  EXPECT_TRUE(all_is_back());
}

TEST_F(LoanTest, IsGivenBackFromAnotherThread) {
  BufChain mine = make(4);
  BufChain lent = lend(*pool, mine);
  // Counted on both threads at the same time: each counts its own.
  std::thread borrower([theirs = std::move(lent)]() mutable {
    for (int i = 0; i < 10'000; ++i) {
      BufChain copy = theirs;
      copy.trim_front(8192);
    }
    theirs.clear();
  });
  for (int i = 0; i < 10'000; ++i) const BufChain copy = mine;
  mine.clear();
  borrower.join();
  EXPECT_FALSE(all_is_back());
  mail.reset();  // delivers what is under way
  EXPECT_TRUE(all_is_back());
}

TEST_F(LoanTest, WhatIsLentCanBeLentOn) {
  Registry other;
  const Arena memory = *Arena::create(kMiB);
  Pool second(*reactor, other, memory.memory().first(kMiB), 0);
  BufChain there = lend(*pool, make(2));
  BufChain back = lend(second, there);
  there.clear();
  EXPECT_EQ(back.slices()[0].bytes().front(), std::byte{1});
  EXPECT_FALSE(second.owns(back.slices()[0]));
  back.clear();
  EXPECT_TRUE(all_is_back());
}

}  // namespace
}  // namespace cairn::mem
