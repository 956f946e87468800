// The operator's scenario must find commands that lose data without naming it.
#include <gtest/gtest.h>

#include "base/log.h"
#include "scenarios/runner/runner.h"

namespace cairn::scenarios {
namespace {

void expect_unnamed_loss(Sabotage sabotage, raft::PlantedBug bug = raft::PlantedBug::none) {
  constexpr uint64_t kSeedsToTry = 2000;
  log::setup(log::Level::off, log::Format::text);
  mem::Arena arena = *mem::Arena::create(kArenaBytes);
  const Scenario& scenario = *find_scenario("operator");
  // Every 64th seed begins with a recovery.
  const uint64_t step = sabotage == Sabotage::recovery_hides_coded_pools ? 64 : 1;
  for (uint64_t seed = step; seed <= kSeedsToTry; seed += step) {
    const RunOutcome outcome = scenario.run({.seed = seed, .arena = arena, .sabotage = sabotage, .bug = bug});
    if (!outcome.failure.value_or("").contains("that no command has named")) continue;
    std::printf("seed %lu\n", seed);
    EXPECT_EQ(scenario.run({.seed = seed, .arena = arena}).failure, std::nullopt);
    return;
  }
  FAIL() << "no seed loses an object";
}

TEST(OperatorScenarioTest, FindsARemovalThatCountsStalePositions) {
  expect_unnamed_loss(Sabotage::stale_positions_count);
}

TEST(OperatorScenarioTest, FindsARecoveryThatHidesCodedPools) {
  expect_unnamed_loss(Sabotage::recovery_hides_coded_pools);
}

TEST(OperatorScenarioTest, FindsAnErasureOfTheLastIntactCopy) {
  expect_unnamed_loss(Sabotage::none, raft::PlantedBug::erase_without_audit);
}

}  // namespace
}  // namespace cairn::scenarios
