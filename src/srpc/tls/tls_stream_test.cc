// TLS over a stream in memory: whatever pieces the bytes come in, wherever they end, whatever is changed on the way.
#include "srpc/tls/tls_stream.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/hex.h"
#include "base/metrics.h"
#include "srpc/testing/byte_pipe.h"
#include "srpc/testing/keys.h"
#include "srpc/testing/manual_loop.h"
#include "srpc/testing/tls_party.h"
#include "srpc/tls/tls_context.h"
#include "srpc/tls/tls_key.h"

namespace cairn::srpc::tls {
namespace {

using namespace srpc::testing;

class TlsPair {
 public:
  explicit TlsPair(const std::vector<uint8_t>& client_keys = {1}, const std::vector<uint8_t>& server_keys = {1},
                   Tls policy = Tls::required)
      : client_ring(keys_of(client_keys)), server_ring(keys_of(server_keys)) {
    auto client_session = context.client(client_ring);
    auto server_session = context.server(server_ring, policy);
    client_tls = client_session.get();
    server_tls = server_session.get();
    client.emplace(std::make_unique<OpenTlsStream>(loop, pipe.end(kClient), std::move(client_session)));
    server.emplace(std::make_unique<OpenTlsStream>(loop, pipe.end(kServer), std::move(server_session)));
  }
  void begin() {
    server->stream->start(*server);
    client->stream->start(*client);
  }
  // Until nothing moves any more.
  void run() {
    for (int quiet = 0; quiet < 3;) {
      const bool moved = pipe.step();
      quiet = loop.step() || moved ? 0 : quiet + 1;
    }
  }
  uint64_t failures(HandshakeFailure why) const {
    return context_metrics().failures[static_cast<size_t>(why)]->value();
  }
  TlsMetrics& context_metrics() const { return const_cast<TlsContext&>(context).metrics(); }

  ManualLoop loop;
  Registry registry;
  TlsContext context{registry};
  BytePipe pipe;
  const KeyRing client_ring;
  const KeyRing server_ring;
  TlsSession* client_tls = nullptr;
  TlsSession* server_tls = nullptr;
  std::optional<Party> client;
  std::optional<Party> server;
};

TEST(TlsKey, IsAnotherOneThanTheClusterKey) {
  // Computed elsewhere: HMAC-SHA256 with the bytes 1 to 32 as the key.
  const SharedKey key = key_of(1);
  EXPECT_EQ(to_hex(tls_secret(key)), "d61b4e624c7775d231daa9d9c753910f3772e743bdd56b1c099a5357c6c661c2");
  EXPECT_EQ(tls_identity(key), "srpc1:219fc376cba32998");
  EXPECT_NE(tls_identity(key), tls_identity(key_of(2)));
}

TEST(TlsStream, CarriesBytesInWhateverPieces) {
  for (const size_t piece : {size_t{1}, size_t{7}, size_t{1500}, size_t{1} << 20}) {
    for (const size_t room : {size_t{100}, size_t{1} << 30}) {
      SCOPED_TRACE(::testing::Message() << "pieces of " << piece << ", room for " << room);
      TlsPair pair;
      for (auto& lane : pair.pipe.lanes) {
        lane.most_at_once = piece;
        lane.room = room;
      }
      const std::string request = testing::text_of_size(100'000, 1);
      const std::string reply = testing::text_of_size(150'000, 2);
      pair.client->ends_after_sending = pair.server->ends_after_sending = true;
      pair.begin();
      pair.client->send(request);
      pair.server->send(reply);
      pair.run();
      EXPECT_TRUE(pair.server->received == request);
      EXPECT_TRUE(pair.client->received == reply);
      for (const Party* party : {&*pair.client, &*pair.server}) {
        ASSERT_TRUE(party->outcome);
        EXPECT_EQ(party->outcome->how, Moved::How::end);
      }
      EXPECT_EQ(pair.context_metrics().handshakes.value(), 2U);
    }
  }
}

TEST(TlsStream, NothingPassesInTheClear) {
  TlsPair pair;
  const std::string secret = "the cluster's most secret payload";
  pair.begin();
  pair.client->send(secret);
  pair.server->send(secret);
  pair.run();
  EXPECT_EQ(pair.client_tls->cipher(), "TLS_AES_128_GCM_SHA256");
  for (const auto& lane : pair.pipe.lanes) {
    const std::string_view passed(reinterpret_cast<const char*>(lane.passed.data()), lane.passed.size());
    EXPECT_EQ(passed.find(secret.substr(0, 8)), std::string_view::npos);
    EXPECT_TRUE(std::ranges::search(lane.passed, key_of(1).bytes()).empty());
    EXPECT_TRUE(std::ranges::search(lane.passed, tls_secret(key_of(1))).empty());
  }
  EXPECT_EQ(pair.client->received, secret);
}

TEST(TlsStream, TheHandshakeIsShortAndNothingFollowsIt) {
  TlsPair pair;
  pair.begin();
  pair.run();
  // No certificate, no ticket.
  EXPECT_LT(pair.pipe.lanes[kClient].passed.size(), 600U);
  EXPECT_LT(pair.pipe.lanes[kServer].passed.size(), 400U);
  EXPECT_FALSE(pair.client->outcome || pair.server->outcome);
}

// A stream that is cut anywhere isn't taken for one that has ended.
TEST(TlsStream, TellsACutFromAnEnd) {
  const std::string request = testing::text_of_size(300, 1);
  const auto talk = [&](TlsPair& pair) {
    pair.client->ends_after_sending = pair.server->ends_after_sending = true;
    pair.begin();
    pair.client->send(request);
    pair.server->send(request);
    pair.run();
  };
  TlsPair whole;
  talk(whole);
  for (const size_t from : {kClient, kServer}) {
    const size_t total = whole.pipe.lanes[from].passed.size();
    for (size_t at = 0; at < total; ++at) {
      SCOPED_TRACE(::testing::Message() << (from == kClient ? "client" : "server") << " cut at " << at);
      TlsPair pair;
      pair.pipe.lanes[from].cut_at = at;
      talk(pair);
      const Party& heard = from == kClient ? *pair.server : *pair.client;
      ASSERT_TRUE(heard.outcome);
      // Before the first byte nobody knows that it was to be TLS.
      if (at > 0) {
        EXPECT_EQ(heard.outcome->how, Moved::How::failed);
        EXPECT_EQ(heard.outcome->reason, CloseReason::connection_lost);
        EXPECT_NE(heard.outcome->error.find("cut off"), std::string::npos) << heard.outcome->error;
      }
      EXPECT_TRUE(request.starts_with(heard.received));
    }
  }
}

TEST(TlsStream, NothingCanBeAltered) {
  const std::string request = testing::text_of_size(200, 1);
  const auto talk = [&](TlsPair& pair) {
    pair.client->ends_after_sending = pair.server->ends_after_sending = true;
    pair.begin();
    pair.client->send(request);
    pair.server->send(request);
    pair.run();
  };
  TlsPair whole;
  talk(whole);
  for (const size_t from : {kClient, kServer}) {
    const size_t total = whole.pipe.lanes[from].passed.size();
    for (size_t at = 0; at < total; ++at) {
      for (const uint8_t bit : {uint8_t{0x01}, uint8_t{0x80}}) {
        SCOPED_TRACE(::testing::Message()
                     << (from == kClient ? "client" : "server") << ", byte " << at << ", bit " << int(bit));
        TlsPair pair;
        pair.pipe.lanes[from].change = [at, bit](size_t now, std::byte byte) {
          return now == at ? byte ^ std::byte{bit} : byte;
        };
        talk(pair);
        const Party& heard = from == kClient ? *pair.server : *pair.client;
        EXPECT_TRUE(request.starts_with(heard.received));
        // The version of a record is said to be ignored (RFC 8446, 5.1); everything else ends it, or never ends, which
        // the time limits are for.
        const bool whole_anyway = heard.received == request && heard.outcome && heard.outcome->how == Moved::How::end;
        if (whole_anyway) EXPECT_TRUE(at == 1 || at == 2) << "nobody noticed";
        if (heard.outcome && !whole_anyway && heard.outcome->how == Moved::How::end) {
          ADD_FAILURE() << "an end that wasn't meant, after " << heard.received.size() << " bytes";
        }
      }
    }
  }
}

TEST(TlsStream, KeysMustBeTheSame) {
  const std::vector<std::vector<uint8_t>> rings = {{1}, {2}, {1, 2}, {2, 1}, {3, 4, 5, 1}};
  for (const auto& client : rings) {
    for (const auto& server : rings) {
      SCOPED_TRACE(::testing::PrintToString(client) + " to " + ::testing::PrintToString(server));
      const bool right = std::ranges::count(server, client[0]) > 0;
      TlsPair pair(client, server);
      pair.begin();
      pair.client->send("hello");
      pair.run();
      EXPECT_EQ(pair.server->received, right ? "hello" : "");
      EXPECT_EQ(pair.context_metrics().handshakes.value(), right ? 2U : 0U);
      EXPECT_EQ(pair.failures(HandshakeFailure::key), right ? 0U : 2U);
      if (right) continue;
      for (const Party* party : {&*pair.client, &*pair.server}) {
        ASSERT_TRUE(party->outcome);
        EXPECT_EQ(party->outcome->how, Moved::How::failed);
        EXPECT_EQ(party->outcome->reason, CloseReason::not_authenticated);
      }
      EXPECT_EQ(pair.server->outcome->error, "TLS: the client has another cluster key");
      EXPECT_EQ(pair.client->outcome->error, "TLS: the peer doesn't accept this side's cluster key");
    }
  }
}

TEST(TlsStream, ChangesItsKeysOnTheWay) {
  TlsPair pair;
  pair.client_tls->set_records_per_key(3);
  pair.server_tls->set_records_per_key(2);
  pair.pipe.lanes[kClient].room = 5000;
  pair.pipe.lanes[kServer].most_at_once = 333;
  const std::string text = testing::text_of_size(400'000, 3);
  pair.begin();
  for (size_t at = 0; at < text.size(); at += 10'000) {
    pair.client->send(text.substr(at, 10'000));
    pair.server->send(text.substr(at, 10'000));
    pair.run();
  }
  EXPECT_TRUE(pair.server->received == text);
  EXPECT_TRUE(pair.client->received == text);
}

// The stream at the first thread has taken more from below than was asked of it.
TEST(TlsStream, ASessionMovesWithAllThatItHolds) {
  TlsPair pair;
  pair.begin();
  pair.run();
  pair.server->first_vector_only = true;
  pair.pipe.lanes[kServer].room = pair.pipe.lanes[kServer].waiting.size() + 10;
  const std::string request = testing::text_of_size(40'000, 1);
  const std::string reply = testing::text_of_size(5000, 2);
  pair.client->send(request);
  pair.server->on_receivable();
  EXPECT_EQ(pair.server->received.size(), 3U);
  pair.server->send(reply);  // encrypted, and most of it has no room below

  struct Wrapped final : stream::ByteStream {
    explicit Wrapped(stream::ByteStream& b) : below(b) {}
    void start(stream::StreamEvents&) override {}
    Moved receive(std::span<iovec> vectors) override { return below.receive(vectors); }
    Moved send(std::span<iovec> vectors) override { return below.send(vectors); }
    void set_receiving(bool wanted) override { below.set_receiving(wanted); }
    void want_flush() override {}
    void shutdown_send() override { below.shutdown_send(); }
    const std::string& peer() const override { return below.peer(); }
    stream::ByteStream& below;
  };
  Party after(std::make_unique<OpenTlsStream>(pair.loop, std::make_unique<Wrapped>(pair.server->stream->lower()),
                                              pair.server->stream->take_session()));
  after.to_send = std::move(pair.server->to_send);
  after.stream->start(after);
  pair.pipe.lanes[kServer].room = std::numeric_limits<size_t>::max();
  for (int i = 0; i < 10; ++i) {
    while (pair.loop.step()) {
    }
    after.send("");
    after.on_receivable();
    pair.client->on_receivable();
  }
  EXPECT_TRUE(pair.server->received + after.received == request);
  EXPECT_TRUE(pair.client->received == reply);
  after.stream.reset();
}

}  // namespace
}  // namespace cairn::srpc::tls
