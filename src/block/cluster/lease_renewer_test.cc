// How a lease gets into the clock of a node whose clock has nothing to do with the gateway's.
#include "block/cluster/lease_renewer.h"

#include <gtest/gtest.h>

#include "block/cluster/cluster_records.h"
#include "block/testing/block_world.h"
#include "srpc/inproc/local_connector.h"
#include "srpc/leased_client.h"

namespace cairn::block {
namespace {

class LeaseRenewerTest : public ::testing::Test {
 protected:
  LeaseRenewerTest() {
    server.register_method<methods::VolumesLease>(*this, &LeaseRenewerTest::answer);
    control::ClusterMap map;
    map.epoch = 1;
    map.nodes.push_back({.id = {{1}}, .name = "n", .address = "x"});
    renewer.follow(map);
  }
  ~LeaseRenewerTest() override {
    world.loop.run(&LeaseRenewer::close, &renewer);
    world.loop.run(&srpc::Server::drain, &server, world.loop.now());
  }

  Task<Result<srpc::Message<methods::VolumesLeaseReply>>> answer(srpc::CallContext& call,
                                                                 srpc::Message<methods::VolumesLeaseRequest> request) {
    if (request.meta.client == name && request.meta.incarnation == incarnation) {
      granted = Time{static_cast<int64_t>(request.meta.until_ns)};
    }
    srpc::Message<methods::VolumesLeaseReply> reply;
    reply.meta.incarnation = incarnation;
    reply.meta.now_ns = static_cast<uint64_t>(node_now().ns);
    CO_TRY(co_await world.loop.sleep(reply_delay, call.cancel));
    co_return reply;
  }
  Time node_now() const { return world.loop.now() + node_ahead; }
  void pass(Duration time) { world.loop.run(&LeaseRenewerTest::sleep, this, time); }
  Task<void> sleep(Duration time) { (void)co_await world.loop.sleep(time); }

  BlockWorld world;
  const Id128 name = srpc::leased_client(world.loop.rng());
  Id128 incarnation{{7}};
  Duration node_ahead = seconds(100'000);
  Duration reply_delay{};
  Time granted{};
  srpc::Server server{world.loop, world.registry, world.pool, {}};
  srpc::ChannelMetrics metrics{world.registry};
  LeaseRenewer renewer{{.loop = world.loop,
                        .connect =
                            [this](const control::NodeEntry&) {
                              return std::make_shared<srpc::Channel>(
                                  world.loop, metrics, std::make_unique<srpc::inproc::LocalConnector>(server));
                            },
                        .on_new_node = [] {},
                        .take_map = nullptr}};
};

TEST_F(LeaseRenewerTest, SlowRepliesShortenTheLease) {
  reply_delay = milliseconds(300);
  pass(seconds(2));
  const Time end_there = node_now() + kGatewayLease;
  renewer.prepare();
  renewer.renew(name, world.loop.now() + kGatewayLease);
  pass(seconds(1));
  EXPECT_LE(granted, end_there);
  EXPECT_GE(granted + milliseconds(310), end_there);
}

TEST_F(LeaseRenewerTest, SuspendedGatewayDoesNotStretchItsLease) {
  pass(seconds(1));
  const Time end_there = node_now() + kGatewayLease;
  const Time read_at = world.loop.now();
  renewer.prepare();
  // A minute passes for the node alone, and the gateway hears its clock again before it renews.
  node_ahead = node_ahead + seconds(60);
  pass(seconds(1));
  renewer.renew(name, read_at + kGatewayLease);
  pass(seconds(1));
  EXPECT_NE(granted, Time{});
  EXPECT_LE(granted, end_there);
}

TEST_F(LeaseRenewerTest, RestartedNodeGetsALeaseOnlyInItsNewClock) {
  pass(seconds(1));
  renewer.prepare();
  incarnation = {{8}};
  node_ahead = seconds(5);
  renewer.renew(name, world.loop.now() + kGatewayLease);
  pass(seconds(1));
  EXPECT_EQ(granted, Time{});
  const Time end_there = node_now() + kGatewayLease;
  renewer.prepare();
  renewer.renew(name, world.loop.now() + kGatewayLease);
  pass(seconds(1));
  EXPECT_LE(granted, end_there);
  EXPECT_GE(granted + milliseconds(10), end_there);
}

}  // namespace
}  // namespace cairn::block
