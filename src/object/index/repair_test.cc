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
  void expect_usable_and_removable() {
    for (size_t i = 0; i < kKeys; ++i) write(key_of(i), "new");
    split_all({.versions = 6});
    Lines expected;
    for (size_t i = 0; i < kKeys; ++i) expected.push_back(key_of(i) + "=new*");
    EXPECT_EQ(current(), expected);
    EXPECT_EQ(records(keys::kObjects), kKeys);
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

INSTANTIATE_TEST_SUITE_P(Seeds, IndexAfterLoss, ::testing::Range<uint64_t>(0, 30));

}  // namespace
}  // namespace cairn::object
