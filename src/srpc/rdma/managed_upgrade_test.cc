// TCP connections that go over to RDMA where a connection manager connects the queue pairs, as one side wishes or as
// iWARP needs it: nothing else is different.
#include <gtest/gtest.h>

#include <cerrno>
#include <initializer_list>
#include <string>

#include "srpc/rdma/testing/upgrade_pair.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;

enum class Cause { client_wish, server_wish, iwarp };
std::string name_of_cause(const ::testing::TestParamInfo<Cause>& info) {
  return info.param == Cause::iwarp ? "iwarp" : info.param == Cause::client_wish ? "client_wish" : "server_wish";
}

class ManagedUpgrade : public UpgradeTest, public ::testing::WithParamInterface<Cause> {
 protected:
  static bool over_iwarp() { return GetParam() == Cause::iwarp; }
  void begin(bool client_has = true, bool server_has = true, UpgradeOptions upgrades = kSoon) {
    client_queues.managed = GetParam() == Cause::client_wish;
    client_network = {.iwarp = over_iwarp(), .has_manager = client_has};
    server_network = {.iwarp = over_iwarp(), .has_manager = server_has};
    start(upgrades, 1, true, true, {.managed = GetParam() == Cause::server_wish});
  }
  int ids(Process& process) { return process.verbs.objects().connection_ids; }
};
INSTANTIATE_TEST_SUITE_P(ConnectionManager, ManagedUpgrade,
                         ::testing::Values(Cause::client_wish, Cause::server_wish, Cause::iwarp), &name_of_cause);

TEST_P(ManagedUpgrade, CallsGoOnAndNothingIsLeft) {
  begin();
  for (int round = 0; round < 5; ++round) {
    Channel& channel = connect();
    int failed = 0;
    client->host->run(&many_echoes, &channel, &client->host->pool, &failed);
    EXPECT_EQ(failed, 0);
    wait_for(channel, "rdma");
    EXPECT_EQ(ids(*client), 1);
    EXPECT_EQ(ids(*there), 2);  // one listens
    EXPECT_EQ(echo(channel, 50, 300'000), 0);
    close(channel);
    wait_until([&] { return ids(*client) == 0 && ids(*there) == 1; });
  }
  EXPECT_EQ(client->host->metrics.connects.value(), 5U);  // none was lost
}

// P02: each step that fails at either end leaves the connection on TCP, is counted by its call, and tried again.
TEST_P(ManagedUpgrade, EachStepThatFailsLeavesTheConnectionOnTcp) {
  begin();
  const auto fail_once = [&](Process& bad, std::initializer_list<Verb> verbs) {
    for (const Verb verb : verbs) {
      if (over_iwarp() && verb == Verb::establish) continue;
      SCOPED_TRACE(verb_name(verb));
      wait_until([&] { return ids(*client) == 0; });  // the last connection gets no more events
      const uint64_t before = bad.fallbacks(verb_name(verb));
      bad.verbs.fail_call(1, ENOMEM, verb);
      Channel& channel = connect();
      EXPECT_EQ(echo(channel, 50, 10'000), 0);
      wait_until([&] { return bad.fallbacks(verb_name(verb)) == before + 1; });
      wait_for(channel, "rdma");
      EXPECT_EQ(echo(channel, 50, 100'000), 0);
      close(channel);
    }
  };
  // What is needed once, for all connections: one after the other works again.
  const auto repair = [&](Process& bad, std::initializer_list<Verb> verbs) {
    for (const Verb verb : verbs) bad.verbs.fail_calls(verb, ENOMEM);
    Channel& channel = connect();
    for (const Verb verb : verbs) {
      wait_until([&] { return bad.fallbacks(verb_name(verb)) >= 1; });
      EXPECT_EQ(echo(channel, 50, 10'000), 0);
      bad.verbs.fail_calls(verb, 0);
    }
    wait_for(channel, "rdma");
    close(channel);
  };
  repair(*there, {Verb::create_event_channel, Verb::create_id, Verb::bind_addr, Verb::listen});
  fail_once(*there, {Verb::init_qp_attr, Verb::accept});
  fail_once(*client, {Verb::create_id, Verb::resolve_addr, Verb::resolve_route, Verb::init_qp_attr, Verb::connect,
                      Verb::establish, Verb::get_cm_event});
  EXPECT_EQ(client->host->metrics.connects.value(), over_iwarp() ? 9U : 10U);  // each on one connection
  EXPECT_EQ(client->host->metrics.errors.value(), 0U);
}

// Others do without it; iWARP can't.
TEST_P(ManagedUpgrade, OneSideHasNoConnectionManager) {
  for (const bool client_has : {true, false}) {
    begin(client_has, !client_has);
    Channel& channel = connect();
    EXPECT_EQ(echo(channel, 50, 10'000), 0);
    if (over_iwarp()) {
      wait_until([&] { return (client_has ? there : client)->fallbacks("unavailable") >= 2; });
      EXPECT_EQ(transport(channel), "tcp");
    } else {
      wait_for(channel, "rdma");
      EXPECT_EQ(echo(channel, 50, 100'000), 0);
      EXPECT_EQ(ids(*client) + ids(*there), 0);
    }
    if (client_has) TearDown();
  }
}

// What is said over RDMA is lost: no request is waited for longer than the proof would be.
TEST_P(ManagedUpgrade, AServerThatIsNotReached) {
  begin(true, true, {.retry = kSoon.retry, .proof_timeout = milliseconds(20)});
  there->verbs.kill();
  Channel& channel = connect();
  EXPECT_EQ(echo(channel, 50, 10'000), 0);
  wait_until([&] { return client->fallbacks("no_way") >= 2 && there->fallbacks("peer") >= 2; });
  EXPECT_EQ(transport(channel), "tcp");
}

}  // namespace
}  // namespace cairn::srpc::rdma
