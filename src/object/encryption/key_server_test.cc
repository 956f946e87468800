#include <gmock/gmock.h>

#include "object/key_server_control.h"
#include "object/testing/configured_test_fixture.h"

namespace cairn::object {
namespace {

// Each URL is a server that decrypts only its own ciphertexts. Faults: all fail from some call on, with any status.
// Like a standby, it refuses the first `lag_calls` calls after each login. It does not check credentials.
class FakeTransit final : public HttpCaller {
 public:
  Task<Result<Response>> call(Request request) override {
    if (calls_left-- <= 0) co_return Response{.status = failure_status};
    if (request.url.ends_with("/login")) {
      ++live_tokens;
      refusals_left = lag_calls;
      co_return Response{200, R"({"auth":{"client_token":"t"}})"};
    }
    if (refusals_left-- > 0) co_return Response{.status = failure_status};
    if (request.url.ends_with("/revoke-self")) {
      --live_tokens;
      co_return Response{.status = 204};
    }
    const std::string host = request.url.substr(0, request.url.find("/v1/"));
    const size_t begin = request.body.find(':') + 2;
    const std::string value = request.body.substr(begin, request.body.size() - begin - 2);
    if (request.url.contains("/encrypt/")) {
      const std::string name = "vault:v1:" + std::to_string(plaintexts.size());
      plaintexts[host + name] = value;
      co_return Response{200, R"({"data":{"ciphertext":")" + name + R"("}})"};
    }
    if (host == lost || !plaintexts.contains(host + value)) co_return Response{.status = 400};
    co_return Response{200, R"({"data":{"plaintext":")" + plaintexts[host + value] + R"("}})"};
  }

  std::map<std::string, std::string> plaintexts;
  int calls_left = 10'000;
  int failure_status = 503;
  int lag_calls = 0;
  int refusals_left = 0;
  int live_tokens = 0;
  std::string lost;
};

class KeyServerTest : public ConfiguredTest {
 public:
  void SetUp() override {
    masters->set_caller(&transit);
    ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption.mode = EncryptionMode::managed; }));
    ASSERT_TRUE(run(&MasterKeys::create, masters, std::string("named"), CallContext{}));
    write("old", "old");
  }
  Result<void> set_server(const char* url) {
    const TransitSettings settings{.url = url, .transit_key = "k", .secret = "t"};
    return run(&KeyServerControl::set, &server, settings, false);
  }
  Result<void> remove_server(bool allow_unreadable = false) {
    return run(&KeyServerControl::remove, &server, allow_unreadable);
  }
  KeyServerStatus status() { return run(&KeyServerControl::status, &server).value(); }
  Result<std::string> read_uncached(const char* key) {
    loop.run_for(kUnwrappedKeyLease);
    return body_of(key);
  }
  // Lets the key server fail at each call in turn, until the change succeeds. Returns how often that left it
  // unfinished.
  int interrupt(const std::function<Result<void>()>& change) {
    int unfinished = 0;
    for (int calls = 0; calls < 100; ++calls) {
      transit.calls_left = calls;
      const Errc code = change().code();
      transit.calls_left = 10'000;
      EXPECT_EQ(read_uncached("old"), "old") << calls;
      if (code == Errc::ok) break;
      EXPECT_EQ(code, Errc::unavailable);
      unfinished += status().is_unfinished() ? 1 : 0;
    }
    EXPECT_FALSE(status().is_unfinished());
    return unfinished;
  }

  FakeTransit transit;
  MasterKeys* masters = &store->directory().master_keys();
  KeyServerControl server{*masters, {}};
};

TEST_F(KeyServerTest, AKeyThatWasStoredUnwrappedGetsANewVersion) {
  const KeyVersion exposed = status().keys.front().versions.front();
  ASSERT_TRUE(set_server("https://a"));
  EXPECT_THAT(try_write("new", "new").value().encryption.key_version,
              ::testing::AllOf(::testing::Ne(uint64_t{0}), ::testing::Ne(exposed.id)));
  for (const auto& [key, value] : world.client.contents(world.client.system_group()))
    EXPECT_FALSE(value.contains(exposed.plain)) << key;
  EXPECT_EQ(run(&MasterKeys::rotate, masters, std::string(), CallContext{}).value(), 3U);
  EXPECT_EQ(status().plain_keys(), 0U);
  EXPECT_EQ(read_uncached("new"), "new");
  EXPECT_EQ(read_uncached("old"), "old");
}

TEST_F(KeyServerTest, NoFailureLooksLikeAMissingKey) {
  ASSERT_TRUE(set_server("https://a"));
  ASSERT_EQ(body_of("old"), "old");
  transit.calls_left = 0;
  EXPECT_EQ(body_of("old"), "old");
  for (const int http_status : {200, 400, 403, 404, 503}) {
    transit.failure_status = http_status;
    EXPECT_EQ(read_uncached("old").code(), Errc::unavailable);
    EXPECT_EQ(try_write("new", "new").code(), Errc::unavailable);
    EXPECT_EQ(run(&MasterKeys::create, masters, std::string("more"), CallContext{}).code(), Errc::unavailable);
    EXPECT_EQ(remove_server().code(), Errc::unavailable);
    EXPECT_FALSE(status().is_unfinished());
  }
}

TEST_F(KeyServerTest, AnInterruptedChangeLosesNoKey) {
  EXPECT_GT(interrupt([&] { return set_server("https://a"); }), 0);
  EXPECT_GT(interrupt([&] { return set_server("https://b"); }), 0);
  EXPECT_EQ(status().plain_keys(), 0U);
  transit.lost = "https://a";
  write("new", "new");
  EXPECT_GT(interrupt([&] { return remove_server(); }), 0);
  transit.calls_left = 0;
  EXPECT_FALSE(status().server.has_value());
  EXPECT_EQ(read_uncached("new"), "new");
}

TEST_F(KeyServerTest, TheVersionsOfALostServerReturnWithIt) {
  ASSERT_TRUE(set_server("https://a"));
  transit.lost = "https://a";
  EXPECT_EQ(set_server("https://b").code(), Errc::unavailable);
  ASSERT_TRUE(remove_server(true));
  EXPECT_EQ(status().unreadable_keys(), 2U);
  write("new", "new");
  EXPECT_EQ(read_uncached("old").code(), Errc::unavailable);
  transit.lost.clear();
  ASSERT_TRUE(set_server("https://a"));
  EXPECT_EQ(status().unreadable_keys(), 0U);
  EXPECT_EQ(read_uncached("old"), "old");
  EXPECT_EQ(read_uncached("new"), "new");
}

TEST_F(KeyServerTest, OneProbeFindsAnyVersionThatTheServerRefuses) {
  ASSERT_TRUE(set_server("https://a"));
  KeyServerStatus current = status();
  const auto probe = +[](KeyServerControl* prober, KeyServerStatus* seen) { return prober->probe(*seen); };
  EXPECT_TRUE(run(probe, &server, &current));
  for (const MasterKey& key : current.keys) {
    for (const KeyVersion& version : key.versions) {
      std::string& known = transit.plaintexts.at("https://a" + version.ciphertext);
      const std::string saved = std::exchange(known, "");
      EXPECT_EQ(run(probe, &server, &current).code(), Errc::unavailable) << version.ciphertext;
      known = saved;
    }
  }
  current.server.reset();
  EXPECT_EQ(run(probe, &server, &current).code(), Errc::unavailable);
}

TEST_F(KeyServerTest, ATestWaitsForAStandbyAndLeavesNoToken) {
  const TransitSettings settings{.url = "https://a", .transit_key = "k", .role_id = "r", .secret = "s"};
  ASSERT_TRUE(run(&KeyServerControl::set, &server, settings, false));
  for (const int http_status : {403, 412}) {
    transit.failure_status = http_status;
    transit.live_tokens = 0;
    transit.lag_calls = 3;
    EXPECT_TRUE(run(&KeyServerControl::test, &server));
    EXPECT_EQ(transit.live_tokens, 0);
    transit.lag_calls = 100;
    EXPECT_EQ(run(&KeyServerControl::test, &server).code(), Errc::unavailable);
  }
}

TEST(MasterKeyTest, ABackupFillsGapsAndLeavesANewerVersionLast) {
  MasterKey key{.versions = {{.id = 1, .ciphertext = "lost", .unreadable = true}, {.id = 5, .ciphertext = "new"}}};
  const MasterKey saved{.versions = {{.id = 1, .plain = "first"}, {.id = 3, .plain = "second"}}};
  ASSERT_TRUE(key.take_versions(saved));
  ASSERT_EQ(key.versions.size(), 3U);
  EXPECT_EQ(key.versions[0].plain, "first");
  EXPECT_EQ(key.versions[1].plain, "second");
  EXPECT_EQ(key.versions[2].ciphertext, "new");
  EXPECT_FALSE(key.take_versions(saved));
}

TEST_F(KeyServerTest, RefusesBadUrls) {
  for (const char* url : {"", "a:8200", "http://a", "http://127.0.0.1.a", "https://u@a", "https://a/v1"})
    EXPECT_EQ(set_server(url).code(), Errc::invalid_argument) << url;
}

}  // namespace
}  // namespace cairn::object
