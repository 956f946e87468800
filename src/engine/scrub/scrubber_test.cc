#include <gtest/gtest.h>

#include "base/units.h"
#include "engine/geometry.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

// All chunks share one unit. Their ids have no version, so only the pass can find the users of a corrupt page.
class SharedScrubTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kSharers = 5;

  void SetUp() override {
    rig.start();
    ASSERT_TRUE(rig.write(test::chunk_id(1), 0, test::pattern(kUnitBytes, 1)));
    for (uint64_t number = 2; number <= kSharers; ++number) {
      Entry entry = test::Rig::simple_entry(EntryKind::chunk_clone, test::chunk_id(number));
      entry.source = test::chunk_id(1);
      ASSERT_TRUE(rig.run(std::move(entry)));
    }
    ASSERT_TRUE(rig.checkpoint());
  }
  void corrupt_first_page() {
    const Unit unit(rig.loop.run(&Shard::units, rig.shard.get(), test::chunk_id(kSharers)).front());
    rig.device->rot(ShardLayout::of(rig.extent)->unit_offset(unit));
  }
  void scrub() {
    rig.shard->start_scrub();
    rig.loop.run_until([this] { return !rig.shard->scrub_status().asked; });
  }

  test::Rig rig{{.shard_bytes = 22 * kMiB, .pool_bytes = 16 * kMiB, .shard = {.cache_bytes = 0}}};
};

TEST_F(SharedScrubTest, EachPassReadsASharedUnitOnce) {
  ASSERT_TRUE(rig.write(test::chunk_id(3), 0, test::pattern(kPageBytes, 2)));
  ASSERT_TRUE(rig.checkpoint());
  for (uint64_t passes = 1; passes <= 2; ++passes) {
    scrub();
    EXPECT_EQ(rig.counter("engine_scrubbed_bytes_total"), passes * 2 * kUnitBytes);
  }
}

TEST_F(SharedScrubTest, APageThatTheFirstChunkDoesNotUseIsVerified) {
  ASSERT_TRUE(rig.write(test::chunk_id(1), 0, test::pattern(kPageBytes, 2)));
  ASSERT_TRUE(rig.checkpoint());
  corrupt_first_page();
  scrub();
  EXPECT_EQ(rig.shard->damaged(10).size(), kSharers - 1);
}

TEST_F(SharedScrubTest, TheFindingsOfAFinishedPassSurviveACrash) {
  corrupt_first_page();
  scrub();
  rig.crash();
  rig.open();
  EXPECT_EQ(rig.shard->damaged(10).size(), kSharers);
}

TEST_F(SharedScrubTest, AnOverduePassIsReportedUntilItEnds) {
  rig.options.shard.scrub_interval = seconds(1000);
  rig.reopen();
  rig.loop.run_for(seconds(500));
  EXPECT_EQ(rig.counter("engine_scrub_overdue_seconds"), 0U);
  rig.options.shard.scrub_interval = seconds(100);
  rig.reopen();
  rig.loop.run_until([this] { return rig.counter("engine_scrubbed_bytes_total") > 0; });
  EXPECT_GT(rig.counter("engine_scrub_overdue_seconds"), 300U);
  rig.loop.run_for(seconds(10));
  EXPECT_EQ(rig.counter("engine_scrub_overdue_seconds"), 0U);
}

}  // namespace
}  // namespace cairn::engine
