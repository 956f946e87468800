#include "srpc/client_key.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "srpc/channel.h"
#include "srpc/key_file.h"
#include "srpc/shm/shm_connector.h"
#include "srpc/shm/shm_listener.h"
#include "srpc/tcp/tcp_connector.h"
#include "srpc/tcp/tls_connector.h"
#include "srpc/testing/lone_server.h"

namespace cairn::srpc {
namespace {

using ::testing::HasSubstr;

class ClientKeys : public testing::LoneServer, private ClientGate {
 protected:
  enum class Way : uint8_t { tcp, tls, shm };

  static SharedKey secret(std::string_view name) { return SharedKey(sha256(name)); }
  static ClientKey issued() { return {secret("client"), public_key_of(secret("server"))}; }

  void SetUp() override {
    server_keys_.allow_client_tls();
    make(Mode::automatic, size_t{32} << 20, {.keys = &server_keys_});
    server->set_client_gate(this);
    tls_listener_ = *tcp::TcpListener::open(*host->tcp, *server, Address::loopback(0), Tls::required);
    shm_listener_ = *shm::ShmListener::open(*host->shm, *server, address);
    host->start_thread();
  }
  Task<void> close_others() override {
    co_await tls_listener_->close();
    co_await shm_listener_->close();
  }
  void forget_others() override {
    tls_listener_.reset();
    shm_listener_.reset();
  }

  // Empty, or the error.
  std::string call(const ClientKey& key, Way way) {
    client_keys_.set_client(std::make_shared<const ClientKey>(key));
    return host->run(&echo, this, way);
  }
  static Task<std::string> echo(ClientKeys* self, Way way) {
    Channel channel(*self->host->reactor, self->host->metrics, self->connector(way), {.keys = &self->client_keys_});
    Result<void> done = co_await channel.wait_attempt();
    if (done) {
      const auto reply = co_await channel.call<testing::Echo>({.meta = {41, 0}});
      if (!reply) done = reply.error();
      EXPECT_TRUE(!reply || reply->meta.number == 42);
    }
    co_await channel.close();
    co_return done ? "" : done.error().to_string();
  }

  SharedKey server_secret = secret("server");
  Result<void> admission;

 private:
  std::unique_ptr<Connector> connector(Way way) {
    if (way == Way::tcp) return std::make_unique<tcp::TcpConnector>(*host->tcp, address);
    if (way == Way::shm) return std::make_unique<shm::ShmConnector>(*host->shm, address);
    return std::make_unique<tcp::TlsConnector>(*host->tcp, tls_keys_, Address::loopback(tls_listener_->port()));
  }
  Result<SharedKey> find(const PublicKey& client, Time /*since*/) override {
    if (client != public_key_of(secret("client"))) return Error(Errc::unauthenticated, "unknown key");
    return server_secret;
  }
  Task<Result<void>> admit(const PublicKey& /*client*/, ClientCall& /*call*/, CallContext& context) override {
    co_await context.loop.yield();
    co_return admission;
  }

  KeyRing server_keys_{{secret("cluster")}};
  KeyRing client_keys_{{secret("cluster")}};
  const KeyRing tls_keys_{{client_tls_key()}};
  std::unique_ptr<tcp::TcpListener> tls_listener_;
  std::unique_ptr<shm::ShmListener> shm_listener_;
};

TEST_F(ClientKeys, TheGateDecidesAboutKeysAndCalls) {
  for (const Way way : {Way::tcp, Way::tls}) {
    admission = {};
    EXPECT_EQ(call(issued(), way), "");
    EXPECT_THAT(call({server_secret, issued().server}, way), HasSubstr("unknown key"));
    admission = Error(Errc::permission_denied, "foreign data");
    EXPECT_THAT(call(issued(), way), HasSubstr("foreign data"));
  }
}

TEST_F(ClientKeys, SharedMemoryIsRefused) { EXPECT_THAT(call(issued(), Way::shm), HasSubstr("only over TCP")); }

TEST_F(ClientKeys, AHolderOfTheSameKeyIsNoServer) {
  server_secret = issued().secret;
  EXPECT_THAT(call(issued(), Way::tls), HasSubstr("impostor"));
}

TEST_F(ClientKeys, TheirTlsKeyCarriesNoProofOfTheClusterKey) {
  ClientKeys* self = this;
  EXPECT_EQ(host->run(&echo, self, Way::tcp), "");
  EXPECT_THAT(host->run(&echo, self, Way::tls), HasSubstr("not_authenticated"));
}

TEST(ClientKeySignature, FitsOneRoleAndOneChannel) {
  const SharedKey key(sha256("key"));
  const auto transcript = [](std::string_view binding) {
    return signed_transcript(sha256("hello"), sha256("nonce"), binding);
  };
  const Signature signature = sign_handshake(Signer::client, key, transcript("a"));
  EXPECT_TRUE(verify_handshake(Signer::client, public_key_of(key), transcript("a"), signature));
  EXPECT_FALSE(verify_handshake(Signer::server, public_key_of(key), transcript("a"), signature));
  EXPECT_FALSE(verify_handshake(Signer::client, public_key_of(key), transcript("b"), signature));
  EXPECT_FALSE(verify_handshake(Signer::client, public_key_of(key), transcript("a"), std::span(signature).first(63)));
}

TEST(ClientKeyFile, HasExactlyOneKey) {
  const std::string text = ClientKey{SharedKey(sha256("key")), sha256("server"), true}.text();
  EXPECT_EQ(parse_credentials(text + "\r\n", "f")->client->text(), text);
  EXPECT_EQ(parse_credentials(text.substr(0, text.size() - 1), "f").code(), Errc::invalid_argument);
  EXPECT_EQ(parse_credentials(text + "\n" + text, "f").code(), Errc::invalid_argument);
}

}  // namespace
}  // namespace cairn::srpc
