// Connections by the connection manager: over the fake one, and over a device of this machine where there is one
// (verbs/real_device_main.cc).
#include "srpc/rdma/connection_manager.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <string>
#include <string_view>
#include <utility>

#include "srpc/rdma/testing/connection_end.h"
#include "srpc/rdma/testing/fake_connection_manager.h"
#include "srpc/testing/real_device.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using EventKind = CmEvent::Kind;

#define VERB_TRY(call) \
  if (auto done = (call); !done) return done

class ConnectionManagerTest : public ::testing::TestWithParam<bool> {
 protected:
  ConnectionManagerTest()
      : client_host(fabric.add_host()),
        server_host(fabric.add_host()),
        client_manager(client_host),
        server_manager(server_host),
        client(real() ? *device().verbs : client_host, real() ? *device().manager : client_manager),
        listener(real() ? *device().verbs : server_host, real() ? *device().manager : server_manager),
        server(real() ? *device().verbs : server_host, real() ? *device().manager : server_manager) {
    client_host.add_device({.name = "fake0", .address = "10.0.0.1", .iwarp = GetParam()});
    server_device = &server_host.add_device({.name = "fake1", .address = "10.0.0.2", .iwarp = GetParam()});
  }
  static const srpc::testing::RealDevice& device() { return srpc::testing::real_device(); }
  static bool real() { return device().verbs != nullptr; }
  static bool iwarp() { return GetParam(); }

  void SetUp() override {
    if (real() && iwarp()) GTEST_SKIP() << "the device isn't one";
  }
  void TearDown() override {
    close();
    EXPECT_EQ(client_host.objects().total(), 0);
    EXPECT_EQ(server_host.objects().total(), 0);
    EXPECT_EQ(fabric.violations(), std::vector<std::string>());
  }
  void close() {
    client.close();
    server.close();
    listener.close();
  }

  static Address server_address() { return real() ? device().address : *Address::parse("10.0.0.2:0"); }

  VerbResult<void> listen() {
    VERB_TRY(listener.open());
    VERB_TRY(listener.make_id());
    VERB_TRY(listener.id->listen(server_address(), 16));
    EXPECT_NE(listener.id->local().port(), 0);
    return {};
  }
  // As far as the route.
  VerbResult<void> resolve() {
    VERB_TRY(client.open());
    VERB_TRY(client.make_id());
    VERB_TRY(client.id->resolve_address({}, listener.id->local(), seconds(10)));
    VERB_TRY(client.expect(EventKind::address_resolved));
    VERB_TRY(client.id->resolve_route(seconds(10)));
    return client.expect(EventKind::route_resolved);
  }
  VerbResult<void> ask() {
    client.make_queue_pair();
    VERB_TRY(client.id->ready(*client.qp, {}));
    client.post_receive();
    VERB_TRY(
        client.id->connect(*client.qp, {.private_data = bytes_of("may I?"), .reads_answered = 4, .reads_issued = 2}));
    auto request = listener.event();
    if (!request) return std::unexpected(request.error());
    EXPECT_EQ(request->kind, EventKind::connect_request);
    EXPECT_EQ(request->id, listener.id.get());
    EXPECT_EQ(text_of(request->private_data), "may I?");
    EXPECT_EQ(request->reads_answered, 2);
    EXPECT_EQ(request->reads_issued, 4);
    VERB_TRY(server.open());
    server.id = std::move(request->incoming);
    return server.id->move_to(*server.channel);
  }
  VerbResult<void> answer() {
    server.make_queue_pair();
    VERB_TRY(server.id->ready(*server.qp, {}));
    server.post_receive();
    VERB_TRY(
        server.id->accept(*server.qp, {.private_data = bytes_of("you may"), .reads_answered = 2, .reads_issued = 4}));
    VERB_TRY(client.expect(iwarp() ? EventKind::established : EventKind::connect_response));
    EXPECT_EQ(text_of(client.last.private_data), "you may");
    if (!iwarp()) {
      VERB_TRY(client.id->ready(*client.qp, {}));
      VERB_TRY(client.id->establish());
    }
    return server.expect(EventKind::established);
  }
  VerbResult<void> connect() {
    VERB_TRY(listen());
    VERB_TRY(resolve());
    VERB_TRY(ask());
    return answer();
  }
  void talk() {
    for (auto [from, to, text] :
         {std::tuple(&client, &server, "hello"), std::tuple(&server, &client, "hello to you")}) {
      from->send(text);
      EXPECT_EQ(from->completion().status, CompletionStatus::success);
      const WorkCompletion received = to->completion();
      EXPECT_EQ(received.status, CompletionStatus::success);
      EXPECT_EQ(std::string_view(to->message.data(), received.bytes), text);
    }
  }

  FakeFabric fabric;
  FakeHost& client_host;
  FakeHost& server_host;
  FakeDevice* server_device = nullptr;
  FakeConnectionManager client_manager;
  FakeConnectionManager server_manager;
  ConnectionEnd client;
  ConnectionEnd listener;
  ConnectionEnd server;
};

TEST_P(ConnectionManagerTest, ConnectsAndParts) {
  const auto connected = connect();
  ASSERT_TRUE(connected) << connected.error().to_string();
  EXPECT_EQ(server.id->remote(), client.id->local());
  EXPECT_EQ(client.id->remote(), server.id->local());
  EXPECT_EQ(server.id->local(), listener.id->local());
  talk();
  ASSERT_TRUE(client.id->disconnect());
  EXPECT_TRUE(server.expect(EventKind::disconnected));
  EXPECT_TRUE(client.silent());
  ASSERT_TRUE(server.id->disconnect());
  EXPECT_TRUE(client.expect(EventKind::disconnected));
}

TEST_P(ConnectionManagerTest, AnEndThatGoesIsMissed) {
  ASSERT_TRUE(connect());
  client.qp.reset();
  client.id.reset();
  EXPECT_TRUE(server.expect(EventKind::disconnected));
}

TEST_P(ConnectionManagerTest, SaysWhyNot) {
  ASSERT_TRUE(listen());
  ASSERT_TRUE(resolve());
  ASSERT_TRUE(ask());
  ASSERT_TRUE(server.id->reject(bytes_of("not you")));
  auto refused = client.expect(EventKind::connect_response);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().to_string(), "rdma_connect: Connection refused");
  EXPECT_EQ(text_of(client.last.private_data), "not you");
  client.close();
  server.close();

  // A request that nobody looks at any more, and one to nobody.
  ASSERT_TRUE(resolve());
  ASSERT_TRUE(ask());
  server.id.reset();
  EXPECT_EQ(client.expect(EventKind::connect_response).error().error, ECONNREFUSED);
  client.close();
  server.close();
  ASSERT_TRUE(resolve());
  listener.id.reset();
  client.make_queue_pair();
  ASSERT_TRUE(client.id->ready(*client.qp, {}));
  ASSERT_TRUE(client.id->connect(*client.qp, {}));
  EXPECT_EQ(client.expect(EventKind::connect_response).error().error, ECONNREFUSED);
}

TEST_P(ConnectionManagerTest, AClientThatGaveUpIsFoundOutWhenItIsAccepted) {
  ASSERT_TRUE(listen());
  ASSERT_TRUE(resolve());
  ASSERT_TRUE(ask());
  client.qp.reset();
  client.id.reset();
  server.make_queue_pair();
  // The word of it may still be on its way.
  auto accepted = server.id->ready(*server.qp, {});
  if (accepted) accepted = server.id->accept(*server.qp, {});
  if (accepted) accepted = server.expect(EventKind::established);
  EXPECT_FALSE(accepted);
}

TEST_P(ConnectionManagerTest, OnePortOneListener) {
  ASSERT_TRUE(listen());
  ASSERT_TRUE(server.open());
  ASSERT_TRUE(server.make_id());
  const auto second = server.id->listen(listener.id->local(), 16);
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().error, EADDRINUSE);
}

// --- What only the fake one can be made to do ---

class InjectedConnectionFaults : public ConnectionManagerTest {
 protected:
  void SetUp() override {
    if (real()) GTEST_SKIP() << "needs a fake device";
  }
};

// Each call of each side fails once: whoever makes it is told which, and nothing is left behind.
TEST_P(InjectedConnectionFaults, EveryCallFailsOnce) {
  constexpr Verb kAll[] = {Verb::create_event_channel,
                           Verb::create_id,
                           Verb::bind_addr,
                           Verb::listen,
                           Verb::resolve_addr,
                           Verb::resolve_route,
                           Verb::migrate_id,
                           Verb::init_qp_attr,
                           Verb::connect,
                           Verb::accept,
                           Verb::establish,
                           Verb::get_cm_event};
  for (const Verb verb : kAll) {
    if (iwarp() && verb == Verb::establish) continue;
    int failures = 0;
    for (FakeHost* host : {&client_host, &server_host}) {
      host->fail_call(1, ENOMEM, verb);
      const auto connected = connect();
      if (host->failed_call()) {
        ++failures;
        ASSERT_FALSE(connected) << verb_name(verb);
        EXPECT_EQ(connected.error().to_string(), std::string(verb_name(verb)) + ": Cannot allocate memory");
      }
      host->fail_call(0, 0);
      close();
    }
    EXPECT_GT(failures, 0) << verb_name(verb);
  }
  ASSERT_TRUE(connect());
  talk();
}

TEST_P(InjectedConnectionFaults, ARemovedDeviceTellsItsConnections) {
  ASSERT_TRUE(connect());
  server_host.remove(*server_device);
  EXPECT_TRUE(server.expect(EventKind::device_removed));
  EXPECT_TRUE(listener.expect(EventKind::device_removed));
  EXPECT_TRUE(client.silent());
}

TEST_P(InjectedConnectionFaults, ADeadHostSaysNothing) {
  ASSERT_TRUE(listen());
  ASSERT_TRUE(resolve());
  server_host.kill();
  client.make_queue_pair();
  ASSERT_TRUE(client.id->ready(*client.qp, {}));
  ASSERT_TRUE(client.id->connect(*client.qp, {}));
  EXPECT_TRUE(client.silent());
}

TEST_P(InjectedConnectionFaults, AddressesThatNobodyHas) {
  ASSERT_TRUE(client.open());
  ASSERT_TRUE(client.make_id());
  EXPECT_EQ(client.id->listen(*Address::parse("10.0.0.9:1"), 1).error().error, EADDRNOTAVAIL);
  ASSERT_TRUE(client.id->resolve_address({}, *Address::parse("10.0.0.9:1"), seconds(1)));
  const auto resolved = client.expect(EventKind::address_resolved);
  ASSERT_FALSE(resolved);
  EXPECT_EQ(resolved.error().to_string(), "rdma_resolve_addr: No route to host");
}

std::string network_name(const ::testing::TestParamInfo<bool>& info) { return info.param ? "iwarp" : "roce"; }
INSTANTIATE_TEST_SUITE_P(Networks, ConnectionManagerTest, ::testing::Bool(), &network_name);
INSTANTIATE_TEST_SUITE_P(Networks, InjectedConnectionFaults, ::testing::Bool(), &network_name);

}  // namespace
}  // namespace cairn::srpc::rdma
