#include "gateway/s3/chain_aligner.h"

#include <gtest/gtest.h>

#include <vector>

#include "mem/arena.h"
#include "reactor/testing/test_loop.h"

namespace cairn::s3 {
namespace {

class ChainAlignerTest : public ::testing::Test {
 protected:
  struct Copy {
    std::vector<mem::BufChain> pieces;
    std::vector<std::byte> in;
    std::vector<std::byte> out;
    Errc error = Errc::ok;
  };

  ~ChainAlignerTest() override {
    cancel.cancel();
    loop.run(+[](Scope* its) -> Task<void> { co_await its->close(); }, &scope);
  }
  void add_piece(Copy& copy, size_t offset, size_t size) {
    mem::Buf piece = pool.try_alloc(offset + size)->slice(offset, size);
    loop.rng().fill(piece.writable_bytes());
    copy.in.insert(copy.in.end(), piece.bytes().begin(), piece.bytes().end());
    copy.pieces.emplace_back(std::move(piece));
  }
  static void collect(Copy* copy, const Result<mem::BufChain>& aligned) {
    copy->error = aligned.code();
    if (!aligned) return;
    aligned->for_each([copy](std::span<const std::byte> bytes) {
      EXPECT_EQ((copy->out.size() | reinterpret_cast<uintptr_t>(bytes.data())) % mem::kPage, 0U);
      copy->out.insert(copy->out.end(), bytes.begin(), bytes.end());
    });
  }
  static Task<void> run(ChainAlignerTest* self, Copy* copy) {
    ChainAligner aligner(self->pool, self->turns);
    for (mem::BufChain& piece : copy->pieces) {
      if (!co_await aligner.wait_for_turn(self->cancel)) co_return;
      collect(copy, co_await aligner.push(std::move(piece), self->cancel));
    }
    collect(copy, co_await aligner.finish(self->cancel));
  }
  void run_both() {
    scope.spawn(&run, this, &first);
    scope.spawn(&run, this, &second);
    for (int i = 0; i < 20; ++i) loop.advance(milliseconds(10));
  }

  TestLoop loop;
  Registry registry;
  mem::Arena arena = *mem::Arena::create(size_t{2} << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
  Semaphore turns{loop, 2};
  Copy first;
  Copy second;
  CancelSource cancel;
  Scope scope{loop};
};

TEST_F(ChainAlignerTest, CopiesWhoseSourcesFillThePoolDoNotStall) {
  add_piece(first, 100, mem::kMaxBlock - 100);
  add_piece(second, 7, mem::kMaxBlock - 5000);
  run_both();
  EXPECT_TRUE(first.out == first.in);
  EXPECT_TRUE(second.out == second.in);
  EXPECT_EQ(pool.free_bytes(), pool.total_bytes());
}

TEST_F(ChainAlignerTest, OnlyCopiesWithATurnWaitOnTheHeap) {
  constexpr size_t kBytes = mem::kMaxBlock / 2;
  ASSERT_TRUE(turns.try_take());
  add_piece(first, 100, kBytes);
  add_piece(second, 100, kBytes);
  mem::BufChain hoard(first.pieces.front());
  run_both();
  EXPECT_EQ(pool.copied().value(), kBytes);
  hoard.clear();
  for (int i = 0; i < 20; ++i) loop.advance(milliseconds(10));
  EXPECT_TRUE(first.out == first.in);
  EXPECT_TRUE(second.out == second.in);
}

TEST_F(ChainAlignerTest, CopiesOnlyWhatFollowsAnOddEdge) {
  add_piece(first, 0, 100 * mem::kPage + 10);
  add_piece(first, 0, 5000);
  run_both();
  EXPECT_TRUE(first.out == first.in);
  EXPECT_EQ(pool.copied().value(), 5010U);
}

TEST_F(ChainAlignerTest, WaitsForMemoryUntilItIsCancelled) {
  add_piece(first, 100, 1000);
  std::vector<mem::Buf> hoard{first.pieces.front().slices().front()};
  while (auto buf = pool.try_alloc(mem::kPage)) hoard.push_back(*std::move(buf));
  run_both();
  loop.advance(seconds(30));
  EXPECT_EQ(scope.running(), 1U);
  cancel.cancel();
  loop.advance(milliseconds(1));
  EXPECT_EQ(first.error, Errc::cancelled);
  EXPECT_FALSE(pool.has_waiters());
}

}  // namespace
}  // namespace cairn::s3
