// Connections between machines need network namespaces: see tests/cluster/test_wire_encryption.py.
#include "srpc/tcp/auto_tls.h"

#include <gtest/gtest.h>

#include <memory>

#include "srpc/rdma/testing/upgrade_pair.h"
#include "srpc/testing/keys.h"

namespace cairn::srpc::tcp {
namespace {

class AutoTlsTest : public rdma::testing::UpgradeTest {
 protected:
  AutoTlsTest() { server_keys = &keys; }

  // It has connected at its first attempt.
  Channel& open_channel() {
    client->host->call([this] {
      channels.push_back(std::make_unique<Channel>(
          *client->host->reactor, client->host->metrics,
          std::make_unique<AutoTlsConnector>(*client->host->tcp, keys, client_tls, address),
          ChannelOptions{.backoff_min = seconds(1000), .backoff_max = seconds(1000), .keys = &keys}));
      return 0;
    });
    EXPECT_TRUE(client->host->run(&connects, channels.back().get()));
    return *channels.back();
  }
  static Task<bool> connects(Channel* channel) { co_return (co_await channel->wait_attempt()).has_value(); }

  const KeyRing keys{srpc::testing::keys_of({1})};
  AutoTls client_tls;
};

TEST(SameMachine, IsLoopbackOrTheOwnAddress) {
  const Address own = *Address::parse("192.0.2.1:7400");
  EXPECT_TRUE(is_same_machine(own, *Address::parse("192.0.2.1:40000")));
  EXPECT_TRUE(is_same_machine(own, Address::loopback(40000)));
  EXPECT_FALSE(is_same_machine(own, *Address::parse("192.0.2.2:7400")));
  EXPECT_FALSE(is_same_machine(Address(), Address()));
}

TEST_F(AutoTlsTest, LoopbackStaysPlain) {
  server_auto_tls = client_tls = {.accepted = true, .required = true};
  start(rdma::testing::kSoon, 1, false, false);
  Channel& channel = open_channel();
  EXPECT_EQ(echo(channel, 3), 0);
  EXPECT_EQ(transport(channel), "tcp");
}

TEST_F(AutoTlsTest, AServerThatInsistsRefusesOnlyOnceAndOffersNoRdma) {
  server_tls = Tls::required;
  start();
  for (int round = 0; round < 2; ++round) {
    Channel& channel = open_channel();
    EXPECT_EQ(transport(channel), "tls");
    EXPECT_EQ(client->host->call([&] { return channel.features() & kFeatureRdma; }), 0U);
  }
  EXPECT_EQ(client->host->metrics.connect_failures.value(), 1U);
}

TEST_F(AutoTlsTest, AnEncryptedConnectionOffersNoRdma) {
  server_auto_tls.accepted = true;
  start();
  client_tls.insisting.insert(address.to_string());
  Channel& channel = open_channel();
  EXPECT_EQ(echo(channel, 20, 300'000), 0);
  EXPECT_EQ(transport(channel), "tls");
  EXPECT_EQ(client->host->call([&] { return channel.features() & kFeatureRdma; }), 0U);
}

}  // namespace
}  // namespace cairn::srpc::tcp
