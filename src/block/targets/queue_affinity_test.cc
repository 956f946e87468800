#include "block/queue_affinity.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "block/testing/memory_volume.h"
#include "mem/arena.h"
#include "reactor/testing/test_loop.h"

namespace cairn::block {
namespace {

class QueueAffinityTest : public ::testing::Test {
 protected:
  // The moves of a busy queue in 100 s. `leaders` gets the number of the command and the queue's reactor.
  std::vector<uint32_t> moves(uint32_t queue, auto leaders) {
    QueueAffinity affinity("host", queue);
    std::vector<uint32_t> found;
    Time now{};
    for (uint32_t command = 0; command < 5000; ++command, now = now + QueueAffinity::kSampleInterval) {
      if (!affinity.wants_sample(now)) continue;
      const uint32_t own = found.empty() ? 0 : found.back();
      volume_.make_narrow(1, leaders(command, own));
      if (const auto to = affinity.sample(volume_, own, now)) found.push_back(*to);
    }
    return found;
  }

 private:
  TestLoop loop_;
  Registry registry_;
  mem::Arena arena_ = *mem::Arena::create(size_t{8} << 20);
  mem::Pool pool_{loop_, registry_, arena_.memory(), 0};
  MemoryVolume volume_{loop_, pool_, {.bytes = 4096}};
};

TEST_F(QueueAffinityTest, QueuesSpreadOverTheLeadersAndStay) {
  std::vector<uint32_t> all;
  for (uint32_t queue = 1; queue <= 6; ++queue) {
    for (const uint32_t to : moves(queue, [](uint32_t, uint32_t) { return std::vector{2U, 5U, 7U}; }))
      all.push_back(to);
  }
  EXPECT_THAT(all, ::testing::UnorderedElementsAre(2U, 2U, 5U, 5U, 7U, 7U));
}

TEST_F(QueueAffinityTest, OnlyAClearMajorityMovesAQueue) {
  EXPECT_TRUE(moves(1, [](uint32_t, uint32_t) { return std::vector<uint32_t>(); }).empty());
  EXPECT_TRUE(moves(1, [](uint32_t command, uint32_t) { return std::vector{command % 3 == 0 ? 1U : 2U}; }).empty());
  EXPECT_EQ(moves(1, [](uint32_t command, uint32_t) { return std::vector{command % 8 == 0 ? 1U : 2U}; }),
            std::vector{2U});
}

TEST_F(QueueAffinityTest, AQueueThatIsAlwaysMisplacedBacksOff) {
  EXPECT_EQ(moves(1, [](uint32_t, uint32_t own) { return std::vector{1 - own}; }).size(), 4U);
}

}  // namespace
}  // namespace cairn::block
