// TLS for those who await their bytes, over a pipe in memory of any size.
#include "srpc/tls/secure_stream.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/metrics.h"
#include "reactor/deadline.h"
#include "reactor/testing/test_loop.h"
#include "srpc/testing/byte_pipe.h"
#include "srpc/testing/keys.h"
#include "srpc/tls/tls_context.h"

namespace cairn::srpc::tls {
namespace {

using srpc::testing::keys_of;

// In pieces that fit no record, by two vectors each.
Task<void> send_text(Stream* stream, std::string text, std::optional<Errc>* outcome) {
  for (size_t at = 0, size = 1; at < text.size(); at += size, size = size * 3 + 1) {
    size = std::min(size, text.size() - at);
    iovec vectors[] = {{text.data() + at, size / 2}, {text.data() + at + size / 2, size - size / 2}};
    if (const auto sent = co_await stream->send_all(vectors, {}); !sent) {
      *outcome = sent.code();
      co_return;
    }
  }
  *outcome = Errc::ok;
}

// Until the other side ends, or an error.
Task<void> receive_text(Stream* stream, std::string* text, std::optional<Errc>* outcome) {
  for (;;) {
    std::string into(10'007, '\0');
    iovec vectors[] = {{into.data(), 7}, {into.data() + 7, into.size() - 7}};
    const auto n = co_await stream->recv_vectors(vectors, {});
    if (!n || *n == 0) {
      *outcome = n.code();
      co_return;
    }
    text->append(into, 0, *n);
  }
}

Task<void> shake_hands(SecureStream* stream, std::optional<Errc>* outcome) {
  *outcome = (co_await stream->handshake({})).code();
}

struct End {
  explicit End(std::unique_ptr<SecureStream> s) : stream(std::move(s)) {}
  std::unique_ptr<SecureStream> stream;
  std::string received;
  std::optional<Errc> shaken;
  std::optional<Errc> sent;
  std::optional<Errc> ended;
};

class SecurePair : public ::testing::Test {
 protected:
  void connect(size_t capacity, uint8_t client_key = 1, uint64_t records_per_key = UINT64_MAX) {
    client_ring.emplace(keys_of({client_key}));
    auto [near, far] = make_pipe(loop, capacity);
    auto client_session = context.client(*client_ring);
    auto server_session = context.server(server_ring, Tls::required);
    client_session->set_records_per_key(records_per_key);
    server_session->set_records_per_key(records_per_key);
    client.emplace(std::make_unique<SecureStream>(std::move(near), std::move(client_session)));
    server.emplace(std::make_unique<SecureStream>(std::move(far), std::move(server_session)));
    scope.spawn(&shake_hands, server->stream.get(), &server->shaken);
    scope.spawn(&shake_hands, client->stream.get(), &client->shaken);
    loop.run_until_idle();
  }
  void talk(End& from, End& to, size_t bytes) {
    const std::string text = testing::text_of_size(bytes, 5);
    scope.spawn(&receive_text, to.stream.get(), &to.received, &to.ended);
    scope.spawn(&send_text, from.stream.get(), text, &from.sent);
    loop.run_until_idle();
    EXPECT_EQ(from.sent, Errc::ok);
    EXPECT_TRUE(to.received == text);
  }
  ~SecurePair() override {
    for (auto* end : {&client, &server}) {
      if (*end) (*end)->stream->close();
    }
    loop.run_until_idle();
    EXPECT_EQ(scope.running(), 0U);
  }

  TestLoop loop;
  Registry registry;
  TlsContext context{registry};
  std::optional<KeyRing> client_ring;
  const KeyRing server_ring{keys_of({1})};
  std::optional<End> client;
  std::optional<End> server;
  Scope scope{loop};
};

TEST_F(SecurePair, CarriesBytesBothWays) {
  for (const size_t capacity : {size_t{1}, size_t{100}, size_t{65536}, size_t{10} << 20}) {
    SCOPED_TRACE(capacity);
    connect(capacity);
    ASSERT_EQ(client->shaken, Errc::ok);
    ASSERT_EQ(server->shaken, Errc::ok);
    const size_t bytes = capacity == 1 ? 5000 : 700'000;
    talk(*client, *server, bytes);
    talk(*server, *client, bytes);
    // Both at once, and then the end of each.
    client->received.clear();
    server->received.clear();
    const std::string text = testing::text_of_size(bytes, 9);
    scope.spawn(&send_text, client->stream.get(), text, &client->sent);
    scope.spawn(&send_text, server->stream.get(), text, &server->sent);
    loop.run_until_idle();
    EXPECT_TRUE(client->received == text);
    EXPECT_TRUE(server->received == text);
    client->stream->close();
    server->stream->close();
    loop.run_until_idle();
  }
}

TEST_F(SecurePair, ChangesItsKeysOnTheWay) {
  connect(3000, 1, 2);
  talk(*client, *server, 300'000);
  talk(*server, *client, 300'000);
}

TEST_F(SecurePair, EndsByAGoodbyeOrWithAnError) {
  connect(10'000);
  talk(*client, *server, 10);
  client->stream->shutdown_send();
  scope.spawn(&receive_text, client->stream.get(), &client->received, &client->ended);
  loop.run_until_idle();
  EXPECT_EQ(server->ended, Errc::ok);
  // The other direction goes on.
  scope.spawn(&send_text, server->stream.get(), std::string("still here"), &server->sent);
  loop.run_until_idle();
  EXPECT_EQ(client->received, "still here");
  server->stream->close();
  loop.run_until_idle();
  EXPECT_EQ(client->ended, Errc::closed);
}

TEST_F(SecurePair, KeysMustBeTheSame) {
  connect(10'000, 2);
  EXPECT_EQ(server->shaken, Errc::unauthenticated);
  EXPECT_EQ(client->shaken, Errc::unauthenticated);
}

TEST_F(SecurePair, PeekedBytesStay) {
  connect(10'000);
  ASSERT_TRUE(loop.run([&] { return client->stream->send_all(std::as_bytes(std::span("hello", 5)), {}); }));
  std::array<std::byte, 3> seen{};
  for (int i = 0; i < 2; ++i) {
    std::ranges::fill(seen, std::byte{});
    const auto n = loop.run([&] { return server->stream->peek(seen, {}); });
    ASSERT_TRUE(n);
    EXPECT_EQ(std::string_view(reinterpret_cast<const char*>(seen.data()), *n), "hel");
  }
  scope.spawn(&receive_text, server->stream.get(), &server->received, &server->ended);
  loop.run_until_idle();
  EXPECT_EQ(server->received, "hello");
}

// A peer that takes nothing holds up the sender, until it is told to give up.
TEST_F(SecurePair, SendingCanBeGivenUpAndContinued) {
  connect(1000);
  std::string text = testing::text_of_size(1 << 20, 1);
  Deadline deadline(loop, loop.now() + seconds(1));
  iovec left{text.data(), text.size()};
  EXPECT_EQ(loop.run([&] { return client->stream->send_all({&left, 1}, deadline.token()); }).code(), Errc::timed_out);
  EXPECT_GT(left.iov_len, 0U);
  scope.spawn(&receive_text, server->stream.get(), &server->received, &server->ended);
  EXPECT_TRUE(loop.run([&] { return client->stream->send_all({&left, 1}, {}); }));
  loop.run_until_idle();
  EXPECT_TRUE(server->received == text);
}

}  // namespace
}  // namespace cairn::srpc::tls
