// What background work costs the clients of modelled disks, and how fast it goes without them.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/units.h"
#include "scenarios/cluster/cluster_test_base.h"

namespace cairn::scenarios {
namespace {

enum class DiskModel : uint8_t { ssd, hard_disk };
// Backups and bucket replication read as `reads` does, and restores and conversions write as `writes` does.
enum class WorkKind : uint8_t { rebuild, audit, scrub, reads, writes, deletes, all };

// A group on three of four machines.
struct BackgroundTest : ClusterTestBase, ::testing::WithParamInterface<std::tuple<DiskModel, WorkKind>> {
  static constexpr uint32_t kChunks = 64;
  static constexpr uint32_t kDeletedChunks = 2000;
  static constexpr uint64_t kDataBytes = uint64_t{kChunks} * engine::kChunkBytes;

  static bool seeks() { return std::get<DiskModel>(GetParam()) == DiskModel::hard_disk; }
  static WorkKind kind() { return std::get<WorkKind>(GetParam()); }
  static bool runs(WorkKind one) { return kind() == one || kind() == WorkKind::all; }

  BackgroundTest()
      : ClusterTestBase({.machines = 4,
                         .data_bytes = 2 * kDataBytes,
                         .checkpoint_interval = seconds(10),
                         .format = upgrade::kLatestFormat,
                         .machine = {.seeks = seeks(), .rotational = seeks()}},
                        64 * kMiB) {
    make_leader(machine(0));
    for (const auto& one : world.machines) {
      one->disk().faults().bytes_per_second = seeks() ? 250'000'000 : 500'000'000;
      one->disk().faults().is_scheduled = seeks();
    }
    world.sim.run(machine(0).loop(), &BackgroundTest::fill, this);
    world.sim.run_for(seconds(30));
  }
  ~BackgroundTest() override {
    stopped = true;
    EXPECT_TRUE(world.wait_until([this] { return running == 0; }, seconds(60)));
  }

  Task<void> fill() {
    client::Client& client = machine(0).client();
    for (uint64_t at = 0; at < kDataBytes; at += kMiB) {
      EXPECT_TRUE(co_await client.chunk_write(chunk_at(at), at % engine::kChunkBytes, bytes(machine(0).pool(), kMiB, 0),
                                              {.background = true}));
    }
    for (uint32_t i = 0; i < kDeletedChunks && runs(WorkKind::deletes); ++i)
      EXPECT_TRUE(co_await client.chunk_write(chunk(kChunks + i), 0, bytes(machine(0).pool(), 4096, 0), {}));
  }
  static engine::ChunkId chunk_at(uint64_t offset) {
    return chunk(static_cast<uint32_t>(offset % kDataBytes / engine::kChunkBytes));
  }

  // Reads and writes random pages, one at a time.
  Task<void> use() {
    for (++running; !stopped;) {
      const uint64_t at = world.rng.below(kDataBytes / 4096) * 4096;
      const auto offset = static_cast<uint32_t>(at % engine::kChunkBytes);
      const bool writes = world.rng.chance(1, 2);
      const Time began = world.sim.now();
      if (writes) {
        EXPECT_TRUE(co_await world.gateway().chunk_write(chunk_at(at), offset, bytes(4096, 0), {}));
      } else {
        EXPECT_TRUE(co_await world.gateway().chunk_read(chunk_at(at), offset, 4096, {}));
      }
      latencies.at(writes ? 1 : 0).push_back(world.sim.now() - began);
    }
    --running;
  }
  // Of reads and of writes, since the last call.
  std::array<double, 2> take_p99_us() {
    std::array<double, 2> p99{};
    for (size_t i = 0; i < p99.size(); ++i) {
      std::vector<Duration> all = std::exchange(latencies.at(i), {});
      std::ranges::sort(all);
      p99.at(i) = all.empty() ? 0 : static_cast<double>(all[all.size() * 99 / 100].us());
    }
    return p99;
  }

  // One of four that go through all data together, on a machine that does not lead.
  Task<void> transfer(WorkKind work) {
    ClusterMachine& node = machine(work == WorkKind::reads ? 3 : 2);
    client::Client& client = node.client();
    uint64_t& position = work == WorkKind::reads ? read_position : write_position;
    for (++running; !stopped && position < kDataBytes;) {
      const uint64_t at = position;
      const auto length = static_cast<uint32_t>(std::min<uint64_t>(client.background_piece_bytes(), kMiB - at % kMiB));
      const auto offset = static_cast<uint32_t>(at % engine::kChunkBytes);
      position += length;
      EXPECT_TRUE(co_await client.await_turn(length, {}));
      if (work == WorkKind::reads) {
        EXPECT_TRUE(co_await client.chunk_read(chunk_at(at), offset, length, {.background = true}));
      } else {
        EXPECT_TRUE(
            co_await client.chunk_write(chunk_at(at), offset, bytes(node.pool(), length, 0), {.background = true}));
      }
    }
    --running;
  }
  Task<void> delete_chunks() {
    client::Client& client = machine(0).client();
    for (++running; !stopped && deleted < kDeletedChunks;) {
      const engine::ChunkId next = chunk(kChunks + deleted++);
      EXPECT_TRUE(co_await client.await_turn(client::Client::kDeleteBytes, {}));
      EXPECT_TRUE(co_await client.chunk_delete(next, {.background = true}));
    }
    --running;
  }

  void drop_third_replica() {
    world.mark_leaving(kGroup, machine(2));
    world.publish_map();
    ASSERT_TRUE(world.wait_until([this] { return world.drop_departed(); }, seconds(30)));
    world.publish_map();
  }
  bool is_working() {
    const bool copies = runs(WorkKind::rebuild) && !world.has_members_of_map(kGroup);
    const bool audits = runs(WorkKind::audit) &&
                        (machine(2).replica_of(kGroup) != nullptr || machine(2).node().groups().leftovers().size() > 0);
    const bool scrubs = runs(WorkKind::scrub) && machine(0).shard().scrub_status().asked;
    return copies || audits || scrubs || running > clients;
  }
  // How long it took.
  Duration work() {
    if (runs(WorkKind::audit)) drop_third_replica();
    const Time began = world.sim.now();
    if (runs(WorkKind::rebuild)) {
      world.add_replica(kGroup, machine(3));
      world.publish_map();
    }
    if (runs(WorkKind::scrub)) machine(0).shard().start_scrub();
    for (int i = 0; i < 4; ++i) {
      if (runs(WorkKind::reads)) machine(3).users().spawn(&BackgroundTest::transfer, this, WorkKind::reads);
      if (runs(WorkKind::writes)) machine(2).users().spawn(&BackgroundTest::transfer, this, WorkKind::writes);
    }
    for (int i = 0; i < 16 && runs(WorkKind::deletes); ++i)
      machine(0).users().spawn(&BackgroundTest::delete_chunks, this);
    world.sim.run_for(milliseconds(10));
    EXPECT_TRUE(world.wait_until([this] { return !is_working(); }, seconds(600))) << "it starves";
    return world.sim.now() - began;
  }

  bool stopped = false;
  int running = 0;
  int clients = 0;
  uint64_t read_position = 0;
  uint64_t write_position = 0;
  uint32_t deleted = 0;
  std::array<std::vector<Duration>, 2> latencies;
};

TEST_P(BackgroundTest, AtMostDoublesTheP99OfClients) {
  for (; clients < 2; ++clients) background.spawn(&BackgroundTest::use, this);
  world.sim.run_for(seeks() ? seconds(120) : seconds(4));
  const std::array<double, 2> at_rest = take_p99_us();
  const Duration took = work();
  const std::array<double, 2> beside = take_p99_us();
  fmt::print("In {:.1f} s, the p99 of reads is {:.2f} times that at rest, and of writes {:.2f} times.\n",
             took.seconds(), beside[0] / at_rest[0], beside[1] / at_rest[1]);
  EXPECT_LE(beside[0], 2 * at_rest[0]) << "of reads";
  EXPECT_LE(beside[1], 2 * at_rest[1]) << "of writes";
}

TEST_P(BackgroundTest, KeepsADiskBusyWithoutClients) {
  std::vector<sim::SimDisk::Stats> before;
  before.reserve(world.machines.size());
  for (const auto& one : world.machines) before.push_back(one->disk().stats());
  const Duration took = work();
  double busiest = 0;
  for (const auto& one : world.machines)
    busiest = std::max(busiest, (one->disk().stats().busy - before.at(one->number()).busy).seconds() / took.seconds());
  fmt::print("In {:.2f} s, a disk is busy for {:.0f} % of the time.\n", took.seconds(), 100 * busiest);
  // A delete transfers nothing, so round trips bound it on an SSD.
  if (kind() == WorkKind::deletes && !seeks()) {
    EXPECT_GE(kDeletedChunks / took.seconds(), 10'000);
  } else {
    EXPECT_GE(busiest, 0.8);
  }
}

std::string name_of_case(const ::testing::TestParamInfo<BackgroundTest::ParamType>& info) {
  constexpr std::array kKinds{"rebuild", "audit", "scrub", "reads", "writes", "deletes", "all"};
  return fmt::format("{}_{}", std::get<DiskModel>(info.param) == DiskModel::ssd ? "ssd" : "hard_disk",
                     kKinds.at(std::to_underlying(std::get<WorkKind>(info.param))));
}

INSTANTIATE_TEST_SUITE_P(Modelled, BackgroundTest,
                         ::testing::Combine(::testing::Values(DiskModel::ssd, DiskModel::hard_disk),
                                            ::testing::Values(WorkKind::rebuild, WorkKind::audit, WorkKind::scrub,
                                                              WorkKind::reads, WorkKind::writes, WorkKind::deletes,
                                                              WorkKind::all)),
                         name_of_case);

}  // namespace
}  // namespace cairn::scenarios
