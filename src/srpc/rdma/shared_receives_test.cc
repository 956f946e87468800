// Connections that share receives: who gets how many, and that nobody ever finds none.
#include "srpc/rdma/shared_receives.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <vector>

#include "srpc/rdma/testing/rdma_pair.h"
#include "srpc/rdma/testing/upgrade_pair.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;
using ::testing::HasSubstr;

constexpr std::string_view kGranted = "srpc_rdma_shared_slots_granted";

class SharedReceivesTest : public RdmaPair {
 protected:
  void open_sharing(uint32_t slots, QueueOptions options = {}) {
    server.shared_slots = slots;
    open(options);
  }
  bool idle_again(size_t connections) {
    return until([&] { return server.metric(std::string(kGranted)) == connections * kMinSlots; });
  }
};

class Nobody final : public SharedReceives::Member {
 public:
  void on_shared_receive(uint32_t, const WorkCompletion&) override {}
};

// The rules by themselves: a share follows what is wanted, and leaves as much free as it has.
TEST_F(SharedReceivesTest, SharesAreFair) {
  open();
  const Device& device = *server.rails.devices.front();
  auto shared = *SharedReceives::make(device, server.group->metrics(), 1, 64, 256);
  Nobody members[3];
  std::vector<uint16_t> shares(3, kMinSlots);
  for (uint32_t i = 0; i < 3; ++i) shared->join(i, members[i]);
  EXPECT_EQ(shared->resize(kMinSlots, 2, 10), 10);
  EXPECT_EQ(shared->resize(10, 7, 1), 7);  // no less than was promised
  EXPECT_EQ(shared->resize(7, 0, 1), kMinSlots);
  // All want everything, again and again.
  for (int round = 0; round < 20; ++round) {
    for (uint16_t& share : shares) share = shared->resize(share, 0, 1000);
  }
  const auto [least, most] = std::ranges::minmax(shares);
  EXPECT_LE(most - least, 1);
  EXPECT_GE(least, 15);  // a quarter each, and one for those who come
  EXPECT_TRUE(shared->has_room());
  for (uint32_t i = 0; i < 3; ++i) shared->leave(i, shares[i]);
}

// Those that say nothing cost a fraction of what each with its own slots does.
TEST_F(SharedReceivesTest, IdleConnectionsPinLittle) {
  uint64_t bytes[2];
  for (const bool sharing : {false, true}) {
    server.shared_slots = sharing ? 512 : 0;
    open();
    for (int i = 0; i < 100; ++i) {
      const auto [c, s] = connect();
      call([&] {
        c->say(std::string(20'000, 'x'));
        return 0;
      });
      EXPECT_TRUE(until([&] { return s->heard.size() == 20'000; }));
    }
    if (sharing) {
      EXPECT_TRUE(idle_again(100));
    }
    bytes[sharing ? 1 : 0] = server.metric("srpc_rdma_registered_bytes");
    EXPECT_EQ(server.metric("srpc_rdma_shared_shortages_total"), 0U);
    talkers.clear();
    client.close();
    server.close();
  }
  EXPECT_LT(bytes[1] * 3, bytes[0]);
}

// Who finds no share left has slots of his own, and the next one after somebody has gone shares again.
TEST_F(SharedReceivesTest, WhoFindsNoneHasHisOwn) {
  open_sharing(4 * kMinSlots);
  std::vector<Connected> all;
  all.reserve(5);
  for (int i = 0; i < 5; ++i) all.push_back(connect());
  EXPECT_EQ(server.metric("srpc_rdma_shared_slots"), 4U * kMinSlots);
  EXPECT_EQ(server.metric("srpc_rdma_shared_shortages_total"), 1U);
  const std::string words(50'000, 'w');
  call([&] {
    for (const auto& [c, s] : all) c->say(words);
    return 0;
  });
  EXPECT_TRUE(
      until([&] { return std::ranges::all_of(all, [&](const auto& it) { return it.server->text() == words; }); }));
  EXPECT_EQ(fabric.rnr_waits(), 0U);
  call([&] {
    all[1].client->stream.reset();
    all[1].server->stream.reset();
    return 0;
  });
  EXPECT_TRUE(until([&] { return server.group->dying() == 0; }));
  EXPECT_TRUE(idle_again(3));
  connect();
  EXPECT_EQ(server.metric("srpc_rdma_shared_shortages_total"), 1U);
  EXPECT_EQ(server.metric(std::string(kGranted)), 4U * kMinSlots);
}

// A client of an older version knows no windows that grow.
TEST_F(SharedReceivesTest, OlderClientsHaveTheirOwn) {
  open_sharing(64);
  const std::string words(100'000, 'w');
  const auto [c, s] = call([&] {
    auto ours = *client.group->prepare(Role::client);
    QpAddress older = ours->local();
    older.flags = 0;
    auto theirs = *server.group->prepare(Role::server, {}, older);
    EXPECT_EQ(theirs->local().flags, 0U);
    auto server_stream = *theirs->connect(older, "the client");
    return Connected{add(*ours->connect(theirs->local(), "the server")), add(std::move(server_stream))};
  });
  call([&] {
    c->say(words);
    s->say(words);
    return 0;
  });
  EXPECT_TRUE(until([&] { return s->text() == words && c->text() == words; }));
  EXPECT_EQ(server.metric("srpc_rdma_shared_slots"), 0U);
}

// One that takes nothing of what it is sent holds a window, and the others have the rest.
TEST_F(SharedReceivesTest, SlowReadersHoldNoMoreThanTheirWindow) {
  open_sharing(64, {.slots = 16});
  const auto slow = connect();
  const auto quick = connect();
  const std::string words(1'000'000, 'w');
  call([&] {
    slow.server->stream->set_receiving(false);
    slow.client->say(words);
    quick.client->say(words);
    return 0;
  });
  EXPECT_TRUE(until([&] { return quick.server->heard.size() == words.size(); }));
  EXPECT_LE(server.metric(std::string(kGranted)), 16U + kMinSlots);
  // Gone without having read it: nothing is lost with it.
  call([&] {
    slow.server->stream.reset();
    return 0;
  });
  EXPECT_TRUE(until([&] { return server.group->dying() == 0; }));
  EXPECT_TRUE(idle_again(1));
  EXPECT_EQ(fabric.lost_receives(), 0U);
}

// In whatever order things come, with as many as there are shares.
TEST_F(SharedReceivesTest, CrowdsInAnyOrder) {
  for (uint64_t seed = 0; seed < 8; ++seed) {
    SCOPED_TRACE(seed);
    fabric.shuffle(seed);
    open_sharing(50, {.slots = 9, .slot_bytes = 256});
    std::vector<Connected> all;
    all.reserve(12);
    for (int i = 0; i < 12; ++i) all.push_back(connect());
    const std::string there(20'000, 't');
    const std::string back(10'000, 'b');
    call([&] {
      for (const auto& [c, s] : all) {
        c->say(there);
        s->say(back);
      }
      return 0;
    });
    EXPECT_TRUE(until([&] {
      return std::ranges::all_of(
          all, [&](const auto& it) { return it.server->text() == there && it.client->text() == back; });
    }));
    EXPECT_TRUE(idle_again(12));
    talkers.clear();
    client.close();
    server.close();
  }
  EXPECT_EQ(fabric.rnr_waits(), 0U);
  EXPECT_EQ(fabric.lost_receives(), 0U);
}

// Without such a queue, or when it can't be made, each has its own, and the log says so once.
TEST_F(SharedReceivesTest, DevicesThatCannot) {
  const auto works = [&] {
    const auto [c, s] = connect();
    call([&] {
      c->say("hello");
      return 0;
    });
    EXPECT_TRUE(until([&] { return s->text() == "hello"; }));
    EXPECT_EQ(server.metric("srpc_rdma_shared_slots"), 0U);
  };
  server.devices[0]->spec.limits.shared_queue_depth = 0;
  open_sharing(64);
  works();
  talkers.clear();
  client.close();
  server.close();
  server.devices[0]->spec.limits.shared_queue_depth = 4096;
  for (const Verb verb : {Verb::create_srq, Verb::post_srq_recv}) {
    open_sharing(64);
    server.verbs.fail_call(1, ENOMEM, verb);
    ::testing::internal::CaptureStderr();
    works();
    works();
    const std::string log = ::testing::internal::GetCapturedStderr();
    EXPECT_THAT(log, HasSubstr("fake0 port 1: " + std::string(verb_name(verb)) + ": Cannot allocate memory"));
    EXPECT_EQ(log.find("shared receive queue"), log.rfind("shared receive queue"));
    talkers.clear();
    client.close();
    server.close();
  }
}

// --- P04 ---

class CrowdedServer : public UpgradeTest {};

Task<void> call_again(Channel* channel, mem::BufChain payload, int times, int* done) {
  for (int i = 0; i < times; ++i) {
    auto reply = co_await channel->call<Put>({.meta = {}, .tail = {}, .data = payload});
    EXPECT_TRUE(reply) << reply.error().to_string();
    if (!reply) co_return;
    EXPECT_EQ(reply->meta.bytes, payload.size());
    ++*done;
  }
}

Task<void> call_from_all(std::vector<Channel*> all, mem::Pool* pool, int depth, int times, int* done) {
  // Small enough to go through slots.
  auto payload = co_await make_payload(pool, 3000);
  Scope scope(pool->loop());
  for (Channel* channel : all) {
    for (int i = 0; i < depth; ++i) scope.spawn(&call_again, channel, *payload, times, done);
  }
  co_await scope.join();
}

// P04 (a): 50 connections with 128 calls each, and a tenth of as many receives. They wait for each other, and that is
// all: no connection ends, nobody finds no receive.
TEST_F(CrowdedServer, OnlyMakesItsClientsWait) {
  constexpr int kConnections = 50;
  constexpr int kDepth = 128;
  constexpr int kTimes = 5;
  start(kSoon, 1, true, true, {.shared_slots = kConnections * kDepth / 10});
  std::vector<Channel*> all;
  for (int i = 0; i < kConnections; ++i) all.push_back(&connect());
  for (Channel* channel : all) wait_for(*channel, "rdma");
  int done = 0;
  client->host->run(&call_from_all, all, &client->host->pool, kDepth, kTimes, &done);
  EXPECT_EQ(done, kConnections * kDepth * kTimes);
  EXPECT_EQ(client->host->metrics.connects.value(), uint64_t{kConnections});
  EXPECT_EQ(client->host->metrics.errors.value(), 0U);
  EXPECT_EQ(client->metric("srpc_rdma_links_lost_total") + there->metric("srpc_rdma_links_lost_total"), 0U);
  EXPECT_EQ(there->metric("srpc_rdma_shared_shortages_total"), 0U);
  EXPECT_GT(client->metric("srpc_rdma_credit_stalls_total"), 0U);
  EXPECT_EQ(fabric.rnr_waits(), 0U);
  EXPECT_EQ(fabric.lost_receives(), 0U);
}

}  // namespace
}  // namespace cairn::srpc::rdma
