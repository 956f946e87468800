// TCP connections that go over to RDMA while calls go on: no call notices. Over the fake devices, as in all tests of
// upgrades.
#include <gtest/gtest.h>

#include <utility>

#include "srpc/rdma/testing/upgrade_pair.h"
#include "srpc/server_process.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;

TEST_F(UpgradeTest, CallsGoOnWhileItChanges) {
  start();
  for (int round = 0; round < 20; ++round) {
    Channel& channel = connect();
    int failed = 0;
    client->host->run(&many_echoes, &channel, &client->host->pool, &failed);
    EXPECT_EQ(failed, 0);
    wait_for(channel, "rdma");
    EXPECT_EQ(echo(channel, 50, 300'000), 0);
    close(channel);
  }
  EXPECT_EQ(client->host->metrics.connects.value(), 20U);  // none was lost
  EXPECT_EQ(client->connections("rdma") + client->connections("tcp"), 0);
}

TEST_F(UpgradeTest, IsCountedByWhatCarriesIt) {
  start();
  Channel& upgraded = connect();
  wait_for(upgraded, "rdma");
  Channel& plain = connect(tcp::Upgrade::no);
  EXPECT_EQ(echo(plain, 100, 10'000), 0);
  EXPECT_EQ(transport(plain), "tcp");
  EXPECT_EQ(client->connections("rdma"), 1);
  EXPECT_EQ(client->connections("tcp"), 0);  // the other one can't
  wait_until([&] { return there->connections("rdma") == 1; });
  EXPECT_EQ(there->connections("tcp"), 0);
  close(upgraded);
  EXPECT_EQ(client->connections("rdma"), 0);
  wait_until([&] { return there->connections("rdma") == 0; });
}

TEST_F(UpgradeTest, TellsByWhat) {
  start();
  EXPECT_EQ(client->host->call([&] { return client->host->upgrades->last_rail(); }), "");
  wait_for(connect(), "rdma");
  EXPECT_EQ(client->host->call([&] { return client->host->upgrades->last_rail(); }),
            "fake0 port 1, RoCEv2 with the IPv4 address 10.0.0.1, MTU 1024");
}

TEST_F(UpgradeTest, SidesWithoutRdmaStayWithTcp) {
  for (const auto& [client_has, server_has] :
       {std::pair(false, true), std::pair(true, false), std::pair(false, false)}) {
    start(kSoon, 1, client_has, server_has);
    Channel& channel = connect();
    EXPECT_EQ(echo(channel, 300, 50'000), 0);
    EXPECT_EQ(transport(channel), "tcp");
    EXPECT_EQ(client->host->call([&] { return channel.features() & kFeatureRdma; }), 0U);
    if (server_has || client_has) TearDown();
  }
}

TEST_F(UpgradeTest, ConnectionsThatWerePlacedGoOver) {
  start();
  FakeHost& verbs = fabric.add_host();
  verbs.add_device({.name = "fake0", .address = "10.0.0.9"});
  auto process = ServerProcess::start({.at = Address::loopback(0),
                                       .poll_groups = 3,
                                       .memory = size_t{16} << 20,
                                       .shared_memory = false,
                                       .rdma = RdmaOptions{.verbs = &verbs}},
                                      [](Server& its, ReactorHost&) { return std::make_shared<Methods>(its); });
  ASSERT_TRUE(process) << process.error().to_string();
  address = (*process)->address();
  for (uint16_t group = 0; group < 3; ++group) {
    Channel& channel = connect(tcp::Upgrade::if_possible, {.poll_group = group});
    wait_for(channel, "rdma");
    EXPECT_EQ(echo(channel, 100, 100'000), 0);
    EXPECT_EQ(client->host->call([&] { return channel.poll_group(); }), group);
    close(channel);
  }
  (*process)->stop(seconds(1));
}

class ClientKeysWithRdma : public rdma::testing::UpgradeTest, public ClientGate {
 protected:
  Result<SharedKey> find(const PublicKey& /*client*/, Time /*since*/) override { return server_secret_; }
  Task<Result<void>> admit(const PublicKey& /*client*/, ClientCall& /*call*/, CallContext& context) override {
    EXPECT_EQ(context.features & uint64_t{kFeatureRdma}, 0U);
    co_return Result<void>{};
  }

  const SharedKey server_secret_{sha256("server")};
  KeyRing ring_{{client_tls_key()}};
};

TEST_F(ClientKeysWithRdma, TheServerDeclinesTheFeature) {
  start();
  there->host->call([this] {
    server->set_client_gate(this);
    return 0;
  });
  ring_.set_client(
      std::make_shared<const ClientKey>(ClientKey{SharedKey(sha256("client")), public_key_of(server_secret_)}));
  Channel& limited = connect(tcp::Upgrade::if_possible, {.keys = &ring_});
  wait_for(connect(), "rdma");
  wait_connected(limited);
  EXPECT_EQ(echo(limited, 3, 60'000), 0);
  EXPECT_EQ(transport(limited), "tcp");
}

}  // namespace
}  // namespace cairn::srpc::rdma
