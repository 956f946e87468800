// Named tokens: their life, their storage, and what happens while it is unavailable.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/auth/authenticator.h"
#include "admin/serving/audit.h"
#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;

class TokenTest : public ApiTest {
 public:
  static Task<Result<void>> wait(Loop* loop, Duration time) { co_return co_await loop->sleep(time, {}); }

 protected:
  std::string ask(const std::string& path, const std::string& token) { return outcome(call("GET", path, "", token)); }
};

TEST_F(ApiTest, TheSchemeIgnoresCase) {
  for (const char* authorization : {"bearer token", "BEARER token", "Bearer   token"})
    EXPECT_EQ(call("GET", "/v1/status", "", authorization).status, 200) << authorization;
}

TEST_F(TokenTest, IsShownOnceAndStoredAsAHash) {
  const std::string token =
      new_token({{"name", "my_ci"}, {"role", "provisioner"}, {"scope", "ci-"}, {"valid_seconds", 2}});
  EXPECT_EQ(json::parse(call("GET", "/v1/identity", "", token).body),
            json::parse(R"({"name": "my_ci", "role": "provisioner", "scope": "ci-", "expires_unix_ns": 2000000042})"));
  const std::string secret = token.substr(token.rfind('_') + 1);
  ASSERT_EQ(secret.size(), 43U);
  for (const char* path : {"/v1/tokens", "/v1/tokens/my_ci"}) {
    EXPECT_THAT(call("GET", path).body, testing::AllOf(HasSubstr("my_ci"), testing::Not(HasSubstr(secret))));
  }
  for (const auto& [key, value] : world_.client.contents(world_.client.system_group()))
    EXPECT_FALSE((key + value).contains(secret));
  for (const std::string& wrong : {token + "x", token.substr(0, token.size() - 1), "Bearer cairn_other_" + secret})
    EXPECT_EQ(ask("/v1/identity", wrong), "401 unauthenticated");
}

TEST_F(TokenTest, Expires) {
  const std::string token = new_token({{"name", "a"}, {"role", "viewer"}, {"valid_seconds", 60}});
  wall_clock_.now_unix_ns += seconds(60).ns - 1;
  EXPECT_EQ(ask("/v1/status", token), "200 ");
  ++wall_clock_.now_unix_ns;
  EXPECT_EQ(ask("/v1/status", token), "401 unauthenticated");
  EXPECT_THAT(call("GET", "/v1/status", "", token).body, HasSubstr("token 'a' has expired"));
  EXPECT_EQ(json::parse(call("GET", "/v1/tokens/a").body)["expired"], true);
}

TEST_F(TokenTest, StaysRevokedWhenItsNameIsUsedAgain) {
  const std::string token = new_token({{"name", "a"}, {"role", "viewer"}});
  EXPECT_EQ(ask("/v1/status", token), "200 ");
  EXPECT_EQ(outcome(call("POST", "/v1/tokens", R"({"name": "a", "role": "operator"})")), "409 already_exists");
  EXPECT_EQ(call("DELETE", "/v1/tokens/a").status, 200);
  EXPECT_EQ(call("DELETE", "/v1/tokens/a").status, 404);
  EXPECT_EQ(ask("/v1/status", token), "401 unauthenticated");
  new_token({{"name", "a"}, {"role", "administrator"}});
  EXPECT_EQ(ask("/v1/status", token), "401 unauthenticated");
}

TEST_F(TokenTest, BadRequestsCreateNone) {
  for (const char* body :
       {R"({"name": "a"})", R"({"name": "a", "role": "root"})", R"({"role": "viewer"})",
        R"({"name": "a b", "role": "viewer"})", R"({"name": "..", "role": "viewer"})",
        R"({"name": "a", "role": "viewer", "scope": "x"})", R"({"name": "a", "role": "provisioner", "scope": ""})",
        R"({"name": "a", "role": "provisioner", "scope": "id:"})",
        R"({"name": "a", "role": "viewer", "valid_seconds": 0})",
        R"({"name": "a", "role": "viewer", "valid_seconds": 315360001})"}) {
    EXPECT_EQ(outcome(call("POST", "/v1/tokens", body)), "400 invalid_argument") << body;
  }
  EXPECT_EQ(json::parse(call("GET", "/v1/tokens").body)["tokens"], json::array());
}

TEST_F(TokenTest, WithoutTheStoreOnlyTheAdminTokenAndMonitoringGoOn) {
  const std::string known = new_token({{"name", "known"}, {"role", "administrator"}});
  const std::string unused = new_token({{"name", "unused"}, {"role", "viewer"}});
  const std::string revoked = new_token({{"name", "revoked"}, {"role", "viewer"}});
  for (const std::string& token : {known, revoked}) ASSERT_EQ(ask("/v1/status", token), "200 ");
  ASSERT_EQ(call("DELETE", "/v1/tokens/revoked").status, 200);
  ASSERT_EQ(ask("/v1/status", revoked), "401 unauthenticated");

  world_.client.set_leaderless({world_.client.system_group()});
  EXPECT_EQ(ask("/v1/config", "Bearer token"), "200 ");
  EXPECT_EQ(call("POST", "/v1/checkpoint").status, 200);
  EXPECT_EQ(ask("/v1/status", known), "200 ");
  EXPECT_EQ(ask("/metrics", known), "200 ");
  EXPECT_EQ(ask("/v1/status", known + "x"), "401 unauthenticated");
  EXPECT_EQ(ask("/v1/config", known), "503 unavailable");
  EXPECT_EQ(outcome(call("POST", "/v1/checkpoint", "", known)), "503 unavailable");
  EXPECT_EQ(ask("/v1/status", unused), "503 unavailable");
  EXPECT_EQ(ask("/v1/status", revoked), "503 unavailable");
  ASSERT_TRUE(world_.loop.run(&TokenTest::wait, &world_.loop, Authenticator::kRememberTime));
  EXPECT_EQ(ask("/v1/status", known), "503 unavailable");
}

TEST(AuditLog, NamesTheTokenAndNotWhatTheClientClaims) {
  Request request{
      .method = "DELETE", .path = "/v1/volumes/a", .query = "", .authorization = "", .peer = "p", .user = "eve"};
  request.principal = Principal{.name = "ci"};
  EXPECT_EQ(describe_change(request, {}), "token ci at p: DELETE /v1/volumes/a: done (200)");
  request.principal = Principal{};
  request.user = "token ci";
  EXPECT_EQ(describe_change(request, {}), "user token ci at p: DELETE /v1/volumes/a: done (200)");
}

}  // namespace
}  // namespace cairn::admin
