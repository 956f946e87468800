// Groups that move between two shards: who serves them, and what is left of them.
#include "replica/group_host.h"

#include <gtest/gtest.h>

#include "base/units.h"
#include "control/pools.h"
#include "mem/arena.h"
#include "replica/group_copy.h"
#include "replica/testing/shard_rig.h"

namespace cairn::replica {
namespace {

using engine::ChunkId;
using engine::GroupId;

constexpr Id128 kNode{{1}};
constexpr Id128 kOld{{2}};
constexpr Id128 kNew{{3}};
constexpr GroupId kGroup{0};

// A version of a chunk in the lower half of the hashes, which kGroup holds.
ChunkId version(uint32_t number) {
  for (uint32_t chunk = 0;; ++chunk) {
    const ChunkId id = control::VersionedChunk{.family = 1, .version = number, .number = chunk}.id();
    if (engine::chunk_hash(id) <= UINT32_MAX / 2) return id;
  }
}
const ChunkId kChunk = version(1);

struct GroupHostTest : ::testing::Test {
  GroupHostTest()
      : map(*control::make_single_node_map(Id128{{9}}, {.id = kNode, .name = "n", .address = "a:1"},
                                           {{kOld, kNode, 1}, {kNew, kNode, 1}}, 2)) {}
  ~GroupHostTest() override { stop(); }

  void start() {
    registry = std::make_unique<Registry>();
    pool = std::make_unique<mem::Pool>(loop, *registry, arena.memory(), 8 * kMiB);
    old_rig.start(*pool, *registry);
    new_rig.start(*pool, *registry);
    host = std::make_unique<GroupHost>(loop, *registry);
    host->set_map(map);
    loop.run(&GroupHost::open, host.get(),
             std::vector<GroupHost::ShardRef>{{kOld, 0, &old_rig.shard(), &old_rig.store()},
                                              {kNew, 0, &new_rig.shard(), &new_rig.store()}});
  }
  void stop() {
    if (!host) return;
    loop.run(&GroupHost::close, host.get());
    host.reset();
    old_rig.stop();
    new_rig.stop();
    pool.reset();
  }

  Result<void> write(Group* group, ChunkId chunk = kChunk) {
    mem::Buf page = *pool->try_alloc(engine::kPageBytes, mem::Purpose::internal);
    std::memset(page.writable(), 'x', page.size());
    TRY(loop.run(&Group::chunk_write, group, chunk, 0u, mem::BufChain(std::move(page)), CancelToken()));
    return loop.run(&Group::kv_batch, group, kv::Batch{.conditions = {}, .mutations = {{"key", "value"}}},
                    mem::Purpose::client, CancelToken());
  }
  // The map with the group on the other device.
  control::ClusterMap moved() const {
    control::ClusterMap next = map;
    ++next.epoch;
    next.groups[kGroup.value] = {.epoch = next.epoch, .replicas = {{.device = kNew, .shard = 0}}};
    return next;
  }
  Result<Group*> receive() {
    return loop.run(&GroupHost::receive, host.get(), kGroup, control::ReplicaEntry{.device = kNew, .shard = 0},
                    CancelToken());
  }
  bool has_chunk(ShardRig& rig) { return rig.shard().stat(kChunk).has_value(); }
  void let_it_clean_up() {
    ASSERT_TRUE(loop.run_until([&] { return host->leftovers().size() == 0; }));
  }

  TestLoop loop{5};
  SeededRng rng{6};
  mem::Arena arena = *mem::Arena::create(64 * kMiB);
  std::unique_ptr<Registry> registry;
  std::unique_ptr<mem::Pool> pool;
  ShardRig old_rig{loop, rng, kOld, 0, 40 * kMiB};
  ShardRig new_rig{loop, rng, kNew, 0, 40 * kMiB};
  control::ClusterMap map;
  std::unique_ptr<GroupHost> host;
};

TEST_F(GroupHostTest, TheMapDecidesWhichCopyServes) {
  start();
  Group* source = *host->find(kGroup, 1);
  ASSERT_TRUE(write(source));
  const auto copy = receive();
  ASSERT_TRUE(copy);
  ASSERT_TRUE(write(*copy));
  EXPECT_EQ(*host->find(kGroup, 1), source) << "a copy serves nobody";

  host->set_map(moved());
  EXPECT_EQ(host->find(kGroup, 1).code(), Errc::stale_epoch) << "whoever has the old map must learn of it";
  EXPECT_EQ(*host->find(kGroup, 2), *copy);
  let_it_clean_up();
  EXPECT_FALSE(has_chunk(old_rig));
  EXPECT_TRUE(has_chunk(new_rig));
  EXPECT_EQ(**loop.run(&Group::kv_get, *host->find(kGroup), std::string("key"), CancelToken()), "value");
}

TEST_F(GroupHostTest, ARolledBackOnlyReplicaIsRefusedUntilARecovery) {
  start();
  host->distrust(kNew, map.epoch);
  EXPECT_TRUE(host->find(kGroup));
  host->distrust(kOld, map.epoch);
  EXPECT_EQ(host->find(kGroup).code(), Errc::unavailable);
  EXPECT_FALSE(host->has_caught_up(kOld));
  EXPECT_EQ(host->find(kGroup).code(), Errc::unavailable);

  map.groups[kGroup.value].recovered = ++map.epoch;
  host->set_map(map);
  EXPECT_TRUE(host->find(kGroup));
}

TEST_F(GroupHostTest, AStartEmptiesWhatACrashLeft) {
  start();
  ASSERT_TRUE(write(*host->find(kGroup)));
  ASSERT_TRUE(write(*receive()));
  for (const bool finished : {false, true}) {
    // Before the map was changed the copy goes, and afterwards the source.
    if (finished) {
      ASSERT_TRUE(write(*receive()));
      map = moved();
    }
    old_rig.power_off();
    new_rig.power_off();
    stop();
    start();
    let_it_clean_up();
    EXPECT_EQ(has_chunk(old_rig), !finished);
    EXPECT_EQ(has_chunk(new_rig), finished);
    EXPECT_EQ(**loop.run(&Group::kv_get, *host->find(kGroup), std::string("key"), CancelToken()), "value");
  }
}

TEST_F(GroupHostTest, AGroupMayComeBack) {
  start();
  ASSERT_TRUE(write(*host->find(kGroup)));
  ASSERT_TRUE(receive());
  host->drop_received(kGroup);
  EXPECT_EQ(host->received(kGroup), nullptr);
  const auto again = receive();
  ASSERT_TRUE(again);
  EXPECT_FALSE(*loop.run(&Group::kv_get, *again, std::string("key"), CancelToken())) << "it begins empty";
  EXPECT_EQ(loop.run(&GroupHost::receive, host.get(), kGroup, control::ReplicaEntry{.device = kNode, .shard = 0},
                     CancelToken())
                .code(),
            Errc::invalid_argument);
}

TEST_F(GroupHostTest, ADeviceLeavesWhenItsGroupsHave) {
  start();
  ASSERT_TRUE(receive());
  host->set_map(moved());
  loop.run(&GroupHost::leave, host.get(), kOld);
  EXPECT_FALSE(host->leftovers().any_on(kOld));
  EXPECT_TRUE(write(*host->find(kGroup)));
}

TEST_F(GroupHostTest, ADeviceMayGoAndComeBackWithItsGroups) {
  start();
  ASSERT_TRUE(write(*host->find(kGroup)));
  loop.run(&GroupHost::leave, host.get(), kOld);
  EXPECT_EQ(host->find(kGroup).code(), Errc::unavailable);
  EXPECT_TRUE(host->find(GroupId(1))) << "the other device's group stays";
  loop.run(&GroupHost::open, host.get(),
           std::vector<GroupHost::ShardRef>{{kOld, 0, &old_rig.shard(), &old_rig.store()}});
  ASSERT_TRUE(host->find(kGroup));
  EXPECT_EQ(**loop.run(&Group::kv_get, *host->find(kGroup), std::string("key"), CancelToken()), "value");
}

// A drain of the failed device would take the child's chunks away with the parent, and leave the child empty.
TEST_F(GroupHostTest, NeitherHalfIsCopiedFromAShardThatFailedBeforeTheSplit) {
  const uint32_t half = map.range_of(kGroup).last / 2;
  ChunkId upper = kChunk;
  while (map.group_of_chunk(upper) != kGroup || engine::chunk_hash(upper) <= half) ++upper.bytes[1];
  const auto copy_list = [&](GroupId group) {
    return loop.run(&Group::copy_list, *host->find(group), ChunkId(), size_t{10}, CancelToken());
  };
  start();
  ASSERT_TRUE(write(*host->find(kGroup), upper));
  old_rig.shard().fence(Error(Errc::device_fenced, "a write failed"));
  const GroupId child = control::split_group(map, kGroup);
  ++map.epoch;
  host->set_map(map);
  ASSERT_TRUE(loop.run_until([&] { return host->own(child) != nullptr; }));
  ++map.epoch;  // as by the drain
  host->set_map(map);
  EXPECT_EQ(copy_list(child).code(), Errc::device_fenced);
  EXPECT_EQ(copy_list(kGroup).code(), Errc::device_fenced);

  stop();
  start();
  ASSERT_TRUE(loop.run_until([&] { return host->own(child) != nullptr; }));
  EXPECT_EQ(*copy_list(child), std::vector{upper});
  EXPECT_TRUE(copy_list(kGroup)->empty());
}

struct GroupCopyTest : GroupHostTest, ChunkReader {
  GroupCopyTest() {
    start();
    source = *host->find(kGroup);
    copy = *receive();
  }

  void fill(uint32_t number, uint32_t offset, size_t size, char with) {
    mem::Buf data = *pool->try_alloc(size, mem::Purpose::internal);
    std::memset(data.writable(), with, size);
    ASSERT_TRUE(
        loop.run(&Group::chunk_write, source, version(number), offset, mem::BufChain(std::move(data)), CancelToken()));
  }
  Task<Result<mem::BufChain>> read(ChunkId chunk, uint32_t offset, uint32_t length, CancelToken cancel) override {
    read_bytes += length;
    return source->chunk_read(chunk, offset, length, cancel, mem::Purpose::request);
  }
  Task<Result<uint64_t>> units(ChunkId chunk, CancelToken cancel) override {
    return source->chunk_units(chunk, cancel);
  }
  std::string contents(Group* group, uint32_t number) {
    const auto data = loop.run(&Group::chunk_read, group, version(number), 0u, engine::kChunkBytes, CancelToken(),
                               mem::Purpose::client, engine::IoClass::client);
    std::string bytes(data->size(), '\0');
    data->copy_metadata_to(std::as_writable_bytes(std::span(bytes)));
    return bytes;
  }
  // One round; then the copy is the same, and returns what it takes.
  uint64_t copy_changes() {
    CopySource from(*host, kGroup, {});
    CopyTarget to({.loop = loop, .pool = *pool, .source = *this, .stopping = {}}, *copy);
    const engine::Index since = std::exchange(copied, *from.position());
    EXPECT_TRUE(
        loop.run(&CopyTarget::take, &to, *loop.run(&CopySource::list, &from, ChunkId(), since), since, nullptr));
    for (const uint32_t number : {1u, 2u}) EXPECT_TRUE(contents(copy, number) == contents(source, number));
    return new_rig.shard().stored_bytes(kGroup);
  }
  void clone() {
    ASSERT_TRUE(loop.run(&Group::chunk_clone, source, version(1), version(2), Group::CloneTo::any, CancelToken()));
  }

  Group* source = nullptr;
  Group* copy = nullptr;
  engine::Index copied{};
  uint64_t read_bytes = 0;
};

TEST_F(GroupCopyTest, HolesAreReadOnlyWhereTheCopyHasData) {
  constexpr uint32_t kUnit = engine::kUnitBytes;
  fill(1, kUnit, size_t{2} * kUnit, 'a');
  fill(1, engine::kChunkBytes - kUnit, engine::kPageBytes, 'b');
  clone();
  EXPECT_EQ(copy_changes(), 3 * kUnit);
  EXPECT_EQ(std::exchange(read_bytes, 0), 2 * (2 * kUnit + engine::kPageBytes));
  ASSERT_TRUE(loop.run(&Group::chunk_discard, source, version(2), engine::Extent{kUnit, kUnit}, CancelToken()));
  EXPECT_EQ(copy_changes(), 3 * kUnit);
  EXPECT_EQ(read_bytes, 2 * kUnit + engine::kPageBytes);
}

TEST_F(GroupCopyTest, ACloneKeepsSharingWithASourceThatIsWrittenMeanwhile) {
  fill(1, 0, kMiB, 'a');
  clone();
  EXPECT_EQ(copy_changes(), kMiB);
  fill(1, 0, engine::kPageBytes, 'b');
  const engine::Extent hole{4 * engine::kUnitBytes, engine::kUnitBytes};
  ASSERT_TRUE(loop.run(&Group::chunk_discard, source, version(1), hole, CancelToken()));
  EXPECT_EQ(copy_changes(), kMiB + engine::kUnitBytes);
}

TEST_F(GroupCopyTest, SiblingsKeepSharingWithAndWithoutTheirTemplate) {
  constexpr uint32_t kUnit = engine::kUnitBytes;
  fill(1, 0, size_t{4} * kUnit, 'a');
  for (uint32_t i = 2; i <= 4; ++i) {
    ASSERT_TRUE(loop.run(&Group::chunk_clone, source, version(1), version(i), Group::CloneTo::any, CancelToken()));
    fill(i, (i - 1) * kUnit, kUnit, static_cast<char>('a' + i));
  }
  EXPECT_EQ(loop.run(&Group::find_parent, source, version(4)), 1U);
  fill(1, 0, size_t{4} * kUnit, 'z');
  EXPECT_EQ(copy_changes(), (4 + 4 + 3) * kUnit);
  for (const uint32_t i : {3U, 4U}) EXPECT_TRUE(contents(copy, i) == contents(source, i));
}

TEST_F(GroupCopyTest, EachOfAHundredClonesFindsItsOwnSnapshot) {
  constexpr uint32_t kUnit = engine::kUnitBytes;
  constexpr uint32_t kClones = 100;
  const auto derive = [&](uint32_t from, uint32_t to, uint32_t unit) {
    ASSERT_TRUE(loop.run(&Group::chunk_clone, source, version(from), version(to), Group::CloneTo::any, CancelToken()));
    fill(to, unit * kUnit, kUnit, 'b');
  };
  // Through the template, every sibling has nearly as much in common with a clone as its snapshot has.
  fill(1, 0, kMiB, 'a');
  for (uint32_t i = 0; i < kClones; ++i) derive(1, 2 + i, 0);
  uint32_t next = 1000;
  for (const uint32_t snapshot : {50U, 7U, 101U, 2U, 23U}) {
    derive(snapshot, next, 1);
    EXPECT_EQ(loop.run(&Group::find_parent, source, version(next)), snapshot);
    next *= 2;
  }
  derive(1, next, 2);
  EXPECT_EQ(loop.run(&Group::find_parent, source, version(next)), 1U);
}

TEST_F(GroupCopyTest, AChunkWithoutBytesIsCopiedToo) {
  fill(1, 0, engine::kPageBytes, 'a');
  const engine::Extent behind_its_end{engine::kUnitBytes, engine::kUnitBytes};
  ASSERT_TRUE(loop.run(&Group::chunk_clone_range, source, version(1), behind_its_end, version(2), engine::kUnitBytes,
                       CancelToken()));
  ASSERT_EQ(source->chunk_stat(version(2))->size, 0U);
  (void)copy_changes();
  ASSERT_TRUE(copy->chunk_stat(version(2)));
  EXPECT_EQ(copy->chunk_stat(version(2))->size, 0U);
}

TEST_F(GroupCopyTest, ACloneThatIsMadeAnewSharesAnew) {
  for (const char with : {'a', 'b'}) {
    fill(1, 0, kMiB, with);
    clone();
    EXPECT_EQ(copy_changes(), kMiB);
  }
}

TEST_F(GroupCopyTest, ACloneKeepsSharingWithASourceThatHasGrown) {
  fill(1, 0, kMiB - engine::kPageBytes, 'a');
  clone();
  fill(1, kMiB, engine::kUnitBytes, 'b');
  // But for the clone's last unit, which isn't full.
  EXPECT_EQ(copy_changes(), kMiB + 2 * engine::kUnitBytes);
}

TEST_F(GroupCopyTest, ATargetReplacesItsChunkWithACorruptMap) {
  const ChunkId id = version(1);
  old_rig.shard().start_conversions();
  fill(1, 0, engine::kUnitBytes, 'a');
  ASSERT_TRUE(loop.run(&engine::Shard::checkpoint, &old_rig.shard()));
  stop();
  old_rig.store().corrupt_key(std::string{engine::kEngineKeyByte, 'c'}.append(id.bytes.begin(), id.bytes.end()));
  start();
  old_rig.shard().start_conversions();
  // The shards swap roles, because a restart erases a received copy.
  copy = *host->find(kGroup);
  source = *receive();
  fill(1, 0, engine::kUnitBytes, 'b');
  CopyTarget to({.loop = loop, .pool = *pool, .source = *this, .stopping = {}}, *copy);
  const std::vector<ListedChunk> chunks{{.id = id, .size = engine::kUnitBytes}};
  ASSERT_TRUE(loop.run(&CopyTarget::take_chunks, &to, chunks, nullptr));
  EXPECT_EQ(contents(copy, 1), std::string(engine::kUnitBytes, 'b'));
}

TEST_F(GroupCopyTest, AChunkWithACorruptMapIsCopiedAsLostOnceThatIsAccepted) {
  constexpr uint32_t kSize = engine::kUnitBytes + engine::kPageBytes;
  const ChunkId lost = version(2);
  old_rig.shard().start_conversions();
  fill(1, 0, kSize, 'a');
  clone();
  ASSERT_TRUE(loop.run(&engine::Shard::checkpoint, &old_rig.shard()));
  stop();
  old_rig.store().corrupt_key(std::string{engine::kEngineKeyByte, 'c'}.append(lost.bytes.begin(), lost.bytes.end()));
  start();
  source = *host->find(kGroup);
  {
    CopySource from(*host, kGroup, {});
    CopyTarget to({.loop = loop, .pool = *pool, .source = *this, .stopping = {}}, **receive());
    ChunkList list = *loop.run(&CopySource::list, &from, ChunkId(), copied);
    EXPECT_EQ(loop.run(&CopySource::check_maps, &from, &list, copied, false).code(), Errc::corrupt);
    ASSERT_TRUE(loop.run(&CopySource::check_maps, &from, &list, copied, true));
    ASSERT_TRUE(loop.run(&CopyTarget::take, &to, list, copied, nullptr));
  }
  map = moved();
  new_rig.power_off();
  stop();
  start();
  source = *host->find(kGroup);
  const auto read_at = [&](uint32_t offset) {
    return loop
        .run(&Group::chunk_read, source, lost, offset, 1U, CancelToken(), mem::Purpose::client, engine::IoClass::client)
        .code();
  };
  EXPECT_EQ(contents(source, 1), std::string(kSize, 'a'));
  EXPECT_EQ(read_at(0), Errc::corrupt);
  fill(2, 0, engine::kPageBytes, 'b');
  EXPECT_EQ(read_at(0), Errc::ok);
  EXPECT_EQ(read_at(engine::kPageBytes), Errc::corrupt);
  EXPECT_EQ(read_at(kSize - 1), Errc::corrupt);
  EXPECT_EQ(new_rig.shard().damaged(10).size(), 1U);
  engine::Verification series;
  EXPECT_EQ(loop.run(&Group::verify_chunk, source, lost, &series, CancelToken()).code(), Errc::corrupt);
  EXPECT_TRUE(loop.run(&engine::Shard::check_space, &new_rig.shard()));
  ASSERT_TRUE(loop.run(&Group::chunk_delete, source, lost, CancelToken()));
  EXPECT_EQ(new_rig.shard().stored_bytes(kGroup), 2 * engine::kUnitBytes);
}

}  // namespace
}  // namespace cairn::replica
