#include <algorithm>
#include <string>
#include <vector>

#include "object/janitor.h"
#include "object/losses/loss_watch.h"
#include "object/sweep.h"
#include "object/testing/configured_test_fixture.h"
#include "upgrade/formats.h"

namespace cairn::object {
namespace {

using Fault = client::MemoryClient::Fault;
using Operation = client::MemoryClient::Operation;

class SharedCopyTest : public ConfiguredTest {
 protected:
  SharedCopyTest() {
    set_format(upgrade::kLatestFormat);
    janitor.start();
  }
  ~SharedCopyTest() override { loop.run(&Janitor::close, &janitor); }

  void settle() { loop.run_for(seconds(90)); }
  void expect_nothing_left() {
    settle();
    EXPECT_EQ(world.client.chunks().size(), 0U);
    EXPECT_EQ(records(keys::kHolds) + records(keys::kSharedData) + records(keys::kTables) + records(keys::kGarbage),
              0U);
  }
  // The next life of this node sweeps what the current one leaves.
  void restart() {
    world.client.power_off();
    loop.run(&Store::close, store.get());
    world.client.power_on();
    store = world.open_store();
    const Identity identity{.owner = kNode, .life = Id128{{2, static_cast<uint8_t>(world.lives)}}};
    Scope scope(loop);
    JanitorMetrics metrics{sweep_registry};
    Sweep sweep({loop, world.client, world.wall, scope}, metrics);
    ASSERT_TRUE(run(&Sweep::run, &sweep, identity, client::CallContext{}));
  }

  const std::string body = pattern(5 << 20, 1);
  Registry sweep_registry;
  Janitor janitor{{.loop = loop, .client = world.client, .registry = world.registry, .wall = world.wall},
                  {.identity = {.owner = Id128{{7}}, .life = Id128{{7}}}}};
};

TEST_F(SharedCopyTest, TheDataGoesWithItsLastObjectInAnyOrder) {
  std::vector<std::string> order{"a", "b", "c"};
  do {
    write("a", body);
    const uint64_t writes = world.client.calls(Operation::chunk_write);
    ASSERT_TRUE(copy("a", "b") && copy("b", "c"));
    EXPECT_EQ(world.client.calls(Operation::chunk_write), writes);
    EXPECT_EQ(used().bytes, static_cast<int64_t>(3 * body.size()));
    for (const std::string& key : order) {
      settle();
      EXPECT_TRUE(read(key).value_or("") == body) << key;
      ASSERT_TRUE(erase(key));
    }
    expect_nothing_left();
  } while (std::ranges::next_permutation(order).found);
}

TEST_F(SharedCopyTest, EachObjectWithLostDataIsReported) {
  write("a", body);
  ASSERT_TRUE(copy("a", "b") && copy("b", "c"));
  const engine::ChunkId chunk = world.client.chunks().front();
  const engine::GroupId group = world.client.group_of_chunk(chunk);
  world.client.recover(group, world.client.contents(group));
  ASSERT_TRUE(run(&client::Client::chunk_delete, &world.client, chunk, client::CallContext{}));
  Scope scope(loop);
  const Base base{loop, world.client, world.wall, scope};
  LostObjects finder(base, {});
  EXPECT_EQ(run(&LostObjects::find, &finder).value().lost, 3U);
}

TEST_F(SharedCopyTest, ACopyOutlivesItsSourcesBucket) {
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("other"), std::string("me"), CallContext{}));
  write("a", body);
  ASSERT_TRUE(copy("a", "a", "other"));
  ASSERT_TRUE(erase("a") && wait(&Store::remove_bucket));
  settle();
  EXPECT_TRUE(run(&get, store.get(), std::string("other"), std::string("a"), nullptr).value_or("") == body);
  ASSERT_TRUE(
      run(&Store::remove, store.get(), std::string("other"), ObjectName("a"), WriteConditions{}, CallContext{}));
  expect_nothing_left();
}

TEST_F(SharedCopyTest, ACopyOntoItselfKeepsTheData) {
  write("a", body);
  ASSERT_TRUE(copy("a", "a") && copy("a", "a"));
  settle();
  EXPECT_TRUE(read("a").value_or("") == body);
  EXPECT_EQ(records(keys::kHolds), 1U);
  ASSERT_TRUE(erase("a"));
  expect_nothing_left();
}

TEST_F(SharedCopyTest, OldVersionsCanBeRestored) {
  write("a", body);
  set_versioning(Versioning::enabled);
  const VersionId second = write("a", "short");
  ASSERT_TRUE(copy({"a", kNullVersion}, "a"));
  ASSERT_TRUE(erase({"a", kNullVersion}) && erase({"a", second}));
  settle();
  EXPECT_TRUE(read("a").value_or("") == body);
  ASSERT_TRUE(erase({"a", wait(&Store::head, ObjectName("a"))->version}));
  expect_nothing_left();
}

TEST_F(SharedCopyTest, AMultipartObjectKeepsItsParts) {
  const std::string upload = *wait(&Store::create_upload, std::string("a"), ObjectStore::UploadOptions{});
  ObjectStore::Completion completion{.etag = "whole"};
  for (const uint32_t number : {1U, 2U}) {
    const auto part = *wait(&Store::put_part, std::string("a"), upload, number);
    ASSERT_TRUE(run(&write_all, &world.pool, part.get(), body, size_t{1} << 20));
    ASSERT_TRUE(run(&Writer::commit, part.get(), Writer::Commit{.etag = "p"}));
    completion.parts.push_back({.number = number, .etag = "p"});
  }
  ASSERT_TRUE(wait(&Store::complete_upload, std::string("a"), upload, completion));
  ASSERT_TRUE(copy("a", "b") && erase("a"));
  settle();
  EXPECT_TRUE(read("b").value_or("") == body + body);
  EXPECT_EQ(wait(&Store::head, ObjectName("b"))->parts.size(), 2U);
  ASSERT_TRUE(erase("b"));
  expect_nothing_left();
}

TEST_F(SharedCopyTest, ASourceThatGoesDuringTheCopyLeavesItsData) {
  write("a", body);
  const auto writer = begin_copy("a", "b");
  ASSERT_TRUE(writer && erase("a"));
  settle();
  ASSERT_TRUE(run(&Writer::commit, writer.get(), Writer::Commit{.etag = "e"}));
  EXPECT_TRUE(read("b").value_or("") == body);
}

TEST_F(SharedCopyTest, ARefusedCopyReleasesItsHold) {
  write("a", body);
  auto writer = begin_copy("a", "a");
  EXPECT_EQ(run(&Writer::commit, writer.get(), Writer::Commit{.conditions = {.if_none_match_any = true}}).code(),
            Errc::already_exists);
  writer.reset();
  ASSERT_TRUE(erase("a"));
  expect_nothing_left();
}

TEST_F(SharedCopyTest, ASweepReleasesOnlyTheHoldsThatACrashHasLeft) {
  write("a", body);
  ASSERT_TRUE(copy("a", "b") && erase("a"));
  auto unfinished = begin_copy("b", "c");
  ASSERT_TRUE(unfinished);
  world.client.power_off();
  unfinished.reset();
  restart();
  settle();
  EXPECT_EQ(records(keys::kHolds), 1U);
  EXPECT_TRUE(read("b").value_or("") == body);
  ASSERT_TRUE(erase("b"));
  expect_nothing_left();
}

TEST_F(SharedCopyTest, NoFaultLosesOrLeaksData) {
  SeededRng rng(5);
  const std::string small = pattern(1 << 20, 2);
  const auto any_key = [&] { return std::to_string(rng.below(4)); };
  for (int round = 0; round < 40; ++round) {
    write(any_key(), small);
    world.client.set_fault_hook([&](Operation operation) {
      return operation == Operation::kv_batch && rng.chance(1, 4) ? static_cast<Fault>(1 + rng.below(5)) : Fault::none;
    });
    for (int step = 0; step < 10; ++step) {
      rng.chance(2, 3) ? (void)copy(any_key(), any_key()) : (void)erase(any_key());
      loop.run_for(seconds(static_cast<int64_t>(rng.below(8))));
    }
    world.client.set_fault_hook({});
    if (rng.chance(1, 3)) restart();
    const Result<ListResult> listed = list({});
    for (const ObjectInfo& object : listed->objects) ASSERT_TRUE(read(object.key).value_or("") == small) << round;
  }
  for (const char* key : {"0", "1", "2", "3"}) ASSERT_TRUE(erase(key));
  restart();
  expect_nothing_left();
}

TEST_F(SharedCopyTest, TheBytesAreCopiedWhereSharingIsUnsafeOrUseless) {
  write("small", pattern(100'000, 1));
  EXPECT_FALSE(copy("small", "b"));
  write("a", body);
  set_format(upgrade::kPreviousFormat);
  EXPECT_FALSE(copy("a", "b")) << "the previous release would delete the data with the source";
  set_format(upgrade::kLatestFormat);
  const std::vector<engine::GroupId> groups = world.client.all_groups();
  world.client.set_lagging({groups.begin(), groups.end()});
  EXPECT_FALSE(copy("a", "b")) << "a recovery from the absent replica would forget the hold";
  world.client.set_lagging({});
  EXPECT_TRUE(copy("a", "b"));
  ASSERT_TRUE(erase("small") && erase("a") && erase("b"));
  expect_nothing_left();
}

}  // namespace
}  // namespace cairn::object
