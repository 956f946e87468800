#include "node/admin/scrub_progress.h"

#include <gtest/gtest.h>

#include <array>
#include <vector>

namespace cairn::node {
namespace {

TEST(ScrubProgressTest, AFinishedShardCountsInFullUntilTheRequestEnds) {
  using Progress = std::array<uint64_t, 3>;
  const auto progress = [](bool is_requested, const std::vector<engine::ScrubStatus>& shards) {
    admin::ScrubReport report;
    report.asked = is_requested;
    add_scrub_progress(shards, report);
    return Progress{report.checked_bytes, report.total_bytes, report.seconds_left};
  };
  const engine::ScrubStatus running{.checked_bytes = 30, .total_bytes = 100, .asked = true, .left = seconds(8)};
  const engine::ScrubStatus finished{.checked_bytes = 1, .total_bytes = 100, .left = seconds(4096)};
  EXPECT_EQ(progress(true, {running, finished}), (Progress{130, 200, 8}));
  EXPECT_EQ(progress(true, {finished, finished}), (Progress{200, 200, 0}));
  EXPECT_EQ(progress(false, {finished, finished}), (Progress{2, 200, 4096}));
}

}  // namespace
}  // namespace cairn::node
