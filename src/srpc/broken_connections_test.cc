// Over all transports: connections that break at every point, half-open ones, clients that don't read, memory that runs
// out at every point, answers in any order.
#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "srpc/testing/any_transport.h"
#include "srpc/testing/breakable.h"

namespace cairn::srpc {
namespace {

using namespace srpc::testing;

struct BreakTally {
  int ok = 0;
  int lost = 0;  // ended with their connection
  int other = 0;
  int total() const { return ok + lost + other; }
};

class BrokenConnections : public AnyTransport {
 protected:
  // Completions of different connections come in any order, too.
  void SetUp() override { fabric.shuffle(7); }

  // Its connections break as `plan` says.
  Channel& make_breakable(ChannelOptions options = {}) {
    options = with_keys(options);
    options.backoff_min = options.backoff_max = milliseconds(1);
    return client->call([&]() -> std::reference_wrapper<Channel> {
      channels.push_back(std::make_unique<Channel>(
          *client->reactor, client->metrics,
          std::make_unique<BreakableConnector>(*client->reactor, plan, connector(options.keys)), options));
      return *channels.back();
    });
  }
  void arm(Breaks how, size_t after) {
    client->call([&] {
      plan.arm(how, after);
      return 0;
    });
  }
  bool broken() {
    return client->call([&] { return plan.broken; });
  }
  template <typename Condition>
  void eventually(Host& where, Condition condition) {
    for (int i = 0; i < 20'000; ++i) {
      if (where.call(condition)) return;
      where.run(
          +[](Loop* loop) -> Task<void> { (void)co_await loop->sleep(milliseconds(1)); },
          static_cast<Loop*>(where.reactor));
    }
    ADD_FAILURE() << "it never happened";
  }

  BreakPlan plan;
};
INSTANTIATE_TEST_SUITE_P(Transports, BrokenConnections, kAllCarriers, &name_of);
INSTANTIATE_TEST_SUITE_P(ConnectionManager, BrokenConnections, kManagedCarrier, &name_of);

template <Method M>
Task<void> call_one(Channel* channel, uint64_t number, mem::BufChain data, uint32_t delay_us, BreakTally* tally) {
  const size_t size = data.size();
  const uint32_t crc = crc_of(data);
  auto reply = co_await channel->call<M>({.meta = {number, delay_us}, .data = std::move(data)});
  if (reply) {
    EXPECT_EQ(reply->meta.number, number + 1);
    EXPECT_EQ(reply->data.size(), size);
    EXPECT_EQ(crc_of(reply->data), crc);
    ++tally->ok;
  } else {
    EXPECT_EQ(reply.code(), Errc::closed) << reply.error().to_string();
    ++(reply.code() == Errc::closed ? tally->lost : tally->other);
  }
}

struct Mixed {
  BreakTally again;  // calls that may be repeated
  BreakTally once;
};

// Of three sizes: in a header's company, in blocks of its own, in several.
Task<void> mixed_calls(Channel* channel, mem::Pool* pool, Mixed* mixed) {
  Scope scope(channel->loop());
  for (const size_t size : {size_t{0}, size_t{5000}, size_t{150'000}}) {
    auto payload = co_await make_payload(pool, size);
    scope.spawn(&call_one<Again>, channel, uint64_t{size}, *payload, 0U, &mixed->again);
    scope.spawn(&call_one<Echo>, channel, uint64_t{size}, *payload, 0U, &mixed->once);
  }
  co_await scope.join();
}

// The connection is gone after the first message, after the second, ... after the last one, the hello among them. Calls
// that may be repeated all succeed, the others do or say what became of them, and the server holds nothing.
TEST_P(BrokenConnections, DieAtEveryPoint) {
  start({});
  size_t point = 0;
  for (; point < 200; ++point) {
    SCOPED_TRACE(point);
    arm(Breaks::dies, point);
    Channel& channel = make_breakable();
    Mixed mixed;
    client->run(&mixed_calls, &channel, &client->pool, &mixed);
    EXPECT_EQ(mixed.again.ok, 3);
    EXPECT_EQ(mixed.once.ok + mixed.once.lost, 3);
    close(channel);
    eventually(*host, [&] { return server->connections() == 0 && server->calls_running() == 0; });
    if (!broken()) break;
    EXPECT_GT(client->metrics.connects.value() + client->metrics.connect_failures.value(), point);
  }
  EXPECT_GE(point, 10U);
  EXPECT_LT(point, 200U);
}

// The same once RDMA carries it, where that is what the connection becomes.
TEST_P(BrokenConnections, DieAtEveryPointOfCalls) {
  start({});
  size_t point = 0;
  for (; point < 200; ++point) {
    SCOPED_TRACE(point);
    Channel& channel = make_breakable();
    client->run(+[](Channel* c) -> Task<void> { (void)co_await c->wait_connected(); }, &channel);
    if (over_rdma()) client->run(&go_over, &channel);
    arm(Breaks::dies, point);
    Mixed mixed;
    client->run(&mixed_calls, &channel, &client->pool, &mixed);
    EXPECT_EQ(mixed.again.ok, 3);
    EXPECT_EQ(mixed.once.ok + mixed.once.lost, 3);
    const bool was_broken = broken();
    close(channel);
    eventually(*host, [&] { return server->connections() == 0 && server->calls_running() == 0; });
    if (!was_broken) break;
  }
  EXPECT_GE(point, 8U);
  EXPECT_LT(point, 200U);
}

// Nothing passes any more, and nobody says so. Each side finds out by itself; calls that may be repeated don't notice.
TEST_P(BrokenConnections, HalfOpenOnesAreGivenUp) {
  start({.idle_timeout = milliseconds(400)});
  for (const size_t point : {0U, 3U, 9U}) {
    SCOPED_TRACE(point);
    Channel& channel = make_breakable(
        {.connect_timeout = milliseconds(200), .keepalive = milliseconds(20), .silence_timeout = milliseconds(200)});
    client->run(+[](Channel* c) -> Task<void> { (void)co_await c->wait_connected(); }, &channel);
    if (over_rdma()) client->run(&go_over, &channel);
    arm(Breaks::falls_silent, point);
    Mixed mixed;
    client->run(&mixed_calls, &channel, &client->pool, &mixed);
    EXPECT_EQ(mixed.again.ok, 3);
    EXPECT_EQ(mixed.once.ok + mixed.once.lost, 3);
    close(channel);
    // The server's end of it is still open, and nobody will ever close it but the server.
    eventually(*host, [&] { return server->connections() == 0 && server->calls_running() == 0; });
    client->call([&] {
      plan.silent.clear();
      return 0;
    });
  }
}

Task<void> get_one(Channel* channel, uint32_t size, BreakTally* tally) {
  auto reply = co_await channel->call<Get>({.meta = {.bytes = size, .crc = 0}});
  if (reply && reply->data.size() == size && crc_of(reply->data) == reply->meta.crc) {
    ++tally->ok;
  } else {
    ++tally->other;
  }
}

// A client that takes nothing makes the server wait with its answers, and nobody else. What it asked for comes once it
// reads.
TEST_P(BrokenConnections, ASlowReaderHoldsUpNobodyElse) {
  start({.max_unsent_bytes = 64 << 10});
  Channel& slow = make_breakable();
  client->run(+[](Channel* c) -> Task<void> { (void)co_await c->wait_connected(); }, &slow);
  if (over_rdma()) client->run(&go_over, &slow);
  Channel& quick = make_channel();
  arm(Breaks::stops_reading, 20);
  BreakTally late;
  Scope scope(*client->reactor);
  client->call([&] {
    for (int i = 0; i < 200; ++i) scope.spawn(&get_one, &slow, 30'000U, &late);
    return 0;
  });
  eventually(*client, [&] { return plan.broken; });
  Mixed mixed;
  for (int i = 0; i < 20; ++i) client->run(&mixed_calls, &quick, &client->pool, &mixed);
  EXPECT_EQ(mixed.again.ok + mixed.once.ok, 120);
  EXPECT_LT(client->call([&] { return late.total(); }), 200);
  client->call([&] {
    plan.go_on();
    return 0;
  });
  client->run(+[](Scope* all) -> Task<void> { co_await all->join(); }, &scope);
  EXPECT_EQ(late.ok, 200);
}

// The server's memory runs out when calls have got so far, and is back a moment later. They wait for it.
TEST_P(BrokenConnections, MemoryRunsOutAtEveryPoint) {
  start({});
  Channel& channel = make_channel();
  for (int rounds = 0; rounds < 40; ++rounds) {
    SCOPED_TRACE(rounds);
    Mixed mixed;
    Scope scope(*client->reactor);
    client->call([&] {
      scope.spawn(&mixed_calls, &channel, &client->pool, &mixed);
      return 0;
    });
    client->run(
        +[](Loop* loop, int times) -> Task<void> {
          for (int i = 0; i < times; ++i) co_await loop->yield();
        },
        static_cast<Loop*>(client->reactor), rounds);
    std::vector<mem::Buf> hoard;
    host->call([&] {
      while (auto buf = host->pool.try_alloc(mem::kPage, mem::Purpose::request)) hoard.push_back(*std::move(buf));
      return 0;
    });
    host->run(
        +[](Loop* loop) -> Task<void> { (void)co_await loop->sleep(milliseconds(1)); },
        static_cast<Loop*>(host->reactor));
    host->call([&] {
      hoard.clear();
      return 0;
    });
    client->run(+[](Scope* all) -> Task<void> { co_await all->join(); }, &scope);
    EXPECT_EQ(mixed.again.ok + mixed.once.ok, 6);
  }
  EXPECT_EQ(client->metrics.connects.value(), 1U);
}

// The last call is answered first: each gets its own answer.
TEST_P(BrokenConnections, AnswersComeInAnyOrder) {
  start({});
  Channel& channel = make_channel();
  BreakTally tally;
  client->run(
      +[](Channel* c, mem::Pool* pool, BreakTally* t) -> Task<void> {
        Scope scope(c->loop());
        for (uint32_t i = 0; i < 200; ++i) {
          auto payload = co_await make_payload(pool, i * 97 % 9000);
          const uint32_t delay_us = i % 3 == 0 ? 0 : (200 - i) * 100;
          scope.spawn(&call_one<Echo>, c, uint64_t{i}, *payload, delay_us, t);
        }
        co_await scope.join();
      },
      &channel, &client->pool, &tally);
  EXPECT_EQ(tally.ok, 200);
}

}  // namespace
}  // namespace cairn::srpc
