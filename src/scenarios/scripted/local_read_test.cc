// Reads from the follower on the reader's node (replica/read_index.h).
#include "scenarios/cluster/cluster_test_base.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

struct LocalRead : ClusterTestBase {
  static constexpr uint32_t kBytes = 64 << 10;

  LocalRead() : ClusterTestBase({.groups = 1, .format = upgrade::kLatestFormat}) {
    make_leader(machine(0));
    // The reader's node may have won the first election, and its client learns of the new leader from a call.
    EXPECT_EQ(read_at(machine(1)), '?');
    EXPECT_TRUE(write(1, 'a', 0, kBytes));
    world.sim.run_for(milliseconds(10));
  }
  char read_at(ClusterMachine& node) {
    const auto data = world.sim.run(node.loop(), &client::Client::chunk_read, &node.client(), chunk(1), 0U, kBytes,
                                    within(seconds(5)));
    return data ? static_cast<char>(*data->slices().front().data()) : '?';
  }
  static uint64_t served_by(ClusterMachine& node) {
    return node.registry().counter("client_follower_reads_total", "").value();
  }
};

TEST_F(LocalRead, NeedsNoHeartbeatToLearnOfTheLastWrite) {
  EXPECT_EQ(read_at(machine(1)), 'a');
  EXPECT_EQ(served_by(machine(1)), 1U);
}

TEST_F(LocalRead, AFollowerThatLacksAWriteServesOnlyOtherChunks) {
  machine(1).disk().faults() = {.writes_hang = true};
  ASSERT_TRUE(write(2, 'x'));
  EXPECT_EQ(read_at(machine(1)), 'a');
  EXPECT_TRUE(write(1, 'b'));
  EXPECT_EQ(read_at(machine(1)), 'b');
  EXPECT_EQ(served_by(machine(1)), 1U);
  machine(1).disk().faults() = {};
}

TEST_F(LocalRead, AFollowerShowsNoWriteThatTheLeaderWouldNotShow) {
  machine(0).disk().faults().writes_hang = true;
  Pending written;
  begin(&written, &client::Client::chunk_write, &world.gateway(), chunk(1), 0U, bytes(4096, 'b'), within(seconds(10)));
  world.sim.run_for(milliseconds(450));
  EXPECT_GT(machine(1).log(kGroup)->applied_index(), machine(0).log(kGroup)->applied_index());
  EXPECT_EQ(read_at(machine(1)), 'a');
  EXPECT_EQ(read_at(machine(0)), 'a');
  machine(0).disk().faults() = {};
  EXPECT_EQ(finish(written), Errc::ok);
  EXPECT_EQ(read_at(machine(1)), 'b');
}

TEST_F(LocalRead, AHungDiskDelaysOneRead) {
  world.sim.run_for(seconds(2));
  machine(1).begin_stop(End::stop);  // empties its cache
  machine(1).finish_stop();
  world.start();
  world.sim.run_for(seconds(2));
  machine(1).disk().faults() = {.reads_hang = true};
  for (int i = 0; i < 3; ++i) EXPECT_EQ(read_at(machine(1)), 'a');
  EXPECT_EQ(machine(1).registry().counter("client_follower_read_fallbacks_total", "").value(), 1U);
  machine(1).disk().faults() = {};
}

}  // namespace
}  // namespace cairn::scenarios
