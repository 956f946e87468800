// For tests of connections that go over to RDMA: a client and a server, each with a reactor on a thread of its own and
// fake devices, and a TCP listener between them.
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "srpc/channel.h"
#include "srpc/rdma/testing/fake_connection_manager.h"
#include "srpc/rdma/testing/fake_verbs.h"
#include "srpc/rdma/upgrades.h"
#include "srpc/server.h"
#include "srpc/tcp/tcp_connector.h"
#include "srpc/tcp/tcp_listener.h"
#include "srpc/testing/host.h"
#include "srpc/testing/methods.h"

namespace cairn::srpc::rdma::testing {

using namespace srpc::testing;

// Short enough for a test, long enough to be seen.
inline constexpr UpgradeOptions kSoon = {.retry = {.first = milliseconds(30), .most = milliseconds(200)},
                                         .proof_timeout = seconds(5)};

struct Network {
  bool iwarp = false;
  bool has_manager = true;
};

// One process: its devices, and a reactor on a thread of its own.
struct Process {
  Process(FakeFabric& fabric, uint32_t index, UpgradeOptions upgrades, size_t devices = 1, bool with_rdma = true,
          QueueOptions q = {}, Network n = {})
      : verbs(fabric.add_host()), manager(verbs), queues(q), network(n) {
    for (size_t i = 0; i < devices; ++i) {
      rails.push_back(&verbs.add_device(
          {.name = fmt::format("fake{}", i), .address = fmt::format("10.0.{}.{}", i, index + 1), .iwarp = n.iwarp}));
    }
    base = verbs.objects().total();
    open(index, upgrades, with_rdma);
  }
  void open(uint32_t index, UpgradeOptions upgrades, bool with_rdma) {
    std::optional<RdmaOptions> options;
    if (with_rdma) {
      options = RdmaOptions{
          .verbs = &verbs, .manager = network.has_manager ? &manager : nullptr, .queues = queues, .upgrades = upgrades};
    }
    host =
        std::make_unique<Host>(index, Mode::automatic, size_t{16} << 20, 0, std::move(options), Host::Sharing::process);
    idle = verbs.objects().total();
  }
  uint64_t metric(std::string_view name, const std::string& labels = "") {
    return host->registry.counter(name, "", labels).value();
  }
  uint64_t fallbacks(std::string_view reason) {
    return metric("srpc_rdma_fallbacks_total", fmt::format("reason=\"{}\"", reason));
  }
  int64_t connections(std::string_view transport) {
    return host->registry.gauge("srpc_upgradable_connections", "", fmt::format("transport=\"{}\"", transport)).value();
  }

  FakeHost& verbs;
  FakeConnectionManager manager;
  QueueOptions queues;
  Network network;
  std::vector<FakeDevice*> rails;
  std::unique_ptr<Host> host;
  int base = 0;
  int idle = 0;  // objects of verbs without a connection
};

class UpgradeTest : public ::testing::Test {
 protected:
  void start(UpgradeOptions upgrades = kSoon, size_t devices = 1, bool client_rdma = true, bool server_rdma = true,
             QueueOptions server_queues = {}) {
    client = std::make_unique<Process>(fabric, 0, upgrades, devices, client_rdma, client_queues, client_network);
    there = std::make_unique<Process>(fabric, 1, upgrades, devices, server_rdma, server_queues, server_network);
    serve();
  }
  void serve() {
    server = std::make_unique<Server>(*there->host->reactor, there->host->registry, there->host->pool,
                                      ServerOptions{.keys = server_keys});
    methods = std::make_unique<Methods>(*server);
    listener = std::move(
        *tcp::TcpListener::open(*there->host->tcp, *server, Address::loopback(0), server_tls, &server_auto_tls));
    address = Address::loopback(listener->port());
    there->host->start_thread();
    client->host->start_thread();
  }
  void TearDown() override {
    while (!channels.empty()) close(*channels.back());
    there->host->run(&stop, this);
    there->host->call([this] {
      listener.reset();
      server.reset();
      methods.reset();
      return 0;
    });
    client.reset();
    there.reset();
    EXPECT_EQ(fabric.violations(), std::vector<std::string>());
  }
  static Task<void> stop(UpgradeTest* self) {
    co_await self->listener->close();
    co_await self->server->drain(self->there->host->reactor->now() + milliseconds(200));
  }

  Channel& connect(tcp::Upgrade upgrade = tcp::Upgrade::if_possible, ChannelOptions options = {}) {
    return client->host->call([&]() -> std::reference_wrapper<Channel> {
      channels.push_back(std::make_unique<Channel>(
          *client->host->reactor, client->host->metrics,
          std::make_unique<tcp::TcpConnector>(*client->host->tcp, address, upgrade), options));
      return *channels.back();
    });
  }
  void close(Channel& channel) {
    client->host->run(+[](Channel* c) -> Task<void> { co_await c->close(); }, &channel);
    client->host->call([&] {
      std::erase_if(channels, [&](const auto& owned) { return owned.get() == &channel; });
      return 0;
    });
  }
  // Echo calls one after the other, of different sizes; all must be right. How many failed.
  static Task<int> echo(Channel* channel, mem::Pool* pool, int count, size_t largest) {
    int failed = 0;
    for (int i = 0; i < count; ++i) {
      const size_t size = largest == 0 ? 0 : static_cast<size_t>(i) * 7919 % (largest + 1);
      mem::BufChain payload;
      if (size > 0) payload = *co_await make_payload(pool, size);
      const uint32_t crc = crc_of(payload);
      auto reply = co_await channel->call<Echo>(
          {.meta = {.number = static_cast<uint64_t>(i), .delay_us = 0}, .tail = {}, .data = std::move(payload)});
      const bool right = reply && reply->meta.number == static_cast<uint64_t>(i) + 1 && reply->data.size() == size &&
                         crc_of(reply->data) == crc;
      EXPECT_TRUE(reply) << reply.error().to_string();
      EXPECT_EQ(right, reply.has_value());
      if (!right) ++failed;
    }
    co_return failed;
  }
  static Task<void> add_failures(Channel* channel, mem::Pool* pool, int count, int* failed) {
    *failed += co_await echo(channel, pool, count, 60'000);
  }
  static Task<void> many_echoes(Channel* channel, mem::Pool* pool, int* failed) {
    Scope scope(channel->loop());
    for (int i = 0; i < 32; ++i) scope.spawn(&add_failures, channel, pool, 20, failed);
    co_await scope.join();
  }
  int echo(Channel& channel, int count, size_t largest = 0) {
    return client->host->run(
        +[](Channel* c, mem::Pool* p, int n, size_t l) { return echo(c, p, n, l); }, &channel, &client->host->pool,
        count, largest);
  }
  // The longest that anything should take, ten times over.
  static constexpr int kTries = 60'000;
  static Task<bool> until(Channel* channel, std::string_view transport) {
    for (int i = 0; i < kTries; ++i) {
      if (channel->connected() && channel->transport() == transport) co_return true;
      (void)co_await channel->loop().sleep(microseconds(500), {});
    }
    co_return false;
  }
  void wait_for(Channel& channel, std::string_view transport) {
    EXPECT_TRUE(client->host->run(&until, &channel, transport)) << "never over " << transport;
  }
  void wait_connected(Channel& channel) {
    client->host->run(
        +[](Channel* c) -> Task<void> {
          auto connected = co_await c->wait_connected();
          EXPECT_TRUE(connected);
        },
        &channel);
  }
  std::string transport(Channel& channel) {
    return client->host->call([&] { return std::string(channel.connected() ? channel.transport() : "none"); });
  }
  template <typename Condition>
  static void wait_until(Condition condition) {
    for (int i = 0; i < kTries / 2 && !condition(); ++i) ::usleep(1000);
    EXPECT_TRUE(condition());
  }

  FakeFabric fabric;
  // Before start().
  QueueOptions client_queues{};
  Network client_network{};
  Network server_network{};
  const KeyRing* server_keys = nullptr;
  Tls server_tls = Tls::off;
  tcp::AutoTls server_auto_tls;
  std::unique_ptr<Process> client;
  std::unique_ptr<Process> there;  // where the server is
  std::unique_ptr<Server> server;
  std::unique_ptr<Methods> methods;
  std::unique_ptr<tcp::TcpListener> listener;
  Address address;
  std::vector<std::unique_ptr<Channel>> channels;
};

}  // namespace cairn::srpc::rdma::testing
