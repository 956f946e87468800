#include "replica/usage_meter.h"

#include <gtest/gtest.h>

#include <algorithm>

#include <set>

#include "base/units.h"

namespace cairn::replica {
namespace {

class UsageMeterTest : public ::testing::Test {
 protected:
  static engine::ChunkId chunk(uint64_t window, uint32_t version = 1, uint32_t number = 0) {
    return control::VersionedChunk{.family = engine::kNarrowFamilyMark | window << engine::kWindowShiftInFamily | 77,
                                   .version = version,
                                   .number = engine::kNarrowNumberMark | number}
        .id();
  }
  void SetUp() override { sample(); }

  // Ten seconds later. The chunks are listed one at a time.
  control::GroupUsage sample() {
    now_ = now_ + seconds(10);
    meter_.sample(subject_, stored_bytes_, now_);
    while (const auto listing = meter_.next_listing()) {
      const auto next = chunks_.upper_bound(listing->after);
      const bool ends = next == chunks_.end() || listing->until < *next;
      meter_.add_listed(ends ? engine::ListStep{{}, listing->until} : engine::ListStep{{*next}, *next});
    }
    return meter_.usage();
  }
  void read(int times) {
    for (int i = 0; i < times; ++i) meter_.count_read(chunk(5), 4096);
  }
  void read_below(uint64_t window, uint32_t own_layer, uint32_t lower_layer) {
    meter_.count_read(chunk(window, own_layer), 4096, true);
    meter_.count_read(chunk(window, lower_layer), 4096);
  }

  UsageMeter meter_;
  UsageMeter::Subject subject_;
  std::set<engine::ChunkId> chunks_;
  uint64_t stored_bytes_ = 0;
  Time now_{};
};

TEST_F(UsageMeterTest, TheFirstSampleIsUnbiasedAndLaterBurstsAreSmoothed) {
  for (int period = 0; period < 30; ++period) {
    read(1000);
    EXPECT_EQ(sample().load, 100U);
  }
  read(5000);
  EXPECT_EQ(sample().load, 113U);
  EXPECT_TRUE(meter_.usage().is_steady());
  subject_.term = engine::Term(2);
  EXPECT_EQ(sample(), control::GroupUsage());
}

TEST_F(UsageMeterTest, ClonesShareAWindowAndSnapshotsOfOneVolumeDoNot) {
  for (uint32_t period = 0; period < 10; ++period) {
    for (uint32_t layer = 1; layer <= 100; ++layer) {
      meter_.count_write(chunk(1, layer), 4096);
      meter_.count_write(chunk(2, 100 + period), 4096);
      read_below(2, 100 + period, layer);
    }
    sample();
  }
  const control::GroupUsage usage = meter_.usage();
  ASSERT_EQ(usage.windows.size(), 2U);
  EXPECT_EQ(usage.windows[0].load, 30U);
  EXPECT_GE(usage.windows[0].shared_load, 24U);
  EXPECT_EQ(usage.windows[1].load, 50U);
  EXPECT_LT(usage.windows[1].shared_load, 50U / 8);  // the planner's limit for one host
}

TEST_F(UsageMeterTest, ReadingClonesShareAWindowAndIdleClonesOfABusyReaderDoNot) {
  for (uint32_t clone = 2; clone < 102; ++clone) {
    for (int i = 0; i < 10; ++i) read_below(1, clone, 1);
    meter_.count_write(chunk(5, clone), 4096);
    read(100);
  }
  const control::GroupUsage usage = sample();
  ASSERT_EQ(usage.windows.size(), 2U);
  EXPECT_EQ(usage.windows[0].load, 200U);
  EXPECT_GT(usage.windows[0].shared_load, 140U);
  EXPECT_LT(usage.windows[1].shared_load, usage.windows[1].load / 8);
}

TEST_F(UsageMeterTest, ThreeClonesShareAWindowWhateverTheirLayerNumbers) {
  for (uint32_t third = 4; third < 100; ++third) {
    subject_.term = engine::Term(third);
    sample();
    for (int i = 0; i < 100; ++i) {
      for (const uint32_t clone : {2U, 3U, third}) meter_.count_write(chunk(1, clone), 4096);
    }
    const control::GroupUsage usage = sample();
    ASSERT_EQ(usage.windows.size(), 1U);
    EXPECT_NEAR(static_cast<double>(usage.windows[0].shared_load), 60, 1) << third;
  }
}

TEST_F(UsageMeterTest, ASearchThroughSnapshotsCountsAsOneVolume) {
  for (uint32_t i = 0; i < 100; ++i) {
    for (uint32_t layer = 1; layer < 20; ++layer) meter_.count_read(chunk(1, layer), 0, true);
    read_below(1, 20, 1 + i % 19);
  }
  const control::GroupUsage usage = sample();
  ASSERT_EQ(usage.windows.size(), 1U);
  EXPECT_LT(usage.windows[0].shared_load, usage.windows[0].load / 8);
}

TEST_F(UsageMeterTest, TheSummaryKeepsTheLargestAndTheBusiestWindows) {
  for (uint32_t window = 0; window < 90; ++window) chunks_.insert(chunk(window));
  for (uint32_t number = 0; number < 10; ++number) chunks_.insert(chunk(65'535, 1, number));
  stored_bytes_ = 100 * kMiB;
  read(1000);
  const control::GroupUsage usage = sample();
  EXPECT_EQ(usage.narrow_bytes, 100 * kMiB);
  ASSERT_EQ(usage.windows.size(), control::GroupUsage::kMaxWindows);
  EXPECT_EQ(usage.windows.back(), (control::WindowUsage{.window = 65'535, .bytes = 10 * kMiB}));
  EXPECT_EQ(std::ranges::count(usage.windows, control::WindowUsage{.window = 5, .bytes = kMiB, .load = 100}), 1);

  stored_bytes_ = kGiB;
  EXPECT_EQ(sample().narrow_bytes, 400 * kMiB);
  subject_.range = engine::range_of_window(65'535);
  EXPECT_EQ(sample().narrow_bytes, kGiB);
  chunks_.clear();
  stored_bytes_ = 0;
  sample();
  EXPECT_TRUE(sample().windows.empty());
}

}  // namespace
}  // namespace cairn::replica
