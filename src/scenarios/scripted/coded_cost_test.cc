// How much the scrub and the rebuild of a coded pool read.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/sets/set_conditions.h"
#include "engine/geometry.h"
#include "erasure/coder.h"
#include "erasure/rebuild/list_merge.h"
#include "erasure/stripe_writer.h"
#include "erasure/stripes.h"
#include "scenarios/cluster/latent_corruption.h"
#include "scenarios/scripted/coded_test_base.h"

namespace cairn::scenarios {
namespace {

class FullPositionTest : public CodedCostTest {
 public:
  static constexpr uint32_t kFull = 5;

  erasure::Stripes& stripes() { return world.machines[0]->node().stripes(); }
  Task<Result<void>> fill() {
    erasure::FragmentClient& client = stripes().fragments();
    CO_TRY(const auto data, co_await erasure::zeroed_fragments(&client.pool(), 1, kLength, mem::Purpose::client, {}));
    for (mem::Buf slice : data[0].slices()) world.rng.fill(slice.writable_bytes());
    for (uint32_t number = kStripes; number < 1000; ++number)
      CO_TRY(co_await client.write(control::fragment_of(stripe(number), kFull), data[0], {}));
    co_return Result<void>();
  }
  Task<Result<void>> free_fragments(uint32_t count) {
    for (uint32_t number = kStripes; number < kStripes + count; ++number)
      CO_TRY(co_await stripes().fragments().remove(control::fragment_of(stripe(number), kFull), {}));
    co_return Result<void>();
  }
  Task<Result<void>> upload(uint8_t object, uint32_t half_stripes) {
    constexpr uint32_t kSize = 4 * engine::kUnitBytes;
    erasure::FragmentClient& client = stripes().fragments();
    CO_TRY(const auto data, co_await erasure::zeroed_fragments(&client.pool(), 1, kSize, mem::Purpose::client, {}));
    for (mem::Buf slice : data[0].slices()) world.rng.fill(slice.writable_bytes());
    engine::ChunkId first = stripe(0);
    first.bytes[3] = object;
    erasure::StripeWriter writer(stripes(), first, uint64_t{half_stripes} * kSize, erasure::Durability::one_spare,
                                 client.loop().now() + seconds(60));
    CO_TRY(co_await writer.reserve({}));
    Result<void> written;
    for (uint32_t i = 0; i < half_stripes && written; ++i) written = co_await writer.write(data[0], {});
    if (written) written = co_await writer.flush({});
    co_await writer.close();
    last_run = writer.run();
    co_return written;
  }

  erasure::StripeRun last_run{};
};

TEST_F(FullPositionTest, AnUploadWaitsWhileRoomIsExpectedAndNeverSkipsTheFragment) {
  SimLoop& loop = world.machines[0]->loop();
  world.map.replicas = 3;  // a cluster
  ++world.map.epoch;
  world.publish_map();
  for (int round = 0; round < 2; ++round) {  // Checkpoints give some space back.
    ASSERT_EQ(world.sim.run(loop, &FullPositionTest::fill, this).code(), Errc::no_space);
    world.sim.run_for(seconds(5));
  }
  const Time until = loop.now() + seconds(30);
  world.machines[kFull]->node().set_room_forecast([&loop, until](engine::GroupId) { return loop.now() < until; });
  EXPECT_EQ(world.sim.run(loop, &FullPositionTest::upload, this, uint8_t{10}, 2U).code(), Errc::busy);
  EXPECT_EQ(world.sim.run(loop, &FullPositionTest::upload, this, uint8_t{11}, 2U).code(), Errc::no_space);
}

// The error arrives while the shorter last stripe waits for its turn. An inconsistent run is refused for deletion.
TEST_F(FullPositionTest, AFailedUploadDescribesTheStripesThatItWrote) {
  SimLoop& loop = world.machines[0]->loop();
  for (int round = 0; round < 2; ++round) {
    ASSERT_EQ(world.sim.run(loop, &FullPositionTest::fill, this).code(), Errc::no_space);
    world.sim.run_for(seconds(5));
  }
  ASSERT_EQ(world.sim.run(loop, &FullPositionTest::upload, this, uint8_t{10}, 5U).code(), Errc::no_space);
  ASSERT_EQ(last_run.count(), 2U);
  EXPECT_EQ(last_run.at(1).bytes, kCode.data * last_run.at(1).fragment_bytes);
}

TEST_F(FullPositionTest, ARebuildUsesTheLastRoomOfAReplacementDisk) {
  constexpr uint32_t kMissed = 1000;
  replace_disks({kFull});
  ASSERT_TRUE(becomes_complete(kFull));  // No controller runs, so the map still says that it is being rebuilt.
  SimLoop& loop = world.machines[0]->loop();
  for (int round = 0; round < 2; ++round) {
    world.sim.run_for(seconds(5));
    ASSERT_EQ(world.sim.run(loop, &FullPositionTest::fill, this).code(), Errc::no_space);
  }
  // The five positions before the full one get their fragments.
  ASSERT_EQ(world.sim.run(loop, &CodedCostTest::write_stripe, this, kMissed, erasure::Positions{0}).code(),
            Errc::no_space);
  // 1/32 of the shard is four fragments.
  ASSERT_TRUE(world.sim.run(loop, &FullPositionTest::free_fragments, this, 3U));
  restart();
  const auto is_rebuilt = [&] {
    return std::ranges::count(world.machines[kFull]->shard().list({}, 1000),
                              control::fragment_of(stripe(kMissed), kFull)) == 1;
  };
  EXPECT_TRUE(world.wait_until(is_rebuilt, seconds(30)));
}

TEST_F(CodedCostTest, AScrubReadsEachByteOnceAndNothingAfterItsEnd) {
  const uint64_t before = device_bytes();
  scrub();
  const uint64_t at_end = device_bytes();
  EXPECT_GE(at_end - before, kStoredBytes);
  EXPECT_LE(at_end - before, kStoredBytes * 11 / 10);
  world.sim.run_for(seconds(2));
  EXPECT_EQ(device_bytes(), at_end);
  EXPECT_EQ(decoded_bytes() + mismatches(), 0U);

  write(kStripes, erasure::position_bit(6));
  write(kStripes + 1, erasure::position_bit(1));
  scrub();
  EXPECT_EQ(mismatches(), 1 + kCode.parity);
}

TEST_F(CodedCostTest, HoldersThatHaveNotScrubbedReadTheirFragmentsOnce) {
  const uint64_t before = device_bytes();
  scrub(kCode.data);
  EXPECT_LE(device_bytes() - before, kStoredBytes * 11 / 10);
  EXPECT_EQ(decoded_bytes() + mismatches(), 0U);
  write(kStripes, erasure::position_bit(0));
  scrub(kCode.data);
  EXPECT_EQ(mismatches(), kCode.parity);
}

TEST_F(CodedCostTest, ARequestedScrubOfADataPositionComparesUnsignedStripesOrIsIncomplete) {
  ClusterMachine& holder = *world.machines[0];
  erasure::ParityScrub& check = holder.node().parity_scrub();
  const auto scrub_holder = [&] {
    holder.shard().start_scrub();
    check.request();
    EXPECT_TRUE(world.wait_until([&] { return !check.is_requested(); }, seconds(120)));
    return check.incomplete_reason();
  };
  const uint64_t before = device_bytes();
  EXPECT_EQ(scrub_holder(), "");
  EXPECT_LE(device_bytes() - before, kStoredBytes);
  EXPECT_EQ(decoded_bytes(), 0U);

  write(kStripes, erasure::position_bit(0));
  scrub_holder();
  EXPECT_GT(std::ranges::count(holder.node().alarms().list(), "parity_mismatch", &Alarm::code), 0);

  for (const size_t number : {4U, 5U, 6U}) world.machines[number]->stop(ClusterMachine::End::kill);
  EXPECT_TRUE(scrub_holder().contains("scrub again"));
}

TEST_F(CodedCostTest, SignaturesSurviveARestartAndGoWithTheirFragments) {
  scrub();
  restart();
  const uint64_t before = device_bytes();
  scrub(kCode.data);
  EXPECT_LE(device_bytes() - before, kStoredBytes / 2);

  ClusterMachine& first = *world.machines[0];
  const auto remove = [&](uint32_t number) {
    for (uint32_t position = 0; position < kCode.width(); ++position) {
      ASSERT_TRUE(world.sim.run(first.loop(), &erasure::FragmentClient::remove, &first.node().fragment_client(),
                                control::fragment_of(stripe(number), position), client::CallContext()));
    }
  };
  remove(0);
  remove(1);
  restart();
  write(0, erasure::position_bit(0));
  scrub(kCode.data);
  EXPECT_EQ(mismatches(), kCode.parity);
  scrub();
  const kv::ScanOptions signatures{.begin = {engine::kEngineKeyByte, 'v'}, .end = {engine::kEngineKeyByte, 'w'}};
  EXPECT_EQ(world.sim.run(first.loop(), &kv::MemoryStore::scan, &first.store(), signatures)->items.size(),
            kStripes - 1);
}

TEST_F(CodedCostTest, AMismatchIsReportedUntilItsStripeIsDeleted) {
  const auto is_reported = [&] {
    return std::ranges::count(world.machines[6]->node().alarms().list(), "parity_mismatch", &Alarm::code) > 0;
  };
  write(kStripes, erasure::position_bit(6));
  scrub();
  restart();
  EXPECT_TRUE(world.wait_until(is_reported, seconds(10)));
  ClusterMachine& first = *world.machines[0];
  for (uint32_t position = 0; position < kCode.width(); ++position) {
    ASSERT_TRUE(world.sim.run(first.loop(), &erasure::FragmentClient::remove, &first.node().fragment_client(),
                              control::fragment_of(stripe(kStripes), position), client::CallContext()));
  }
  EXPECT_TRUE(world.wait_until([&] { return !is_reported(); }, seconds(10)));
}

TEST_F(CodedCostTest, APendingParityCheckSurvivesARestart) {
  write(kStripes, erasure::position_bit(6));
  world.sim.run_for(seconds(2));
  for (const size_t number : {3U, 4U, 5U}) world.machines[number]->stop(ClusterMachine::End::stop);
  world.machines[6]->shard().start_scrub();
  ASSERT_TRUE(world.wait_until([&] { return !world.machines[6]->shard().scrub_status().asked; }, seconds(10)));
  ASSERT_EQ(mismatches(), 0U);
  world.machines[6]->stop(ClusterMachine::End::stop);
  world.start();
  EXPECT_TRUE(world.wait_until([&] { return mismatches() == 1; }, seconds(20)));
}

TEST_F(CodedCostTest, AParityCheckIsRepeatedWhenADataPositionReturns) {
  write(kStripes, erasure::position_bit(0));
  world.sim.run_for(seconds(2));
  world.machines[0]->stop(ClusterMachine::End::stop);
  scrub(1);
  ASSERT_EQ(mismatches(), 0U);
  world.machines[0]->start();
  EXPECT_TRUE(world.wait_until([&] { return mismatches() > 0; }, seconds(60)));
}

TEST_F(CodedCostTest, ARequestedParityCheckStaysRequestedAfterARestart) {
  world.sim.run_for(seconds(2));
  for (const size_t number : {3U, 4U, 5U}) world.machines[number]->stop(ClusterMachine::End::stop);
  ClusterMachine& machine = *world.machines[6];
  machine.shard().start_scrub();
  machine.node().parity_scrub().request();
  ASSERT_TRUE(world.wait_until([&] { return !machine.shard().scrub_status().asked; }, seconds(10)));
  machine.stop(ClusterMachine::End::stop);
  machine.start();
  EXPECT_TRUE(world.wait_until([&] { return machine.node().parity_scrub().requested_positions() > 0; }, seconds(10)));
}

TEST_F(CodedCostTest, APageThatCannotBeDecodedDoesNotHoldUpItsNeighbour) {
  const auto corrupt = [this](uint32_t position, uint32_t page) {
    ClusterMachine& machine = *world.machines[position];
    corrupt_silently(world, machine, machine.drives().front(), control::fragment_of(stripe(0), position), page);
  };
  for (const uint32_t position : {3U, 4U, 5U, 6U}) corrupt(position, 0);
  corrupt(3, 1);
  restart();
  const auto repair = [this](uint32_t page) {
    return world.sim.run(world.machines[3]->loop(), &engine::Shard::repair, &world.machines[3]->shard(),
                         control::fragment_of(stripe(0), 3), engine::OfferedPages{{page, mem::Buf()}}, CancelToken());
  };
  EXPECT_EQ(repair(0).code(), Errc::corrupt);
  world.sim.run_for(seconds(2));
  EXPECT_TRUE(repair(1));
}

TEST(CodedMismatchReloads, DoNotGrowWithTheCluster) {
  control::ClusterMap map;
  map.nodes.resize(100);
  EXPECT_EQ(erasure::SuspectParity::reload_interval(map).ms(), 40'000);
}

class CodedMismatchTest : public CodedCostTest {
 public:
  // Reads data fragment 3 of the last stripe as a new gateway does.
  Task<Result<std::byte>> read_last_byte() {
    erasure::FragmentClient& client = world.machines[0]->node().fragment_client();
    Registry registry;
    erasure::Stripes stripes({client.loop(), registry, client.pool(), client.storage()}, 2 * engine::kUnitBytes);
    const erasure::Stripe last{stripe(kStripes), kCode, kLength, kCode.data * kLength};
    const auto bytes =
        co_await stripes.read(last, {3 * kLength, kLength}, {.deadline = client.loop().now() + seconds(20)});
    co_await stripes.close();
    if (!bytes) co_return bytes.error();
    co_return bytes->slices().back().bytes().back();
  }
  Result<std::byte> last_byte() {
    return world.sim.run(world.machines[0]->loop(), &CodedMismatchTest::read_last_byte, this);
  }
  void falsify(uint32_t position) {
    ClusterMachine& holder = *world.machines[position];
    const SimDrive& drive = holder.drives().front();
    const auto units = world.sim.run(holder.loop(), &engine::Shard::units, &holder.shard(),
                                     control::fragment_of(stripe(kStripes), position));
    ASSERT_FALSE(units.empty());
    // In place of zeroes, the polynomial of CRC32C leaves the page's checksum valid.
    constexpr std::array<uint8_t, 5> kPolynomial{0xf1, 0x76, 0xec, 0x05, 0x01};
    drive.disk->poke(engine::ShardLayout::of(drive.extent())->unit_offset(engine::Unit(units.front())),
                     std::as_bytes(std::span(kPolynomial)));
  }
  // Returns why the scrub is incomplete.
  std::string scrub_only(uint32_t position) {
    erasure::ParityScrub& check = world.machines[position]->node().parity_scrub();
    world.machines[position]->shard().start_scrub();
    check.request();
    EXPECT_TRUE(world.wait_until([&] { return !check.is_requested(); }, seconds(60)));
    return check.incomplete_reason();
  }
  bool is_disputed() { return world.machines[0]->node().stripes().suspects().is_disputed(stripe(kStripes)); }
  void remove(uint32_t position) {
    ClusterMachine& first = *world.machines[0];
    ASSERT_TRUE(world.sim.run(first.loop(), &erasure::FragmentClient::remove, &first.node().fragment_client(),
                              control::fragment_of(stripe(kStripes), position), client::CallContext()));
  }
};

TEST_F(CodedMismatchTest, ADegradedReadAvoidsWrongParity) {
  write(kStripes, erasure::position_bit(4) | erasure::position_bit(6));
  const std::byte right = last_byte().value();
  scrub(6);  // Position 4 does not check its own fragment.
  const std::vector<cluster::GroupCondition> groups = cluster::assess(controller.survey());
  for (uint32_t position = 0; position < kCode.width(); ++position) {
    const engine::GroupId group = world.map.pools[pool.value].groups[position];
    EXPECT_EQ(groups[group.value].replicas.front().corrupt, position == 4 || position == 6);
  }
  remove(3);
  EXPECT_EQ(last_byte().value(), right);
  remove(5);
  EXPECT_EQ(last_byte().code(), Errc::corrupt);
}

TEST_F(CodedMismatchTest, AStripeThatCannotBeReadKeepsItsCheckPending) {
  write(kStripes, erasure::position_bit(6));
  world.sim.run_for(seconds(2));
  remove(4);
  remove(5);
  world.machines[3]->stop(ClusterMachine::End::stop);
  world.machines[6]->shard().start_scrub();
  world.sim.run_for(seconds(20));
  ASSERT_EQ(mismatches(), 0U);
  world.machines[6]->stop(ClusterMachine::End::stop);  // The check stays pending across a restart.
  world.start();
  world.sim.run_for(seconds(20));
  EXPECT_GT(mismatches(), 0U);
}

TEST_F(CodedMismatchTest, WrongDataIsCorrectedOrRefused) {
  write(kStripes, erasure::position_bit(3));
  const std::byte right = last_byte().value() ^ std::byte{1};
  scrub(6);
  EXPECT_FALSE(cluster::can_do_without_absent(world.map, cluster::assess(controller.survey()),
                                              cluster::sets_of(world.map).front()));
  EXPECT_EQ(last_byte().value(), right);
  remove(0);
  EXPECT_EQ(last_byte().value(), right);
  for (const uint32_t position : {1U, 2U}) {
    remove(position);
    EXPECT_EQ(last_byte().code(), Errc::corrupt);
  }
}

TEST_F(CodedMismatchTest, TheScrubOfADataPositionFindsAFragmentThatChangedAfterTheParityChecks) {
  write(kStripes);
  scrub();
  ClusterMachine& holder = *world.machines[3];
  restart();
  falsify(3);
  const auto reports = [&](size_t number) {
    return std::ranges::count(world.machines[number]->node().alarms().list(), "parity_mismatch", &Alarm::code) > 0;
  };
  scrub_only(3);
  EXPECT_TRUE(reports(3));
  EXPECT_TRUE(is_disputed());
  holder.stop(ClusterMachine::End::kill);
  EXPECT_TRUE(world.wait_until([&] { return reports(6); }, seconds(10)));
}

TEST_F(CodedMismatchTest, NeitherTheCacheNorAnOldSignatureHidesAWrongFragment) {
  write(kStripes);
  restart();
  scrub();
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(last_byte());
  falsify(3);
  world.machines[3]->store().set_nearly_full(true);  // It drops the new signatures.
  scrub_only(3);
  EXPECT_TRUE(is_disputed());
}

TEST_F(CodedMismatchTest, RecordedParityDoesNotHideAWrongDataFragment) {
  write(kStripes, erasure::position_bit(4));
  restart();
  EXPECT_TRUE(scrub_only(3).contains("wrong parity"));
  EXPECT_EQ(world.machines[0]->node().stripes().suspects().in_stripe(stripe(kStripes)), erasure::position_bit(4));
  const auto is_reported = [&] {
    return std::ranges::count(world.machines[4]->node().alarms().list(), "parity_mismatch", &Alarm::code) > 0;
  };
  EXPECT_TRUE(world.wait_until(is_reported, seconds(10)));
  EXPECT_EQ(scrub_only(3), "");
  EXPECT_FALSE(is_disputed());
  falsify(3);
  scrub_only(3);
  EXPECT_TRUE(is_disputed());
}

TEST_F(CodedMismatchTest, AScrubIsIncompleteIfCorruptionPreventsAComparison) {
  for (const uint32_t position : {3U, 4U, 5U, 6U}) {
    ClusterMachine& machine = *world.machines[position];
    corrupt_silently(world, machine, machine.drives().front(), control::fragment_of(stripe(0), position));
  }
  restart();
  EXPECT_TRUE(scrub_only(0).contains("scrub again"));
}

TEST_F(CodedMismatchTest, AScrubOfTheSourceOfAMoveIsIncomplete) {
  const engine::GroupId group = world.map.pools[pool.value].groups[3];
  control::replace_position(world.map, group, {.device = world.machines[4]->device()},
                            erasure::owner_of(world.map, group).place);
  ++world.map.epoch;
  world.publish_map();
  world.sim.run_for(seconds(1));  // No controller runs, so the move does not end.
  EXPECT_TRUE(scrub_only(3).contains("being moved"));
}

TEST_F(CodedMismatchTest, ADegradedReadDoesNotNeedTheSystemGroup) {
  write(kStripes);
  const std::byte right = last_byte().value();
  remove(3);
  for (const size_t number : {1U, 2U}) world.machines[number]->stop(ClusterMachine::End::kill);
  EXPECT_EQ(last_byte().value(), right);
}

TEST_F(CodedCostTest, SetsAreUncheckedUntilStoredMismatchesAreRead) {
  const auto is_unchecked = [&] {
    return std::ranges::count(world.machines[6]->node().alarms().list(), "sets_unchecked", &Alarm::code) > 0;
  };
  for (const auto& machine : world.machines) machine->stop(ClusterMachine::End::stop);
  world.machines[6]->start();
  world.sim.run_for(seconds(2));
  EXPECT_TRUE(is_unchecked());
  world.start();
  EXPECT_TRUE(world.wait_until([&] { return !is_unchecked(); }, seconds(30)));
}

TEST_F(CodedCostTest, AScrubEndsWhilePositionsAreMissing) {
  write(kStripes, erasure::position_bit(6));
  world.machines[0]->stop(ClusterMachine::End::kill);
  scrub(1);
  EXPECT_EQ(mismatches(), 1U);
  for (const size_t number : {1U, 2U}) world.machines[number]->stop(ClusterMachine::End::kill);
  scrub(3);
}

TEST_F(CodedCostTest, ThreeLostDisksAreRebuiltFromOneReading) {
  const std::vector<uint32_t> lost{3, 4, 6};
  replace_disks(lost);
  for (const uint32_t position : lost) ASSERT_TRUE(becomes_complete(position));
  EXPECT_EQ(decoded_bytes(), uint64_t{kStripes} * kCode.data * kLength);
  scrub();
  EXPECT_EQ(mismatches(), 0U);
}

TEST_F(CodedCostTest, ARebuildAlsoReadsFromTheLastPositions) {
  const uint64_t before = total("engine_read_bytes_total", 5);
  replace_disks({3});
  ASSERT_TRUE(becomes_complete(3));
  EXPECT_GE(total("engine_read_bytes_total", 5) - before, uint64_t{kStripes} / 2 * kLength);
  scrub();
  EXPECT_EQ(mismatches(), 0U);
}

TEST_F(CodedCostTest, ARebuildNeverUsesMismatchedParity) {
  constexpr uint32_t kSuspectStripes = 4;
  const erasure::Positions two = erasure::position_bit(4) | erasure::position_bit(5);
  for (uint32_t i = 0; i < kSuspectStripes; ++i) write(kStripes + i, two);
  write(kStripes + kSuspectStripes, two | erasure::position_bit(6));
  scrub();
  const auto last_bytes = [&] {
    ClusterMachine& holder = *world.machines[3];
    const auto read_all = [](engine::Shard* shard, engine::ChunkId id) { return shard->read(id, 0, kLength); };
    std::vector<std::byte> bytes(kSuspectStripes);
    for (uint32_t i = 0; i < kSuspectStripes; ++i) {
      const auto read =
          world.sim.run(holder.loop(), +read_all, &holder.shard(), control::fragment_of(stripe(kStripes + i), 3));
      const mem::Buf last = read.value().slices().back();
      bytes[i] = last.data()[last.size() - 1];
    }
    return bytes;
  };
  const auto before = last_bytes();
  replace_disks({3});
  ASSERT_TRUE(world.wait_until(
      [&] { return world.machines[3]->shard().list({}, 100).size() == kStripes + kSuspectStripes; }, seconds(30)));
  world.sim.run_for(seconds(1));
  EXPECT_FALSE(world.machines[3]->shard().stat(control::fragment_of(stripe(kStripes + kSuspectStripes), 3)));
  EXPECT_EQ(last_bytes(), before);
}

TEST_F(CodedCostTest, FragmentsThatAwaitTheirWritesHoldNoBudgetForSources) {
  ClusterMachine& target = *world.machines[3];
  replace_disks({3});
  for (int step = 0; step < 100'000 && target.shard().list({}, 1).empty(); ++step) world.sim.run_for(microseconds(20));
  target.disk().faults().writes_hang = true;
  world.sim.run_for(milliseconds(200));
  // A position repairs four stripes at a time. The budget has room for the sources of only three.
  EXPECT_EQ(decoded_bytes() / kCode.data - total("erasure_repaired_bytes_total"), 4 * kLength);
  target.disk().faults().writes_hang = false;
  EXPECT_TRUE(becomes_complete(3));
}

TEST_F(CodedCostTest, ARebuildDoesNotDependOnItsCompanions) {
  replace_disks({3, 4});
  world.machines[3]->stop(ClusterMachine::End::kill);
  ASSERT_TRUE(becomes_complete(4));
  world.start();
  ASSERT_TRUE(becomes_complete(3));
}

TEST_F(CodedCostTest, APositionThatWasAwayDecodesOnlyWhatItMissed) {
  world.machines[6]->stop(ClusterMachine::End::kill);
  EXPECT_FALSE(world.sim.run(world.machines[0]->loop(), &CodedCostTest::write_stripe, this, kStripes, 0U));
  world.start();
  world.sim.run_for(seconds(3));
  EXPECT_EQ(decoded_bytes(), kCode.data * kLength);
}

TEST_F(CodedCostTest, AMoveDoesNotBlockTheRebuildOfHalfASet) {
  const auto publish = [&] {
    ++world.map.epoch;
    world.publish_map();
    world.sim.run_for(seconds(2));
  };
  pool = controller.add_coded_pool({.name = "narrow", .code = {2, 2}}, 2);
  publish();
  const std::vector<engine::GroupId> set = world.map.pools[pool.value].groups;
  const auto move_last_position = [&](uint32_t from, uint32_t to) {
    control::replace_position(world.map, set.back(), {.device = world.machines[to]->device()},
                              control::ReplicaEntry{.device = world.machines[from]->device()});
    publish();
  };
  ClusterMachine& machine = *world.machines[2];
  erasure::FragmentClient* client = &machine.node().fragment_client();
  const auto is_decided = [&] {
    const auto page =
        world.sim.run(machine.loop(), &erasure::merge_lists, client, set.front(), engine::ChunkId(), CancelToken());
    EXPECT_TRUE(page);
    return page && !page->may_hide_stripes && page->undecided.empty();
  };
  const engine::ChunkId deleted = control::fragment_of(stripe(0), 3);
  ASSERT_TRUE(world.sim.run(machine.loop(), &erasure::FragmentClient::write, client, deleted, mem::BufChain(),
                            client::CallContext()));
  move_last_position(5, 6);
  ASSERT_TRUE(world.sim.run(machine.loop(), &erasure::FragmentClient::remove, client, deleted, client::CallContext()));
  for (const uint32_t lost : {3, 4}) world.machines[lost]->stop(ClusterMachine::End::kill);
  EXPECT_TRUE(is_decided());

  // Machine 6 may have acknowledged a stripe together with the two lost ones.
  world.machines[6]->stop(ClusterMachine::End::kill);
  EXPECT_FALSE(is_decided());
  move_last_position(5, 0);
  EXPECT_FALSE(is_decided());
}

}  // namespace
}  // namespace cairn::scenarios
