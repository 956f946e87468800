// TLS with others at the other end: OpenSSL with settings of its own, and those who speak none.
#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <utility>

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

class ForeignClient {
 public:
  explicit ForeignClient(BytePipe& pipe) : settings_(SSL_CTX_new(TLS_client_method())), end_(pipe.end(kClient)) {}
  ~ForeignClient() {
    SSL_free(ssl_);
    SSL_CTX_free(settings_);
  }
  SSL_CTX* settings() { return settings_; }
  SSL* ssl() { return ssl_; }
  void use_key(std::string id, const Sha256& key) {
    identity = std::move(id);
    secret = key;
    SSL_CTX_set_psk_use_session_callback(
        settings_, [](SSL* ssl, const EVP_MD*, const unsigned char** id, size_t* size, SSL_SESSION** session) {
          auto& self = *static_cast<ForeignClient*>(SSL_get_app_data(ssl));
          static constexpr unsigned char kCipher[] = {0x13, 0x01};
          *session = SSL_SESSION_new();
          SSL_SESSION_set1_master_key(*session, reinterpret_cast<const unsigned char*>(self.secret.data()),
                                      self.secret.size());
          SSL_SESSION_set_cipher(*session, SSL_CIPHER_find(ssl, kCipher));
          SSL_SESSION_set_protocol_version(*session, TLS1_3_VERSION);
          *id = reinterpret_cast<const unsigned char*>(self.identity.data());
          *size = self.identity.size();
          return 1;
        });
  }
  void begin() {
    ssl_ = SSL_new(settings_);
    SSL_set_app_data(ssl_, this);
    SSL_set_bio(ssl_, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(ssl_);
    step();
  }
  // Between the pipe and OpenSSL.
  void step() {
    step_without_reading();
    if (!SSL_is_init_finished(ssl_)) SSL_do_handshake(ssl_);
    char nothing[1];
    (void)SSL_read(ssl_, nothing, 1);
    flush();
  }
  void step_without_reading() {
    char bytes[4096];
    iovec vector{bytes, sizeof bytes};
    for (Moved moved = end_->receive({&vector, 1}); moved.how == Moved::How::some;
         moved = end_->receive({&vector, 1})) {
      BIO_write(SSL_get_rbio(ssl_), bytes, static_cast<int>(moved.bytes));
    }
  }
  void flush() {
    char bytes[4096];
    for (int n = BIO_read(SSL_get_wbio(ssl_), bytes, sizeof bytes); n > 0;
         n = BIO_read(SSL_get_wbio(ssl_), bytes, sizeof bytes)) {
      iovec vector{bytes, static_cast<size_t>(n)};
      (void)end_->send({&vector, 1});
    }
  }
  stream::ByteStream& end() { return *end_; }

  std::string identity;
  Sha256 secret{};

 private:
  SSL_CTX* settings_;
  SSL* ssl_ = nullptr;
  std::unique_ptr<stream::ByteStream> end_;
};

class TlsServer : public ::testing::Test {
 protected:
  void start(Tls policy = Tls::required) {
    server.reset();
    raw.reset();
    pipe.reset();
    auto session = context.server(ring, policy);
    tls = session.get();
    server.emplace(std::make_unique<OpenTlsStream>(loop, pipe.end(kServer), std::move(session)));
    server->stream->start(*server);
  }
  void run(ForeignClient& client) {
    for (int i = 0; i < 20; ++i) {
      client.step();
      (void)pipe.step();
      (void)loop.step();
    }
  }
  // With the server's first key.
  bool connect(ForeignClient& client) {
    client.use_key(tls_identity(key_of(1)), tls_secret(key_of(1)));
    client.begin();
    run(client);
    return SSL_is_init_finished(client.ssl()) != 0;
  }
  void send_raw(std::string_view bytes) {
    raw = pipe.end(kClient);
    iovec vector{const_cast<char*>(bytes.data()), bytes.size()};
    (void)raw->send({&vector, 1});
    for (int i = 0; i < 5; ++i) {
      (void)pipe.step();
      (void)loop.step();
    }
  }
  uint64_t failures(HandshakeFailure why) { return context.metrics().failures[static_cast<size_t>(why)]->value(); }

  ManualLoop loop;
  Registry registry;
  TlsContext context{registry};
  BytePipe pipe;
  const KeyRing ring{keys_of({1, 2})};
  TlsSession* tls = nullptr;
  std::optional<Party> server;
  std::unique_ptr<stream::ByteStream> raw;
};

TEST_F(TlsServer, TakesForeignClientsWithTheKey) {
  for (const uint8_t key : {uint8_t{1}, uint8_t{2}}) {
    start();
    ForeignClient client(pipe);
    client.use_key(tls_identity(key_of(key)), tls_secret(key_of(key)));
    client.begin();
    run(client);
    EXPECT_TRUE(SSL_is_init_finished(client.ssl()));
    EXPECT_EQ(SSL_session_reused(client.ssl()), 1);
    SSL_write(client.ssl(), "hello", 5);
    run(client);
    EXPECT_EQ(server->received, "hello");
  }
}

TEST_F(TlsServer, RefusesOtherVersions) {
  start();
  ForeignClient client(pipe);
  SSL_CTX_set_max_proto_version(client.settings(), TLS1_2_VERSION);
  client.begin();
  run(client);
  ASSERT_TRUE(server->outcome);
  EXPECT_EQ(server->outcome->reason, CloseReason::tls_failed);
  EXPECT_NE(server->outcome->error.find("1.3 is required"), std::string::npos) << server->outcome->error;
  EXPECT_EQ(failures(HandshakeFailure::version), 1U);
}

TEST_F(TlsServer, RefusesThoseWithoutTheKey) {
  struct Case {
    const char* what;
    bool offers;
    std::string identity;
    Sha256 secret;
    const char* error;
  };
  const Case cases[] = {
      {"none", false, "", {}, "TLS: the client has no cluster key"},
      {"unknown", true, tls_identity(key_of(3)), tls_secret(key_of(3)), "TLS: the client has another cluster key"},
      {"the name, not the key", true, tls_identity(key_of(1)), tls_secret(key_of(3)),
       "TLS: the client doesn't have the cluster key that it names, or the handshake was tampered with"},
  };
  for (const Case& c : cases) {
    SCOPED_TRACE(c.what);
    start();
    ForeignClient client(pipe);
    if (c.offers) client.use_key(c.identity, c.secret);
    client.begin();
    run(client);
    EXPECT_FALSE(SSL_is_init_finished(client.ssl()));
    ASSERT_TRUE(server->outcome);
    EXPECT_EQ(server->outcome->reason, CloseReason::not_authenticated);
    EXPECT_EQ(server->outcome->error, c.error);
    EXPECT_EQ(server->received, "");
  }
  EXPECT_EQ(failures(HandshakeFailure::key), 3U);
}

// The exchange without an ephemeral key would open all recordings to who learns the cluster's key.
TEST_F(TlsServer, RefusesToDoWithoutAnEphemeralKey) {
  start();
  ForeignClient client(pipe);
  SSL_CTX_set_options(client.settings(), SSL_OP_ALLOW_NO_DHE_KEX);
  ASSERT_TRUE(connect(client));
  EXPECT_GT(SSL_get_negotiated_group(client.ssl()), 0);
}

// A client that requests key updates and never reads: nothing piles up, and it is still served.
TEST_F(TlsServer, KeepsNothingForThoseWhoDoNotRead) {
  start();
  ForeignClient client(pipe);
  ASSERT_TRUE(connect(client));
  pipe.lanes[kServer].room = 0;
  size_t taken = 0;
  for (int i = 0; i < 10'000; ++i) {
    SSL_key_update(client.ssl(), SSL_KEY_UPDATE_REQUESTED);
    (void)SSL_do_handshake(client.ssl());
    client.flush();
    (void)pipe.step();
    (void)loop.step();
    if (pipe.lanes[kClient].waiting.empty()) taken = pipe.lanes[kClient].passed.size();
  }
  EXPECT_GT(pipe.lanes[kClient].waiting.size() + taken, 200'000U);
  EXPECT_TRUE(tls->output().empty());
  EXPECT_FALSE(server->outcome) << server->outcome->error;
  pipe.lanes[kServer].room = std::numeric_limits<size_t>::max();
  SSL_write(client.ssl(), "hello", 5);
  for (int i = 0; i < 2000; ++i) run(client);
  EXPECT_EQ(server->received, "hello");
}

// The record of a key update and what follows it under the new key, cut in two at each byte.
TEST_F(TlsServer, AKeyUpdateMayComeInAnyPieces) {
  size_t bytes = 1;
  for (size_t cut = 1; cut < bytes; ++cut) {
    for (const int kind : {SSL_KEY_UPDATE_REQUESTED, SSL_KEY_UPDATE_NOT_REQUESTED}) {
      SCOPED_TRACE(::testing::Message() << "cut at " << cut << " of " << bytes << ", kind " << kind);
      start();
      ForeignClient client(pipe);
      ASSERT_TRUE(connect(client));
      SSL_write(client.ssl(), "old ", 4);
      SSL_key_update(client.ssl(), kind);
      (void)SSL_do_handshake(client.ssl());
      SSL_write(client.ssl(), "new", 3);
      client.flush();
      auto& lane = pipe.lanes[kClient];
      bytes = lane.waiting.size();
      ASSERT_GT(bytes, cut);
      const std::vector<std::byte> rest(lane.waiting.begin() + static_cast<ptrdiff_t>(cut), lane.waiting.end());
      lane.waiting.resize(cut);
      for (int i = 0; i < 5; ++i) {
        (void)pipe.step();
        (void)loop.step();
      }
      lane.waiting.insert(lane.waiting.end(), rest.begin(), rest.end());
      run(client);
      EXPECT_EQ(server->received, "old new");
      EXPECT_FALSE(server->outcome);
      server->send("reply");
      char heard[8] = {};
      client.step_without_reading();
      EXPECT_EQ(SSL_read(client.ssl(), heard, sizeof heard), 5);
      EXPECT_STREQ(heard, "reply");
    }
  }
}

TEST_F(TlsServer, BothSidesMayChangeKeysAtOnce) {
  start();
  ForeignClient client(pipe);
  ASSERT_TRUE(connect(client));
  tls->set_records_per_key(1);
  for (int i = 0; i < 5; ++i) {
    server->send("reply ");
    SSL_key_update(client.ssl(), SSL_KEY_UPDATE_REQUESTED);
    SSL_write(client.ssl(), "more", 4);
    run(client);
  }
  EXPECT_EQ(server->received, "moremoremoremoremore");
  EXPECT_FALSE(server->outcome);
}

TEST_F(TlsServer, TellsPlainClientsApart) {
  start(Tls::required);
  send_raw("SRPC");
  ASSERT_TRUE(server->outcome);
  EXPECT_EQ(server->outcome->how, Moved::How::refused);
  EXPECT_EQ(server->outcome->reason, CloseReason::tls_failed);
  EXPECT_EQ(server->outcome->error, "this server requires TLS");
  // The goodbye, in the clear.
  server->send("goodbye");
  EXPECT_EQ(std::string(reinterpret_cast<const char*>(pipe.lanes[kServer].passed.data()), 7), "goodbye");
  EXPECT_EQ(failures(HandshakeFailure::plain), 1U);

  start(Tls::allowed);
  send_raw("SRPC and so on");
  EXPECT_EQ(server->received, "SRPC and so on");
}

TEST_F(TlsServer, EndsWithGarbage) {
  for (const std::string& bytes : {std::string("\x16garbage garbage garbage"), std::string("\x16\x03\x01\xff\xff", 5),
                                   std::string("\x16\x03\x01\x00\x05\x01\x00\x00\x01\x00", 10),
                                   std::string("\x16\x03\x01\x00\x04\x01\xff\xff\xff", 9)}) {
    start();
    send_raw(bytes);
    ASSERT_TRUE(server->outcome);
    EXPECT_EQ(server->outcome->how, Moved::How::failed);
    EXPECT_EQ(server->received, "");
  }
}

}  // namespace
}  // namespace cairn::srpc::tls
