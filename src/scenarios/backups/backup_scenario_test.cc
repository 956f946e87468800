#include "scenarios/backups/backup_scenario.h"

#include <gtest/gtest.h>

namespace cairn::scenarios {
namespace {

TEST(BackupPlantedBugTest, PruningThatIgnoresOlderBackupsIsFound) {
  mem::Arena arena = *mem::Arena::create(kArenaBytes);
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    const auto failure =
        run_backup_scenario({.seed = seed, .arena = arena, .sabotage = Sabotage::prune_ignores_older_backups}).failure;
    if (!failure) continue;
    EXPECT_TRUE(failure->contains("cannot be read")) << *failure;
    EXPECT_EQ(run_backup_scenario({.seed = seed, .arena = arena}).failure, std::nullopt);
    return;
  }
  FAIL() << "no seed finds the bug";
}

}  // namespace
}  // namespace cairn::scenarios
