// Groups that go back to different moments of index splits.
#include "object/index/split_test_fixture.h"

namespace cairn::object {
namespace {

class IndexAfterLoss : public SplitTest, public ::testing::WithParamInterface<uint64_t> {
 public:
  using Keys = std::vector<client::MemoryClient::Map>;  // by group
  static constexpr size_t kKeys = 24;

  Keys all_keys() const {
    Keys all;
    for (const engine::GroupId group : world.client.all_groups()) all.push_back(world.client.contents(group));
    return all;
  }
  // Notes the state before each batch, and which of them a single node's key copy had then.
  void SetUp() override {
    fill(kKeys);
    size_t copied = 0;
    world.client.set_copy_hook([&](engine::GroupId) { copied = moments.size(); });
    world.client.set_fault_hook([&](client::MemoryClient::Operation operation) {
      if (operation == client::MemoryClient::Operation::kv_batch) moments.emplace_back(all_keys(), copied);
      return client::MemoryClient::Fault::none;
    });
    split_all({.versions = 16});
    split_all({.versions = 6});
    world.client.set_copy_hook({});
    world.client.set_fault_hook({});
    ASSERT_GT(ranges(), 4U);
    ASSERT_EQ(current().size(), kKeys);
  }
  std::vector<LostKeys> lost_keys() {
    LostObjects finder(base, {});
    return run(&LostObjects::find, &finder).value().keys;
  }
  void expect_usable_and_removable() {
    for (size_t i = 0; i < kKeys; ++i) write(key_of(i), "new");
    split_all({.versions = 6});
    Lines expected;
    for (size_t i = 0; i < kKeys; ++i) expected.push_back(key_of(i) + "=new*");
    EXPECT_EQ(current(), expected);
    EXPECT_EQ(records(keys::kObjects), kKeys);
    EXPECT_EQ(used(), (Usage{kKeys, 3 * kKeys, kKeys, 3 * kKeys}));
    for (size_t i = 0; i < kKeys; ++i) EXPECT_TRUE(erase(key_of(i)));
    EXPECT_TRUE(wait(&Store::remove_bucket));
  }

  std::vector<std::pair<Keys, size_t>> moments;
  SeededRng rng{GetParam()};
};

TEST_P(IndexAfterLoss, ACrashWithALostDeviceCostsNoKey) {
  const auto& [crashed, copied] = moments[rng.below(moments.size())];
  for (const engine::GroupId group : world.client.all_groups()) {
    world.client.recover(group, (rng.chance(1, 2) ? crashed : moments[copied].first)[group.value]);
  }
  loop.run_for(seconds(1));
  EXPECT_EQ(current().size(), kKeys);
  EXPECT_TRUE(lost_keys().empty());
  expect_usable_and_removable();
}

TEST_P(IndexAfterLoss, AnyMixOfMomentsIsRepairedByRacingNodes) {
  for (const engine::GroupId group : world.client.all_groups()) {
    if (rng.chance(1, 2)) world.client.recover(group, moments[rng.below(moments.size())].first[group.value]);
  }
  start_splitter({.versions = 6}, milliseconds(500));
  start_splitter({.versions = 6}, milliseconds(500));
  if (rng.chance(1, 2)) loop.run_for(milliseconds(600));
  expect_usable_and_removable();
}

TEST_P(IndexAfterLoss, EachKeyThatIsGoneIsReportedUntilTheLossIsAccepted) {
  const Id128 bucket = range_ids("b").front();
  for (const engine::GroupId group : world.client.all_groups()) {
    if (rng.chance(1, 2)) world.client.recover(group, moments[rng.below(moments.size())].first[group.value]);
  }
  const std::vector<LostKeys> before_repair = lost_keys();
  loop.run_for(seconds(1));
  for (size_t i = 0; i < kKeys; ++i) {
    const std::string key = key_of(i);
    if (read(key)) continue;
    const auto has_key = [&](const LostKeys& lost) {
      return lost.span.begin <= key && (lost.span.end.empty() || key < lost.span.end);
    };
    EXPECT_TRUE(std::ranges::any_of(before_repair, has_key)) << key;
    EXPECT_TRUE(std::ranges::any_of(lost_keys(), has_key)) << key;
  }
  EXPECT_TRUE(run(&accept_lost_keys, std::cref(base), bucket, client::CallContext{}));
  EXPECT_TRUE(lost_keys().empty());
}

TEST_P(IndexAfterLoss, AReplicaThatStopsDuringSplitsCostsNoKey) {
  for (size_t i = kKeys; i < 2 * kKeys; ++i) write(key_of(i), "x");
  const auto all = world.client.all_groups();
  Keys stale;
  uint64_t batches_left = 1 + rng.below(80);
  world.client.set_fault_hook([&](client::MemoryClient::Operation operation) {
    if (operation == client::MemoryClient::Operation::kv_batch && --batches_left == 0) {
      stale = all_keys();
      world.client.set_lagging({all.begin(), all.end()});
    }
    return client::MemoryClient::Fault::none;
  });
  start_splitter({.versions = 6}, milliseconds(500));
  split_all({.versions = 6});
  world.client.set_fault_hook({});
  ASSERT_FALSE(stale.empty());
  EXPECT_EQ(records(keys::kObjects), 2 * kKeys) << "a cancelled step leaves no copies";
  for (size_t i = 0; i < 2 * kKeys; ++i) write(key_of(i), "y");
  for (const engine::GroupId group : all) {
    if (rng.chance(1, 2)) world.client.recover(group, stale[group.value]);
  }
  loop.run_for(seconds(1));
  EXPECT_EQ(current().size(), 2 * kKeys);
  EXPECT_TRUE(lost_keys().empty());
}

INSTANTIATE_TEST_SUITE_P(Seeds, IndexAfterLoss, ::testing::Range<uint64_t>(0, 30));

}  // namespace
}  // namespace cairn::object
