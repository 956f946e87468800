// Volumes, snapshots and clones on a cluster in memory.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "block/testing/block_world.h"
#include "reactor/deadline.h"
#include "reactor/scope.h"

namespace cairn::block {
namespace {

using ClientOperation = client::MemoryClient::Operation;
using Fault = client::MemoryClient::Fault;

TEST(Volume, ReadsWhatWasWrittenAnywhere) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 3 * kChunk));
  const std::string bytes(9'216, 'a');  // unaligned, over a chunk's end
  ASSERT_TRUE(world.write("v", kChunk - 512, bytes));
  EXPECT_EQ(*world.read("v", kChunk - 1'024, 10'240, 1), std::string(512, '\0') + bytes + std::string(512, '\0'));
  EXPECT_EQ(*world.read("v", 2 * kChunk, 4'096), std::string(4'096, '\0'));
}

Task<void> read_across_chunks(Volume* volume, std::string* out) {
  const auto data = co_await volume->read(kChunk - 4'096, 8'192, {});
  if (!data) co_return;
  out->resize(data->size());
  data->copy_metadata_to(std::as_writable_bytes(std::span(*out)));
}

// Both reads get the memory for their first chunk, which leaves none for the second.
Task<void> read_twice_with_two_pages(BlockWorld* world, std::array<std::string, 2>* results) {
  std::vector<mem::Buf> taken;
  while (auto page = world->pool.try_alloc(mem::kPage)) taken.push_back(*std::move(page));
  Scope scope(world->loop);
  for (std::string& result : *results) scope.spawn(&read_across_chunks, world->volume("v").get(), &result);
  (void)co_await world->loop.sleep(seconds(1), {});
  taken.pop_back();
  taken.pop_back();
  (void)co_await world->loop.sleep(seconds(1), {});
  EXPECT_EQ(scope.running(), 0U);
  taken.clear();
  co_await scope.join();
}

TEST(Volume, ReadsAcrossChunksDoNotDeadlockOnMemory) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 2 * kChunk));
  const std::string bytes = std::string(4'096, 'a') + std::string(4'096, 'b');
  ASSERT_TRUE(world.write("v", kChunk - 4'096, bytes));
  std::array<std::string, 2> results;
  world.loop.run(&read_twice_with_two_pages, &world, &results);
  EXPECT_THAT(results, ::testing::Each(bytes));
}

TEST(Volume, AReadThatWaitsForMemoryDoesNotBlockAPause) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 2 * kChunk));
  const std::string bytes(8'192, 'a');
  ASSERT_TRUE(world.write("v", kChunk - 4'096, bytes));
  const auto volume = std::dynamic_pointer_cast<StoredVolume>(world.volume("v"));
  std::vector<mem::Buf> taken;
  while (auto page = world.pool.try_alloc(mem::kPage)) taken.push_back(*std::move(page));
  std::string result;
  Scope scope(world.loop);
  scope.spawn(&read_across_chunks, volume.get(), &result);
  world.loop.run_for(seconds(1));
  Deadline deadline(world.loop, world.loop.now() + seconds(1));
  EXPECT_TRUE(world.loop.run(&StoredVolume::pause, volume.get(), deadline.token()));
  volume->resume();
  taken.clear();
  world.loop.run_for(seconds(1));
  EXPECT_EQ(result, bytes);
}

TEST(Volume, RefusesWhatItDoesNotHave) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 1 << 20));
  EXPECT_EQ(world.write("v", 1 << 20, std::string(512, 'a')).code(), Errc::invalid_argument);
  EXPECT_EQ(world.write("v", 100, std::string(512, 'a')).code(), Errc::invalid_argument);
  EXPECT_EQ(world.write("v", 0, "abc").code(), Errc::invalid_argument);
  EXPECT_EQ(world.read("v", UINT64_MAX - 511, 512).code(), Errc::invalid_argument);
  const auto removed = world.volume("v");
  ASSERT_TRUE(world.run(&VolumeManager::remove, std::string("v"), false));
  EXPECT_EQ(world.loop.run(&Volume::read, removed.get(), uint64_t{0}, 512u, client::CallContext{}).code(),
            Errc::not_found);
}

TEST(Volume, ComparesAndWritesInOneStep) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 2 * kChunk));
  const auto swap = [&](uint64_t offset, char expected, char byte) {
    return world.loop.run(&Volume::compare_and_write, world.volume("v").get(), offset,
                          world.payload(std::string(1'024, expected)), world.payload(std::string(1'024, byte)),
                          client::CallContext{});
  };
  ASSERT_TRUE(swap(512, '\0', 'a'));
  const auto differs = swap(0, '\0', 'b');
  EXPECT_EQ(differs.code(), Errc::condition_failed);
  EXPECT_EQ(differs.error().message(), "512");
  EXPECT_EQ(swap(kChunk - 512, '\0', 'a').code(), Errc::invalid_argument);
}

TEST(Volume, GivesBackWhatIsDiscarded) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 4 * kChunk));
  for (uint64_t i = 0; i < 4; ++i) ASSERT_TRUE(world.write("v", i * kChunk, std::string(8'192, 'a')));
  const auto discard = [&](Range range) {
    return world.loop.run(&Volume::discard, world.volume("v").get(), range, client::CallContext{});
  };
  ASSERT_TRUE(discard({512, 3 * kChunk}));
  EXPECT_EQ(*world.read("v", 0, 8'192), std::string(512, 'a') + std::string(7'680, '\0'));
  EXPECT_EQ(*world.read("v", 3 * kChunk, 1'024), std::string(512, '\0') + std::string(512, 'a'));
  EXPECT_EQ(world.client.chunks().size(), 2u);
  const auto mapped =
      world.loop.run(&Volume::mapped, world.volume("v").get(), Range{0, 4 * kChunk}, client::CallContext{});
  EXPECT_THAT(*mapped, ::testing::ElementsAre(Range{0, kChunk}, Range{3 * kChunk, kChunk}));
}

TEST(Volume, GrowsWithZeroesAlsoWhereItHadData) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 2 * kChunk));
  for (uint64_t i = 0; i < 2; ++i) ASSERT_TRUE(world.write("v", i * kChunk, std::string(kChunk, 'a')));
  const auto resize = [&](uint64_t bytes, bool may_shrink) {
    return world.run(&VolumeManager::resize, std::string("v"), bytes, may_shrink);
  };
  EXPECT_EQ(resize(512, false).code(), Errc::condition_failed);
  ASSERT_TRUE(resize(512, true));
  EXPECT_EQ(world.read("v", 512, 512).code(), Errc::invalid_argument);
  ASSERT_TRUE(resize(3 * kChunk, false));
  EXPECT_EQ(*world.read("v", 0, 8'192), std::string(512, 'a') + std::string(7'680, '\0'));
  EXPECT_EQ(*world.read("v", kChunk, 8'192), std::string(8'192, '\0'));
}

TEST(Volume, DoesNotGrowWhileWhatWasCutOffIsStillBeingRemoved) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 60 * kChunk));
  for (uint64_t i = 0; i < 60; ++i) ASSERT_TRUE(world.write("v", i * kChunk, std::string(512, 'a')));
  const auto shrink = [](VolumeManager* manager, bool* done) -> Task<void> {
    EXPECT_TRUE(co_await manager->resize("v", 512, true, {}));
    *done = true;
  };
  bool removed = false;
  Scope scope(world.loop);
  scope.spawn(shrink, world.manager.get(), &removed);
  while (world.manager->catalog().volumes.at("v").bytes > 512) world.loop.run_for(microseconds(10));
  EXPECT_FALSE(removed);
  ASSERT_TRUE(world.run(&VolumeManager::resize, std::string("v"), 2 * kChunk, false));
  EXPECT_TRUE(removed) << "what is written now would be removed, too";
  world.loop.run(&Scope::join, &scope);
}

TEST(Volume, GrowsAtAPriceThatDoesNotDependOnItsSize) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", kChunk + 512));
  ASSERT_TRUE(world.write("v", kChunk, std::string(512, 'a')));
  const Time before = world.loop.now();
  ASSERT_TRUE(world.run(&VolumeManager::resize, std::string("v"), kMaxVolumeBytes, false));
  EXPECT_LT(world.loop.now() - before, seconds(1));  // of the loop's own time: each call to the cluster takes some
  EXPECT_EQ(*world.read("v", kChunk, 1'024), std::string(512, 'a') + std::string(512, '\0'));
}

TEST(Volume, IsDiscardedAtAPriceThatDoesNotDependOnItsSize) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", kMaxVolumeBytes));
  const uint64_t places[] = {512, 77 * kChunk, kMaxVolumeBytes - 512};
  for (const uint64_t place : places) ASSERT_TRUE(world.write("v", place, std::string(512, 'a')));
  const Time before = world.loop.now();
  const auto mapped =
      world.loop.run(&Volume::mapped, world.volume("v").get(), Range{0, kMaxVolumeBytes}, client::CallContext{});
  EXPECT_EQ(mapped->size(), 3u);
  ASSERT_TRUE(
      world.loop.run(&Volume::discard, world.volume("v").get(), Range{0, kMaxVolumeBytes}, client::CallContext{}));
  EXPECT_LT(world.loop.now() - before, seconds(3));  // of the loop's own time: each call to the cluster takes some
  for (const uint64_t place : places) EXPECT_EQ(*world.read("v", place, 512), std::string(512, '\0'));
  EXPECT_TRUE(world.client.chunks().empty());
}

TEST(Volume, KnowsHowMuchItHolds) {
  BlockWorld world;
  const auto mapped = [&](const char* name) { return *world.run(&VolumeManager::mapped_bytes, std::string(name)); };
  ASSERT_TRUE(world.create("v", 20 * kChunk + 512));
  EXPECT_EQ(mapped("v"), 0u);
  ASSERT_TRUE(world.write("v", 0, std::string(512, 'a')));
  ASSERT_TRUE(world.write("v", 20 * kChunk, std::string(512, 'a')));
  EXPECT_EQ(mapped("v"), kChunk + 512);
  ASSERT_TRUE(world.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
  for (const char* clone : {"a", "b", "c"}) {
    ASSERT_TRUE(world.clone(clone, "v", "s"));
    ASSERT_TRUE(world.write(clone, 0, std::string(512, 'b')));
    ASSERT_TRUE(world.write(clone, 2 * kChunk, std::string(512, 'b')));
  }
  EXPECT_EQ(mapped("v"), kChunk + 512) << "what is written to clones isn't the volume's";
  EXPECT_EQ(mapped("b"), 2 * kChunk + 512);
  EXPECT_EQ(world.run(&VolumeManager::mapped_bytes, std::string("w")).code(), Errc::not_found);
}

TEST(Snapshot, KeepsAMomentWhileTheVolumeGoesOn) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", 2 * kChunk));
  ASSERT_TRUE(world.write("v", 0, std::string(4'096, 'a')));
  ASSERT_TRUE(world.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
  ASSERT_TRUE(world.write("v", 512, std::string(512, 'b')));
  ASSERT_TRUE(world.clone("c", "v", "s"));
  EXPECT_EQ(*world.read("c", 0, 4'096), std::string(4'096, 'a'));
  ASSERT_TRUE(world.write("c", 0, std::string(512, 'c'), 1));
  EXPECT_EQ(*world.read("v", 0, 1'536), std::string(512, 'a') + std::string(512, 'b') + std::string(512, 'a'));
  ASSERT_TRUE(world.run(&VolumeManager::roll_back, std::string("v"), std::string("s")));
  EXPECT_EQ(*world.read("v", 0, 4'096), std::string(4'096, 'a'));
  EXPECT_EQ(*world.read("c", 0, 1'024, 0), std::string(512, 'c') + std::string(512, 'a'));
}

// A writer that goes from one volume to the other never has them further apart than one step; nor may a snapshot.
TEST(Snapshot, OfSeveralVolumesHoldsOneMoment) {
  BlockWorld world(7);
  ASSERT_TRUE(world.create("a", 1 << 20));
  ASSERT_TRUE(world.create("b", 1 << 20));
  uint32_t steps = 0;
  const auto write = [](BlockWorld* in, uint32_t* step) -> Task<void> {
    for (*step = 1; *step < 600; ++*step) {
      const std::string text = std::to_string(1'000 + *step) + std::string(508, ' ');
      for (const char* name : {"a", "b"}) {
        EXPECT_TRUE(co_await in->volume(name, *step % 2)->write(0, in->payload(text), {}));
      }
    }
  };
  Scope scope(world.loop);
  scope.spawn(write, &world, &steps);
  int snapshots = 0;
  while (steps < 500) {
    world.loop.run_for(microseconds(500));
    ASSERT_TRUE(
        world.run(&VolumeManager::snapshot, std::vector<std::string>{"a", "b"}, "s" + std::to_string(++snapshots)));
  }
  world.loop.run(&Scope::join, &scope);
  ASSERT_GT(snapshots, 20);
  for (int i = 1; i <= snapshots; ++i) {
    const std::string name = std::to_string(i);
    ASSERT_TRUE(world.clone("a" + name, "a", "s" + name));
    ASSERT_TRUE(world.clone("b" + name, "b", "s" + name));
    const int a = std::atoi(world.read("a" + name, 0, 512)->c_str());
    const int b = std::atoi(world.read("b" + name, 0, 512)->c_str());
    EXPECT_TRUE(a == b || a == b + 1 || b == 0) << a << " " << b;
  }
}

// Whether the change was made or not: all reactors agree with what is stored, and go on.
TEST(Snapshot, ALostAnswerIsFoundOut) {
  for (const Fault fault : {Fault::lose_reply, Fault::lose_call}) {
    BlockWorld world;
    ASSERT_TRUE(world.create("v", 1 << 20));
    ASSERT_TRUE(world.write("v", 0, std::string(512, 'a')));
    int batches = 0;  // the first finds out whether the store takes changes
    world.client.set_fault_hook([&](ClientOperation operation) {
      return operation == ClientOperation::kv_batch && ++batches == 2 ? fault : Fault::none;
    });
    EXPECT_EQ(world.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")).code(),
              Errc::closed);
    const bool made = fault == Fault::lose_reply;
    EXPECT_EQ(world.manager->catalog().snapshots.size(), made ? 1u : 0u);
    ASSERT_TRUE(world.write("v", 0, std::string(512, 'b'), 1));
    EXPECT_EQ(world.clone("c", "v", "s").has_value(), made);
    if (made) EXPECT_EQ(*world.read("c", 0, 512), std::string(512, 'a'));
  }
}

TEST(Targets, HaveVolumesByNumber) {
  BlockWorld world;
  ASSERT_TRUE(world.create("a", 1 << 20));
  ASSERT_TRUE(world.create("b", 1 << 20));
  const auto numbers = [&] {
    std::vector<std::pair<uint32_t, std::string>> found;
    for (const auto& [number, volume] : world.hosts[1]->targets().at("default")->volumes) {
      found.emplace_back(number, volume->info().name);
    }
    return found;
  };
  using Pair = std::pair<uint32_t, std::string>;
  EXPECT_THAT(numbers(), ::testing::ElementsAre(Pair(1, "a"), Pair(2, "b")));
  ASSERT_TRUE(world.run(&VolumeManager::remove, std::string("a"), false));
  ASSERT_TRUE(world.run(&VolumeManager::rename, std::string("b"), std::string("d")));
  ASSERT_TRUE(world.create("c", 1 << 20));
  EXPECT_THAT(numbers(), ::testing::ElementsAre(Pair(2, "d"), Pair(3, "c")));
  EXPECT_EQ(
      world
          .run(&VolumeManager::attach, std::string("default"), std::string("c"), VolumeManager::Attachment{.number = 5})
          .code(),
      Errc::already_exists);
  world.stop();
  world.start();
  EXPECT_THAT(numbers(), ::testing::ElementsAre(Pair(2, "d"), Pair(3, "c")));
}

TEST(Targets, ReservationsSurviveIfTheyAreMeantTo) {
  BlockWorld world;
  for (const char* name : {"kept", "not"}) {
    ASSERT_TRUE(world.create(name, 1 << 20));
    const auto reserve = [&](ReservationCommand command) {
      return world.loop.run(&Volume::reserve, world.volume(name, 1).get(), std::move(command), client::CallContext{});
    };
    ASSERT_TRUE(reserve({.action = ReservationCommand::Action::register_key,
                         .host = "h",
                         .new_key = 5,
                         .keep_through_power_loss = std::string_view(name) == "kept"}));
    ASSERT_TRUE(reserve({.action = ReservationCommand::Action::reserve,
                         .host = "h",
                         .key = 5,
                         .type = ReservationType::write_exclusive}));
    EXPECT_FALSE(world.volume(name, 0)->reservations().may_write("other"));
  }
  world.stop();
  world.start();
  EXPECT_FALSE(world.volume("kept", 0)->reservations().may_write("other"));
  EXPECT_TRUE(world.volume("not", 0)->reservations().may_write("other"));
}

}  // namespace
}  // namespace cairn::block
