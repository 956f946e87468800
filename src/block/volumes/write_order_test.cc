// A host repeats a write on another reactor while the first one is delayed.
#include "block/write_order.h"

#include <gtest/gtest.h>

#include <array>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "block/testing/block_world.h"
#include "reactor/scope.h"

namespace cairn::block {
namespace {

Task<void> fill_blocks(BlockWorld* world, size_t reactor, Range range, char byte) {
  const auto volume = world->volume("v", reactor);
  const Result<void> done = co_await volume->write(range.offset, world->payload(std::string(range.length, byte)), {});
  EXPECT_TRUE(done);
}

TEST(WriteOrder, ADelayedWriteDoesNotReplaceALaterOneOfAnotherReactor) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", kChunk));
  VolumeHost* delayed = world.hosts[0].get();
  const std::set<Id128> volumes{world.volume("v")->info().id};
  ASSERT_TRUE(world.loop.run(&VolumeHost::pause, delayed, volumes, world.loop.now() + seconds(1)));
  Scope writes(world.loop);
  writes.spawn(&fill_blocks, &world, size_t{0}, Range{0, 1024}, 'a');
  world.loop.run_for(seconds(1));
  writes.spawn(&fill_blocks, &world, size_t{1}, Range{512, 512}, 'b');
  writes.spawn(&fill_blocks, &world, size_t{1}, Range{1024, 512}, 'c');
  world.loop.run_for(seconds(1));
  EXPECT_EQ(writes.running(), 2U);
  EXPECT_TRUE(world.loop.run(&VolumeHost::resume, delayed, std::set<Id128>()));
  world.loop.run_for(seconds(1));
  EXPECT_EQ(*world.read("v", 0, 1536), std::string(512, 'a') + std::string(512, 'b') + std::string(512, 'c'));
}

TEST(WriteOrder, AWriteIsAwaitedAsSoonAsItsHostDisconnects) {
  replica::TestLoop loop(1);
  WriteOrder order;
  WriteOrder::RecentWrites recent(loop);
  CancelSource connection;
  const Id128 volume{.bytes = {1}};
  const auto must_wait = [&](Id128 id) { return WriteOrder::Write(order, recent, id, {0, 512}, {}).must_wait(); };
  std::optional<WriteOrder::Write> first;
  first.emplace(order, recent, volume, Range{0, 512}, connection);
  EXPECT_FALSE(must_wait(volume));
  connection.cancel();
  EXPECT_TRUE(must_wait(volume));
  EXPECT_FALSE(must_wait({.bytes = {2}}));
  first.reset();
  EXPECT_FALSE(must_wait(volume));
}

TEST(WriteOrder, EachWriteIsListedAtItsOwnAge) {
  replica::TestLoop loop(1);
  WriteOrder order;
  WriteOrder::RecentWrites recent(loop);
  const auto must_wait = [&](uint64_t at) { return WriteOrder::Write(order, recent, {}, {at, 512}, {}).must_wait(); };
  WriteOrder::Write first(order, recent, {}, {0, 512}, {});
  loop.run_for(milliseconds(30));
  WriteOrder::Write second(order, recent, {}, {512, 512}, {});
  loop.run_for(milliseconds(30));
  EXPECT_TRUE(must_wait(0));
  EXPECT_FALSE(must_wait(512));
  loop.run_for(milliseconds(30));
  EXPECT_TRUE(must_wait(512));
}

// In a cluster, one write has become overdue behind a pause, and a second one behind the first.
class OverdueWrites : public ::testing::Test {
 protected:
  void begin(bool overloaded) {
    ASSERT_TRUE(world_.create("v", kChunk));
    control::ClusterMap map = world_.client.map();
    map.nodes.resize(2);
    world_.client.set_map(std::move(map));
    world_.client.set_overloaded(overloaded);
    const std::set<Id128> volumes{world_.volume("v")->info().id};
    ASSERT_TRUE(world_.loop.run(&VolumeHost::pause, world_.hosts[0].get(), volumes, world_.loop.now() + seconds(1)));
    for (size_t reactor = 0; reactor < 2; ++reactor) {
      writes_.spawn(&write, this, reactor);
      world_.loop.run_for(seconds(26));
    }
  }
  static Task<void> write(OverdueWrites* self, size_t reactor) {
    const auto volume = self->world_.volume("v", reactor);
    const auto done = co_await volume->write(0, self->world_.payload(std::string(512, "ab"[reactor])), {});
    self->results_.at(reactor) = done.code();
  }
  void expect_end(Errc code, char content) {
    EXPECT_TRUE(world_.loop.run(&VolumeHost::resume, world_.hosts[0].get(), std::set<Id128>()));
    world_.loop.run_for(seconds(1));
    EXPECT_EQ(results_, (std::array{code, code}));
    EXPECT_EQ(*world_.read("v", 0, 512), std::string(512, content));
  }

  BlockWorld world_;
  std::array<Errc, 2> results_{Errc::unknown, Errc::unknown};
  Scope writes_{world_.loop};
};

TEST_F(OverdueWrites, GoOnUnderOverload) {
  begin(true);
  expect_end(Errc::ok, 'b');
}

TEST_F(OverdueWrites, AreLeftToTheHostWithoutOverload) {
  begin(false);
  expect_end(Errc::busy, '\0');
}

TEST_F(OverdueWrites, DoNotCrossASnapshot) {
  begin(true);
  EXPECT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
  expect_end(Errc::busy, '\0');
}

}  // namespace
}  // namespace cairn::block
