// A checker that can't fail proves nothing: the cluster scenario must find each bug of raft/planted_bug.h.
#include <gtest/gtest.h>

#include "base/log.h"
#include "scenarios/runner/runner.h"

namespace cairn::scenarios {
namespace {

using raft::PlantedBug;

constexpr uint64_t kLastSeed = 1000;
constexpr std::string_view kNotLinearizable = "not linearizable";

struct PlantedCase {
  const char* name;
  PlantedBug bug;
  std::string_view found_as{};  // a part of the message, if not any check will do
  uint64_t skipped_seeds = 0;   // shortens the search for a bug that few seeds show
};

class PlantedBugTest : public ::testing::TestWithParam<PlantedCase> {};

TEST_P(PlantedBugTest, IsFound) {
  log::setup(log::Level::off, log::Format::text);
  mem::Arena arena = *mem::Arena::create(kArenaBytes);
  const Scenario& scenario = *find_scenario("cluster");
  const auto run = [&](const RunnerOptions& options) {
    return run_seeds(scenario, options, arena, [](uint64_t, uint64_t) {});
  };
  SeedFailure failure;
  failure.seed = GetParam().skipped_seeds;
  do {
    const RunnerResult planted = run(
        {.first_seed = failure.seed + 1, .seeds = kLastSeed - failure.seed, .twice_every = 0, .bug = GetParam().bug});
    ASSERT_EQ(planted.failures.size(), 1U);
    failure = planted.failures.front();
  } while (!failure.message.contains(GetParam().found_as));
  std::printf("seed %lu: %s\n", failure.seed, failure.message.substr(0, failure.message.find('\n')).c_str());
  EXPECT_TRUE(run({.first_seed = failure.seed, .seeds = 1, .twice_every = 0, .fixed_shape = true}).failures.empty())
      << "it fails without the bug, too";
}

INSTANTIATE_TEST_SUITE_P(
    Cluster, PlantedBugTest,
    ::testing::Values(PlantedCase{"commit_without_quorum", PlantedBug::commit_without_quorum},
                      PlantedCase{"vote_for_stale_log", PlantedBug::vote_for_stale_log},
                      PlantedCase{"lease_never_expires", PlantedBug::lease_never_expires},
                      PlantedCase{"serve_before_applying", PlantedBug::serve_before_applying},
                      PlantedCase{"retry_without_resolving", PlantedBug::retry_without_resolving},
                      PlantedCase{"forget_applied_writes", PlantedBug::forget_applied_writes},
                      PlantedCase{"follower_serves_reads", PlantedBug::follower_serves_reads},
                      PlantedCase{"catch_up_skips_keys", PlantedBug::catch_up_skips_keys},
                      PlantedCase{"catch_up_skips_deletes", PlantedBug::catch_up_skips_deletes},
                      PlantedCase{"missing_disk_serves_keys", PlantedBug::missing_disk_serves_keys},
                      PlantedCase{"local_read_is_behind", PlantedBug::local_read_is_behind, kNotLinearizable},
                      PlantedCase{"bundle_mixes_payloads", PlantedBug::bundle_mixes_payloads, kNotLinearizable},
                      PlantedCase{"delta_forgets_slots", PlantedBug::delta_forgets_slots, kNotLinearizable},
                      PlantedCase{"older_map_sets_members", PlantedBug::older_map_sets_members}),
    [](const auto& one) { return std::string(one.param.name); });

}  // namespace
}  // namespace cairn::scenarios
