// On loopback the kernel copies a packet when it delivers it. What a full receive window holds back still refers to
// the sender's memory, so a buffer that was reused too early would show in the received bytes.
#include "mem/zero_copy.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <optional>
#include <string>

#include "mem/arena.h"
#include "mem/loan.h"
#include "reactor/deadline.h"
#include "reactor/listener.h"
#include "reactor/reactor.h"

namespace cairn::mem {
namespace {

struct ZeroCopyTest : ::testing::Test {
  static constexpr size_t kReply = size_t{256} << 10;
  static constexpr size_t kBudget = 2 * kReply;

  struct Core {
    SeededRng rng{1};
    Registry registry;
    std::unique_ptr<Reactor> reactor = *Reactor::create({.mode = Mode::economy, .rng = rng, .registry = registry});
    Arena arena = *Arena::create(8 * kBudget);
    Pool pool{*reactor, registry, arena.memory(), 0};
    std::optional<ZeroCopy> zero_copy;

    uint64_t sent() { return registry.counter("mem_zero_copy_sent_bytes_total", "").value(); }
    uint64_t fallbacks(const std::string& reason) {
      return registry.counter("mem_zero_copy_fallbacks_total", "", "reason=\"" + reason + "\"").value();
    }
    Task<void> pause() { (void)co_await reactor->sleep(milliseconds(2)); }
    bool releases_all_of(const Core& owner) {
      for (int i = 0; i < 10'000 && owner.zero_copy->pinned_bytes() > 0; ++i) reactor->run_task(&Core::pause, this);
      return owner.pool.free_bytes() == owner.pool.total_bytes();
    }
    BufChain reply(char fill, size_t size = kReply) {
      BufChain chain = pool.try_alloc_blocks(size, 65536, Purpose::client);
      for (Buf buf : chain.slices()) std::ranges::fill(buf.writable_bytes(), static_cast<std::byte>(fill));
      return chain;
    }
    void overwrite_free_memory() { reply('!', pool.free_bytes()); }
  };

  void start(ZeroCopy::Options options = {.stop_if_copied = false}) {
    for (Core* core : {&one, &two}) core->zero_copy.emplace(core->pool, core->registry, options);
    one.reactor->run_task(&ZeroCopyTest::connect, this);
  }
  Task<void> connect() {
    Listener listener = *Listener::open(*one.reactor, Address::loopback(0), {});
    client.emplace(*co_await Socket::connect(*one.reactor, listener.local()));
    server.emplace(*co_await listener.accept());
    const int bytes = 64 << 10;
    EXPECT_EQ(::setsockopt(client->socket().fd(), SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes), 0);
  }
  Task<void> send_on(Core* core, BufChain chain) {
    std::string frame = "<>";
    std::vector<iovec> vectors(chain.slices().size() + 2, iovec{frame.data(), 1});
    chain.to_iovecs(std::span(vectors).subspan(1));
    vectors.back().iov_base = &frame[1];
    expected += '<' + std::string(chain.size(), static_cast<char>(*chain.slices().front().data())) + '>';
    offer_payload(&*core->zero_copy, *server, chain);
    Deadline limit(*core->reactor, core->reactor->now() + seconds(20));
    EXPECT_TRUE(co_await server->send_all(std::span(vectors), limit.token()));
    frame = "!!";
  }
  void send(Core& core, BufChain chain) {
    core.reactor->run_task(&ZeroCopyTest::send_on, this, &core, std::move(chain));
  }
  Task<void> receive_expected() {
    std::string got(expected.size(), 0);
    Deadline limit(*one.reactor, one.reactor->now() + seconds(20));
    EXPECT_TRUE(co_await client->recv_all(std::as_writable_bytes(std::span(got)), limit.token()));
    EXPECT_TRUE(got == std::exchange(expected, {}));
  }
  void receive() { one.reactor->run_task(&ZeroCopyTest::receive_expected, this); }
  Task<void> send_while_receiving(BufChain chain) {
    Scope sending(*one.reactor);
    sending.spawn(&ZeroCopyTest::send_on, this, &one, std::move(chain));
    co_await one.pause();
    co_await receive_expected();
    co_await sending.join();
  }
  Task<void> send_until_stalled() {
    const std::vector<std::byte> bytes(kReply);
    for (;;) {
      Deadline limit(*one.reactor, one.reactor->now() + milliseconds(20));
      if (!co_await server->send_all(std::span(bytes), limit.token())) co_return;
    }
  }
  unsigned timeout_ms_after_close() {
    const Fd copy(::dup(server->socket().fd()));
    server->close();
    unsigned timeout_ms = 0;
    socklen_t size = sizeof timeout_ms;
    EXPECT_EQ(::getsockopt(copy.get(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &size), 0);
    return timeout_ms;
  }

  Core one;
  Core two;
  std::optional<SocketStream> client;
  std::optional<SocketStream> server;
  std::string expected;
};

TEST_F(ZeroCopyTest, KeepsBuffersAfterACloseUntilThePeerHasThem) {
  start();
  send(one, one.reply('a'));
  server.reset();
  one.reactor->run_task(&Core::pause, &one);
  EXPECT_EQ(one.sent(), kReply);
  EXPECT_GT(one.zero_copy->pinned_bytes(), 0U);
  one.overwrite_free_memory();
  receive();
  EXPECT_TRUE(one.releases_all_of(one));
}

TEST_F(ZeroCopyTest, ResumesPartialSends) {
  start();
  const int bytes = 50'000;
  ASSERT_EQ(::setsockopt(server->socket().fd(), SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes), 0);
  one.reactor->run_task(&ZeroCopyTest::send_while_receiving, this, one.reply('a', kReply + 100'001));
  EXPECT_GT(one.sent(), 0U);
  EXPECT_TRUE(one.releases_all_of(one));
}

TEST_F(ZeroCopyTest, CopiesBeyondTheBudgetAndReleasesOnAReset) {
  start();
  for (const char fill : {'a', 'b', 'c'}) send(one, one.reply(fill));
  EXPECT_EQ(one.zero_copy->pinned_bytes(), kBudget);
  EXPECT_EQ(one.fallbacks("budget"), 1U);
  client.reset();
  EXPECT_TRUE(one.releases_all_of(one));
}

TEST_F(ZeroCopyTest, AbortsAClosedConnectionWhosePeerNeverReads) {
  start({.close_timeout = milliseconds(1), .stop_if_copied = false});
  send(one, one.reply('a'));
  server->close();
  EXPECT_GT(one.zero_copy->pinned_bytes(), 0U);
  EXPECT_TRUE(one.releases_all_of(one));
}

TEST_F(ZeroCopyTest, ACompleteReplyWaitsAsLongAsOnAnOrdinaryClosedSocket) {
  start();
  send(one, one.reply('a'));
  EXPECT_GT(timeout_ms_after_close(), 330'000U);
  receive();
}

TEST_F(ZeroCopyTest, AReplyThatWasCutShortIsDiscardedSoon) {
  start();
  send(one, one.reply('a'));
  one.reactor->run_task(&ZeroCopyTest::send_until_stalled, this);
  EXPECT_EQ(timeout_ms_after_close(), 5000U);
}

TEST_F(ZeroCopyTest, StopsWhereTheKernelCopies) {
  start({});
  for (const char fill : {'a', 'b'}) {
    send(one, one.reply(fill));
    receive();
    EXPECT_TRUE(one.releases_all_of(one));
  }
  EXPECT_EQ(one.sent(), ZeroCopy::kMinBytes);
  EXPECT_EQ(one.fallbacks("copied"), 1U);
}

TEST_F(ZeroCopyTest, AnUnreadCompletionIsNotAHangup) {
  start();
  send(one, one.reply('a'));
  server->detach();
  // The first reactor doesn't run meanwhile, so the completion stays in the error queue.
  std::string bytes(expected.size(), 0);
  for (size_t got = 0; got < bytes.size();) {
    pollfd readable{.fd = client->socket().fd(), .events = POLLIN, .revents = 0};
    ASSERT_EQ(::poll(&readable, 1, 20'000), 1);
    const ssize_t n = ::recv(readable.fd, bytes.data(), bytes.size(), 0);
    ASSERT_GT(n, 0);
    got += static_cast<size_t>(n);
  }
  ASSERT_TRUE(server->attach(*two.reactor));
  pollfd completed{.fd = server->socket().fd(), .events = 0, .revents = 0};
  ASSERT_EQ(::poll(&completed, 1, 20'000), 1);
  server->detach();
  EXPECT_TRUE(server->attach(*one.reactor));
}

TEST_F(ZeroCopyTest, CanBeTurnedOff) {
  start({.enabled = false});
  send(one, one.reply('a'));
  EXPECT_EQ(one.sent(), 0U);
  receive();
}

TEST_F(ZeroCopyTest, ChargesAWholeLoanToThePoolThatOwnsIt) {
  start();
  send(one, lend(two.pool, two.reply('a')));
  EXPECT_EQ(one.sent(), 0U) << "that pool's budget is not known yet";
  one.zero_copy->add_sibling(*two.zero_copy);
  send(one, lend(one.pool, lend(two.pool, two.reply('b'))).slice(0, ZeroCopy::kMinBytes));
  EXPECT_EQ(one.zero_copy->pinned_bytes(), 0U);
  EXPECT_EQ(two.zero_copy->pinned_bytes(), kReply);
  two.overwrite_free_memory();
  receive();
  EXPECT_TRUE(one.releases_all_of(two));
}

TEST_F(ZeroCopyTest, ASocketMovesToAnotherReactorWithSendsOutstanding) {
  start();
  send(one, one.reply('a'));
  server->detach();
  ASSERT_TRUE(server->attach(*two.reactor));
  send(two, two.reply('b'));
  EXPECT_EQ(two.sent(), 0U) << "the first reactor still reads the error queue";
  one.overwrite_free_memory();
  receive();
  EXPECT_TRUE(one.releases_all_of(one));
  send(two, two.reply('c'));
  EXPECT_EQ(two.sent(), kReply);
  receive();
  EXPECT_TRUE(two.releases_all_of(two));
}

}  // namespace
}  // namespace cairn::mem
