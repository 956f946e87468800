#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;

TEST_F(ApiTest, EverythingUnderV1AsksForTheToken) {
  for (const char* path : {"/v1/status", "/v1/config", "/v1/buckets", "/v1/keys", "/v1/nonsense"}) {
    for (const char* authorization :
         {"", "token", "Bearer ", "Bearer toke", "Bearer tokenn", "Basic token", "bearertoken", "Bearer TOKEN"}) {
      EXPECT_EQ(outcome(call("GET", path, "", authorization, true)), "401 unauthenticated") << path << authorization;
    }
  }
  EXPECT_EQ(outcome(call("PATCH", "/v1/keys", "", "", true)), "401 unauthenticated");
  EXPECT_EQ(call("GET", "/healthz", "", "").status, 200);
  EXPECT_EQ(call("GET", "/readyz", "", "").status, 200);
}

TEST_F(ApiTest, MetricsAreOpenOnLoopbackOnly) {
  EXPECT_TRUE(call("GET", "/metrics", "", "", true).body.starts_with("up 1\n"));
  EXPECT_EQ(outcome(call("GET", "/metrics", "", "", false)), "401 unauthenticated");
  EXPECT_EQ(call("GET", "/metrics", "", "Bearer token", false).status, 200);
}

TEST_F(ApiTest, PathsAndMethods) {
  const auto wrong = call("PUT", "/v1/keys");
  EXPECT_EQ(wrong.status, 405);
  EXPECT_EQ(wrong.allow, "GET, HEAD, POST");
  for (const char* path : {"/", "", "/v1", "/v1/", "/v2/status", "/v1/status/", "/v1/buckets/", "/v1/buckets/a/b"}) {
    EXPECT_EQ(outcome(call("GET", path)), "404 not_found") << path;
  }
  EXPECT_EQ(call("HEAD", "/v1/status").status, 200);
}

TEST_F(ApiTest, Devices) {
  const auto list = json::parse(call("GET", "/v1/devices").body);
  EXPECT_EQ(list["devices"][0]["path"], "/d0");
  EXPECT_EQ(list["devices"][0]["used_bytes"], 17);
  EXPECT_EQ(outcome(call("POST", "/v1/devices", R"({"path": "/dev/old"})")), "404 not_found");
  const auto added = call("POST", "/v1/devices", R"({"path": "/dev/new"})");
  EXPECT_EQ(added.status, 201);
  const std::string id = json::parse(added.body)["id"];
  EXPECT_EQ(id, FakeNode::kDevice.to_string());
  const std::string path = "/v1/devices/" + id;
  EXPECT_EQ(outcome(call("DELETE", path)), "409 condition_failed");
  EXPECT_EQ(outcome(call("DELETE", path + "?force=true")), "400 invalid_argument");
  EXPECT_EQ(json::parse(call("DELETE", path + "?lost=true").body)["lost_groups"], 3);
  EXPECT_EQ(json::parse(call("POST", path + "/drain").body)["draining"], true);
  EXPECT_EQ(json::parse(call("POST", path + "/drain", R"({"stop": true})").body)["draining"], false);
  EXPECT_EQ(outcome(call("POST", path + "/drain", R"({"stop": 1})")), "400 invalid_argument");
  EXPECT_EQ(json::parse(call("POST", path + "/check").body)["problems"][0], "old");
  EXPECT_EQ(call("POST", path + "/drain").status, 200);
  EXPECT_EQ(call("DELETE", path).status, 200);
  for (const char* wrong : {"/v1/devices/x/drain", "/v1/devices/x/check"}) {
    EXPECT_EQ(outcome(call("POST", wrong)), "400 invalid_argument") << wrong;
  }
  for (const char* wrong : {"/v1/devices//drain", "/v1/devices/drain", "/v1/devices/x/y/drain"}) {
    EXPECT_NE(call("POST", wrong).status, 200) << wrong;
  }
}

TEST_F(ApiTest, StatusAddsUp) {
  auto body = json::parse(call("GET", "/v1/status").body);
  EXPECT_EQ(body["health"], "ok");
  EXPECT_EQ(body["pools"][0]["total_bytes"], 80);
  EXPECT_EQ(body["pools"][0]["used_bytes"], 17);
  EXPECT_EQ(body["pools"][0]["available_bytes"], 80 - 17 - 10);
  EXPECT_EQ(body["store"]["disk_bytes"], 33);
  EXPECT_EQ(body["gateways"][0]["address"], "127.0.0.1:9000");
  node_.shard_health = "device_fenced: a write failed";
  body = json::parse(call("GET", "/v1/status").body);
  EXPECT_EQ(body["health"], "degraded");
  EXPECT_EQ(body["problems"][0], "device /d0, shard 1: device_fenced: a write failed");
}

TEST_F(ApiTest, StatusWithoutRedundancyShowsWhyRequestsFail) {
  cluster::Problem& problem = node_.health_in_status.problems.emplace_back();
  for (const char* code : {"data_lost", "objects_lost", "files_lost", "file_systems_lost", "file_systems_unreadable",
                           "bucket_index_lost", "volume_data_lost", "objects_unchecked", "nearly_full"}) {
    problem.code = code;
    EXPECT_EQ(json::parse(call("GET", "/v1/status").body)["health"], "degraded") << code;
  }
  problem.code = "other";
  EXPECT_EQ(json::parse(call("GET", "/v1/status").body)["warnings"].size(), 1u);
  problem.code = "nearly_full";
  node_.health_in_status.healthy = true;
  EXPECT_EQ(json::parse(call("GET", "/v1/status").body)["health"], "ok") << "it still takes writes";
}

TEST_F(ApiTest, WarnsBeforeItIsFull) {
  EXPECT_TRUE(json::parse(call("GET", "/v1/status").body)["warnings"].empty());
  node_.used = 57;  // of 70 that clients may use
  const auto body = json::parse(call("GET", "/v1/status").body);
  ASSERT_EQ(body["warnings"].size(), 1u);
  EXPECT_TRUE(body["warnings"][0].get<std::string>().starts_with("device /d0: 81 % of its space is in use"));
  EXPECT_EQ(body["health"], "ok");
  node_.used = 10;
  node_.store.nearly_full = true;
  node_.store.directory = "/data";
  const auto warning = json::parse(call("GET", "/v1/status").body)["warnings"][0].get<std::string>();
  EXPECT_TRUE(warning.starts_with("the file system of the data directory /data is nearly full")) << warning;
}

TEST_F(ApiTest, ScrubsWhenAsked) {
  EXPECT_EQ(json::parse(call("GET", "/v1/check/scrub").body)["asked"], false);
  EXPECT_EQ(json::parse(call("POST", "/v1/check/scrub").body)["asked"], true);
  const auto body = json::parse(call("GET", "/v1/check/scrub").body);
  EXPECT_EQ(body["asked"], true);
  EXPECT_EQ(body["damaged"], json::parse(R"([{"shard": 1, "chunk": "c1", "pages": [3, 4]}])"));
}

TEST_F(ApiTest, ReadinessAndMaintenance) {
  EXPECT_EQ(json::parse(call("POST", "/v1/check/orphans").body)["orphans"], 1);
  EXPECT_EQ(json::parse(call("POST", "/v1/check/lost").body)["names"][0]["key"], "cat");
  EXPECT_EQ(json::parse(call("POST", "/v1/check/lost").body)["names"][0]["version"], "v1");
  EXPECT_EQ(call("POST", "/v1/checkpoint").status, 200);
  EXPECT_EQ(json::parse(call("GET", "/v1/config").body)["settings"][0]["origin"], "--set");
  node_.state = Errc::device_fenced;
  EXPECT_EQ(call("GET", "/readyz").status, 503);
  EXPECT_EQ(outcome(call("POST", "/v1/checkpoint")), "500 device_fenced");
}

TEST_F(ApiTest, BucketsLiveAndDie) {
  EXPECT_EQ(call("POST", "/v1/buckets", R"({"name": "photos"})").status, 201);
  EXPECT_EQ(outcome(call("POST", "/v1/buckets", R"({"name": "photos"})")), "409 already_exists");
  EXPECT_EQ(json::parse(call("GET", "/v1/buckets").body)["buckets"].size(), 1u);
  for (int i = 0; i < 5; ++i) objects_.sizes["photos"]["key" + std::to_string(i)] = 10;
  const auto info = json::parse(call("GET", "/v1/buckets/photos?count=true").body);
  EXPECT_EQ(info["objects"], 5);
  EXPECT_EQ(info["bytes"], 50);
  EXPECT_FALSE(json::parse(call("GET", "/v1/buckets/photos").body).contains("objects"));
  EXPECT_EQ(outcome(call("GET", "/v1/buckets/photos?size=1")), "400 invalid_argument");
  EXPECT_EQ(outcome(call("DELETE", "/v1/buckets/photos")), "409 condition_failed");
  objects_.sizes.clear();
  EXPECT_EQ(call("DELETE", "/v1/buckets/photos").status, 200);
  EXPECT_EQ(outcome(call("DELETE", "/v1/buckets/photos")), "404 not_found");
  EXPECT_EQ(outcome(call("GET", "/v1/buckets/photos")), "404 not_found");
  objects_.outage = Errc::unavailable;
  EXPECT_EQ(outcome(call("GET", "/v1/buckets")), "503 unavailable");
  objects_.buckets["uncounted"] = {.name = "uncounted"};
  EXPECT_TRUE(json::parse(call("GET", "/v1/buckets/uncounted").body).at("usage").is_null());
  EXPECT_EQ(outcome(call("GET", "/v1/buckets/uncounted?count=true")), "503 unavailable");
  objects_.outage = Errc::no_space;
  EXPECT_EQ(outcome(call("POST", "/v1/buckets", R"({"name": "photos"})")), "507 no_space");
}

TEST_F(ApiTest, BucketNamesFollowTheRules) {
  const std::string long_name(64, 'a');
  for (const std::string name : {"", "ab", "Photos", "-abc", "abc-", ".abc", "a..b", "192.168.1.1", "a_b", "a b", "ä-b",
                                 "a/b", long_name.c_str()}) {
    EXPECT_EQ(outcome(call("POST", "/v1/buckets", json{{"name", name}}.dump())), "400 invalid_argument") << name;
  }
  for (const std::string name : {"abc", "a.b", "a-b-c", "1.2.3", "192.168.1.1a"}) {
    EXPECT_EQ(call("POST", "/v1/buckets", json{{"name", name}}.dump()).status, 201) << name;
  }
}

TEST_F(ApiTest, BadBodiesAreRefused) {
  const std::string big = R"({"name": ")" + std::string(kMaxBodyBytes, 'a') + "\"}";
  EXPECT_EQ(outcome(call("POST", "/v1/buckets", big)), "413 too_large");
  for (const char* body : {"{", "[]", "null", "7", R"({"name": 7})", R"({"name": "abc", "extra": 1})", "\xff\xfe",
                           R"({"name": "abc"} x)"}) {
    EXPECT_EQ(outcome(call("POST", "/v1/buckets", body)), "400 invalid_argument") << body;
  }
  EXPECT_EQ(call("POST", "/v1/buckets", std::string(R"({"name": "abc"})") + '\0' + "x").status, 400);
  // Nested a thousand deep: the parser must not run out of stack.
  EXPECT_EQ(outcome(call("POST", "/v1/buckets", std::string(30'000, '['))), "400 invalid_argument");
  EXPECT_TRUE(objects_.buckets.empty());
}

TEST_F(ApiTest, SecretsAreShownOnce) {
  const auto created = json::parse(call("POST", "/v1/keys", R"({"user": "admin", "note": "for backups"})").body);
  EXPECT_EQ(created["access_key"].get<std::string>().size(), 20u);
  EXPECT_EQ(created["secret_key"].get<std::string>().size(), 40u);
  EXPECT_EQ(created["created_unix_ns"], 42);
  const auto listed = call("GET", "/v1/keys").body;
  EXPECT_THAT(listed, HasSubstr("for backups"));
  EXPECT_THAT(listed, Not(HasSubstr(created["secret_key"].get<std::string>())));
  const std::string path = "/v1/keys/" + created["access_key"].get<std::string>();
  EXPECT_EQ(call("DELETE", path).status, 200);
  EXPECT_EQ(outcome(call("DELETE", path)), "404 not_found");
}

TEST_F(ApiTest, GivenKeysAreChecked) {
  EXPECT_EQ(
      call("POST", "/v1/keys", R"({"user": "admin", "access_key": "alice", "secret_key": "correct horse"})").status,
      400);
  EXPECT_EQ(
      call("POST", "/v1/keys", R"({"user": "admin", "access_key": "alice", "secret_key": "correct-horse"})").status,
      201);
  EXPECT_EQ(outcome(call("POST", "/v1/keys", R"({"user": "admin", "access_key": "alice"})")), "409 already_exists");
  for (const char* body : {R"({"access_key": "a/b"})", R"({"access_key": "ab"})", R"({"access_key": "a b c"})",
                           R"({"access_key": "alice2", "secret_key": "short"})", R"({"access_key": ["x"]})"}) {
    EXPECT_EQ(outcome(call("POST", "/v1/keys", body)), "400 invalid_argument") << body;
  }
  EXPECT_EQ(objects_.keys.size(), 1u);
  EXPECT_EQ(objects_.keys["alice"].secret_key, "correct-horse");
}

}  // namespace
}  // namespace cairn::admin
