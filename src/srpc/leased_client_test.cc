#include "srpc/leased_client.h"

#include <gtest/gtest.h>

#include "mem/arena.h"
#include "srpc/channel.h"
#include "srpc/inproc/local_connector.h"
#include "srpc/testing/manual_loop.h"
#include "srpc/testing/methods.h"

namespace cairn::srpc {
namespace {

// Waits two seconds, as a write may for admission.
struct Waiting {
  static constexpr MethodId kId{0x0151};
  static constexpr std::string_view kName = "waiting";
  using Request = None;
  using Reply = None;
};
Task<Result<Message<None>>> keep_waiting(CallContext& context, Message<None> /*request*/) {
  CO_TRY(co_await context.loop.sleep(seconds(2), context.cancel));
  co_return Message<None>();
}

class LeasedClientTest : public ::testing::Test {
 protected:
  LeasedClientTest() { server.register_method<Waiting>(&keep_waiting); }
  ~LeasedClientTest() override {
    loop.run(&Channel::close, &channel);
    loop.run(&Server::drain, &server, loop.now());
  }
  static Task<Errc> call_waiting(Channel* channel) { co_return (co_await channel->call<Waiting>({})).code(); }
  Errc call() { return loop.run(&LeasedClientTest::call_waiting, &channel); }
  static Task<void> renew_later(Server* server, Id128 client) {
    (void)co_await server->loop().sleep(milliseconds(500));
    server->serve_until(client, server->loop().now() + seconds(4));
  }

  testing::ManualLoop loop;
  const Id128 client = leased_client(loop.rng());
  Registry registry;
  mem::Arena arena = *mem::Arena::create(size_t{8} << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
  Server server{loop, registry, pool, {}};
  ChannelMetrics metrics{registry};
  Channel channel{loop, metrics, std::make_unique<inproc::LocalConnector>(server), {.client_id = client}};
};

TEST_F(LeasedClientTest, IsRefusedOutsideItsLeaseAndKeepsItsConnection) {
  EXPECT_EQ(call(), Errc::unavailable);
  server.serve_until(client, loop.now() + seconds(3));
  EXPECT_EQ(call(), Errc::ok);
  loop.run_for(seconds(1));
  EXPECT_EQ(call(), Errc::unavailable);
  EXPECT_EQ(metrics.connects.value(), 1U);
}

TEST_F(LeasedClientTest, WaitingCallEndsWithTheLease) {
  const Time until = loop.now() + seconds(1);
  server.serve_until(client, until);
  EXPECT_EQ(call(), Errc::timed_out);
  EXPECT_LT(loop.now(), until + milliseconds(100));
}

TEST_F(LeasedClientTest, WaitingCallGoesOnWhenTheLeaseIsRenewed) {
  server.serve_until(client, loop.now() + seconds(1));
  Scope renewal(loop);
  renewal.spawn(&LeasedClientTest::renew_later, &server, client);
  EXPECT_EQ(call(), Errc::ok);
}

}  // namespace
}  // namespace cairn::srpc
