#include "oidc/federation.h"

#include <cjose/jws.h>

#include <cstdlib>
#include <set>

#include "object/outside_users.h"
#include "object/testing/store_test_fixture.h"
#include "oidc/issuer.h"

namespace cairn::oidc {
namespace {

using nlohmann::json;

class Signer {
 public:
  std::string key_set() const {
    const std::unique_ptr<char, decltype(&std::free)> text(cjose_jwk_to_json(key_.get(), false, nullptr), &std::free);
    return std::string(R"({"keys": [{"kty": "oct", "k": "AAAA"}, )") + text.get() + "]}";
  }
  std::string sign(const json& claims, const char* type = "JWT") const {
    const std::string payload = claims.dump();
    cjose_header_t* const header = cjose_header_new(nullptr);
    cjose_header_set(header, CJOSE_HDR_ALG, CJOSE_HDR_ALG_ES256, nullptr);
    cjose_header_set(header, "typ", type, nullptr);
    cjose_jws_t* const jws =
        cjose_jws_sign(key_.get(), header, reinterpret_cast<const uint8_t*>(payload.data()), payload.size(), nullptr);
    const char* compact = "";
    EXPECT_TRUE(cjose_jws_export(jws, &compact, nullptr));
    std::string text = compact;
    cjose_jws_release(jws);
    cjose_header_release(header);
    return text;
  }

 private:
  std::shared_ptr<cjose_jwk_t> key_{cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, nullptr), &cjose_jwk_release};
};

// It is also the provider's server, which is either up or down.
class FederationTest : public object::StoreTest, public object::HttpCaller {
 public:
  FederationTest() {
    identity::Provider provider{.id = 1, .name = "corp", .suspend_after_seconds = 86'400, .signing_key = "key"};
    provider.settings = Settings{.issuer = "https://id.test", .client_id = "cairn"}.members().dump();
    const identity::CatalogStore::Edit edit = [&](const identity::Catalog&) -> Result<identity::Changes> {
      return identity::Changes{.groups = {{.id = 3, .name = "staff", .outside_id = provider.outside_id("staff")}},
                               .providers = {provider}};
    };
    EXPECT_TRUE(run(&identity::CatalogStore::change, &store->directory().catalog(), edit, client::CallContext{}));
  }

  Task<Result<Response>> call(Request request) override {
    ++calls;
    if (is_down) co_return Response{.status = 502};
    if (request.url == "https://id.test/keys") co_return Response{200, signer.key_set()};
    co_return Response{200, R"({"issuer": "https://id.test", "jwks_uri": "https://id.test/keys",
        "authorization_endpoint": "https://id.test/auth", "token_endpoint": "https://id.test/token"})"};
  }

  int64_t now_s() const { return wall.unix_ns() / seconds(1).ns; }
  std::string token_with(const json& changes = json::object()) const {
    json claims = {{"iss", "https://id.test"}, {"sub", "1"},           {"aud", "cairn"},
                   {"iat", now_s()},           {"exp", now_s() + 600}, {"groups", "staff"}};
    claims.merge_patch(changes);
    return signer.sign(claims);
  }
  Task<Result<Admission>> admit_text(std::string text) {
    CO_TRY(const Token token, Token::parse(text));
    co_return co_await federation.admit_person(token, {});
  }
  Result<Admission> admit(std::string text) { return run(&FederationTest::admit_text, this, std::move(text)); }
  Task<void> sleep_for(Duration time) { (void)co_await loop.sleep(time); }
  void let_pass(Duration time) { run(&FederationTest::sleep_for, this, time); }

  Signer signer;
  int calls = 0;
  bool is_down = false;
  const WallClock& wall = world.wall;
  Federation federation{loop, wall, *store, *this};
};

TEST_F(FederationTest, RefusesEachWrongClaim) {
  ASSERT_TRUE(admit(token_with()));
  for (const char* change : {R"({"iss": "https://id.test/"})", R"({"aud": ["other"]})", R"({"aud": {"a": "cairn"}})",
                             R"({"azp": "other"})", R"({"exp": 1})", R"({"exp": null})", R"({"nbf": 1e300})",
                             R"({"sub": ""})", R"({"sub": "a\nb"})", R"({"events": {}})"})
    EXPECT_EQ(admit(token_with(json::parse(change))).code(), Errc::unauthenticated) << change;
  const std::string token = token_with();
  const std::string symmetric = R"({"alg": "HS256"})";
  EXPECT_FALSE(Token::parse(to_base64url(std::as_bytes(std::span(symmetric))) + token.substr(token.find('.'))));
}

TEST_F(FederationTest, OnlyAnIdTokenOfThisClientProvesAPerson) {
  EXPECT_TRUE(admit(token_with(json::parse(R"({"aud": ["other", "cairn"], "azp": "cairn", "client_id": "cairn"})"))));
  for (const char* change : {R"({"aud": ["other", "cairn"]})", R"({"client_id": "other"})", R"({"cid": "other"})",
                             R"({"appid": "other"})", R"({"azp": 1})"})
    EXPECT_EQ(admit(token_with(json::parse(change))).code(), Errc::unauthenticated) << change;
  const Token token = Token::parse(token_with()).value();
  for (const char* type : {"at+jwt", "application/at+JWT"})
    EXPECT_EQ(admit(signer.sign(token.claims, type)).code(), Errc::unauthenticated) << type;
}

TEST_F(FederationTest, FetchesNewKeysAtALimitedRate) {
  const std::string old = token_with();
  ASSERT_TRUE(admit(old));
  signer = Signer();
  let_pass(Issuer::kFetchInterval);
  EXPECT_TRUE(admit(token_with()));
  for (int i = 0; i < 5; ++i) EXPECT_EQ(admit(old).code(), Errc::unauthenticated);
  EXPECT_EQ(calls, 4);
}

TEST_F(FederationTest, KeepsItsKeysDuringAnOutage) {
  ASSERT_TRUE(admit(token_with()));
  is_down = true;
  let_pass(Issuer::kFreshTime);
  EXPECT_TRUE(admit(token_with()));
  EXPECT_EQ(calls, 3);
  signer = Signer();
  EXPECT_EQ(admit(token_with()).code(), Errc::unavailable);
}

TEST_F(FederationTest, AnOlderTokenDoesNotBringGroupsBack) {
  const std::string older = token_with({{"iat", now_s() - 10}});
  ASSERT_TRUE(admit(older));
  EXPECT_EQ(admit(token_with({{"groups", "former"}})).code(), Errc::permission_denied);
  EXPECT_EQ(admit(older).code(), Errc::permission_denied);
}

TEST_F(FederationTest, OnlyAMemberOfALinkedGroupNeedsTheGroupsClaim) {
  const std::string without_groups = token_with({{"groups", nullptr}});
  EXPECT_FALSE(admit(without_groups).error().message().contains("lacks the claim"));
  ASSERT_TRUE(admit(token_with()));
  EXPECT_TRUE(admit(without_groups).error().message().contains("lacks the claim"));
}

TEST(OutsideNames, NeverBecomeTheNameOfAnother) {
  std::set<std::string> names;
  for (const char* wanted : {"财务", "运维", "ops-财务", "ops-运维", "ops-", "ops-_", "a/b", "a_b", "a=b"})
    EXPECT_TRUE(names.insert(object::encode_outside_name("corp", wanted)).second) << wanted;
  for (const std::string& name : names) EXPECT_TRUE(object::check_directory_name("", name)) << name;
  EXPECT_EQ(object::encode_outside_name("corp", "Domain Users"), "Domain_Users@corp");
}

TEST_F(FederationTest, ALoginThatChangesNothingOutdatesOlderTokensAndKeepsTheCaches) {
  const identity::CatalogStore::Edit edit = [](const identity::Catalog& catalog) -> Result<identity::Changes> {
    return identity::Changes{
        .groups = {{.id = 5, .name = "ops", .outside_id = catalog.provider_with(1)->outside_id("ops")}}};
  };
  ASSERT_TRUE(run(&identity::CatalogStore::change, &store->directory().catalog(), edit, client::CallContext{}));
  ASSERT_TRUE(admit(token_with({{"iat", now_s() - 20}})));
  const std::string unused = token_with({{"iat", now_s() - 10}, {"groups", json::array({"staff", "ops"})}});
  const std::string newer = token_with();
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(admit(newer));
  EXPECT_FALSE(world.client.contents(world.client.system_group()).contains(identity::kMembersRevisionKey));
  EXPECT_EQ(admit(unused).value().user->groups, identity::Ids{3});
}

TEST_F(FederationTest, LoginsCountWhileNobodyIsSuspended) {
  object::Directory* const directory = &store->directory();
  int64_t period_s = 0;
  const identity::CatalogStore::Edit set_period = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    identity::Provider provider = *catalog.provider_with(1);
    provider.suspend_after_seconds = period_s;
    return identity::Changes{.providers = {provider}};
  };
  ASSERT_TRUE(run(&identity::CatalogStore::change, &directory->catalog(), set_period, client::CallContext{}));
  ASSERT_TRUE(admit(token_with({{"iat", now_s() - 90'000}})));
  const std::string name = admit(token_with()).value().user->name;
  period_s = 86'400;
  ASSERT_TRUE(run(&identity::CatalogStore::change, &directory->catalog(), set_period, client::CallContext{}));
  EXPECT_TRUE(
      directory->is_active(*run(&object::Directory::find_user, directory, name, object::CallContext{}).value()));
}

TEST_F(FederationTest, ALoginEndsASuspension) {
  EXPECT_EQ(admit(token_with({{"iat", now_s() - 90'000}})).code(), Errc::permission_denied);
  EXPECT_TRUE(admit(token_with()));
}

TEST_F(FederationTest, APersonNeverBecomesAnotherUser) {
  object::Directory* const directory = &store->directory();
  ASSERT_TRUE(run(&object::Directory::add_user, directory, object::User{.name = "a_b@corp"}, object::CallContext{}));
  const object::UserPtr user = admit(token_with({{"preferred_username", "a b"}})).value().user;
  EXPECT_TRUE(user->name.starts_with("a_b-") && user->limited) << user->name;
  EXPECT_EQ(admit(token_with({{"preferred_username", "admin"}})).value().user->id, user->id);
  ASSERT_TRUE(run(&object::Directory::remove_user, directory, user->name, object::CallContext{}));
  EXPECT_EQ(admit(token_with({{"preferred_username", "admin"}})).value().user->name, "admin@corp");
}

TEST(OidcSettings, PlainHttpIsOnlyForThisMachine) {
  for (const char* url : {"https://id.test/a", "http://localhost:81/", "http://[::1]", "http://127.0.0.1:81"})
    EXPECT_TRUE(is_protected_url(url)) << url;
  for (const char* url :
       {"http://id.test", "http://localhost.test", "http://localhost:1@id.test", "https://", "javascript:1"})
    EXPECT_FALSE(is_protected_url(url)) << url;
}

}  // namespace
}  // namespace cairn::oidc
