// Users, bucket settings, encryption keys and webhooks, against the real object store.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "admin/serving/audit.h"
#include "admin/testing/api_test_base.h"
#include "control/pools.h"
#include "object/store.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;
using testing::Not;

constexpr const char* kUserPolicy = R"({"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}})";
constexpr const char* kPublicPolicy =
    R"({"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "*"}})";

Task<Result<object::ObjectInfo>> put_empty_object(object::Store* store, std::string bucket, std::string key) {
  CO_TRY(auto writer, co_await store->put(std::move(bucket), std::move(key), {}));
  object::Writer::Commit commit{.etag = "0"};
  co_return co_await writer->commit(std::move(commit));
}

class ObjectRoutesTest : public ApiTest {
 protected:
  ObjectRoutesTest() {
    called_ = &store_api_;
    EXPECT_EQ(post("/v1/users", {{"name", "alice"}, {"access_key", "alice-key"}}).status, 201);
    EXPECT_EQ(post("/v1/buckets", {{"name", "photos"}, {"user", "alice"}}).status, 201);
  }
  ~ObjectRoutesTest() override { world_.loop.run(&object::Store::close, &store_); }

  Response post(std::string path, const json& body) { return call("POST", std::move(path), body.dump()); }
  json get(std::string path) { return json::parse(call("GET", std::move(path)).body); }
  Result<object::ObjectInfo> put(std::string bucket, std::string key) {
    return world_.loop.run(&put_empty_object, &store_, std::move(bucket), std::move(key));
  }
  // Changes what only S3 can change.
  object::BucketPtr edit_photos(const std::function<void(object::BucketInfo&, object::BucketConfig&)>& edit) {
    object::ObjectStore::BucketEdit apply = [&](object::BucketInfo& info, object::BucketConfig& config) {
      edit(info, config);
      return Result<void>();
    };
    return *world_.loop.run(&object::Store::update_bucket, &store_, std::string("photos"), std::move(apply),
                            object::CallContext{});
  }

  object::Store store_{{world_.loop, world_.client, world_.pool, world_.registry, world_.wall},
                       {.owner = Id128{{1}}, .life = Id128{{2}}}};
  Api store_api_{{node_, store_, world_.loop, wall_clock_, rng_, world_.client}, "token"};
};

TEST_F(ObjectRoutesTest, AUserIsCreatedWithAKeyOrNotAtAll) {
  const json bob = json::parse(post("/v1/users", {{"name", "bob"}, {"email", "Bob@example.org"}}).body);
  EXPECT_EQ(bob["user"], "bob");
  EXPECT_EQ(get("/v1/users/bob")["keys"], json::array({bob["access_key"]}));
  EXPECT_THAT(get("/v1/users/bob").dump(), Not(HasSubstr(bob["secret_key"].get<std::string>())));
  for (const json& taken :
       {json{{"name", "bob"}}, json{{"name", "admin"}}, json{{"name", "eve"}, {"access_key", "alice-key"}},
        json{{"name", "eve"}, {"email", "bob@EXAMPLE.org"}}}) {
    EXPECT_EQ(outcome(post("/v1/users", taken)), "409 already_exists") << taken;
  }
  for (const json& wrong :
       {json::object(), json{{"name", "a:b"}}, json{{"name", "-a"}}, json{{"name", std::string(65, 'a')}},
        json{{"name", "eve"}, {"secret_key", "short"}}, json{{"name", "eve"}, {"display_name", "a\nb"}}}) {
    EXPECT_EQ(outcome(post("/v1/users", wrong)), "400 invalid_argument") << wrong;
  }
  EXPECT_EQ(get("/v1/users")["users"].size(), 3u);
  EXPECT_EQ(get("/v1/keys")["keys"].size(), 2u);
}

TEST_F(ObjectRoutesTest, OnlyAKeyWithoutAUserIsTheAdministrators) {
  EXPECT_EQ(call("POST", "/v1/keys").status, 400);
  EXPECT_EQ(json::parse(post("/v1/keys", {{"user", "admin"}}).body)["user"], "admin");
  const json key = json::parse(post("/v1/keys", {{"user", "alice"}, {"restricted", true}}).body);
  EXPECT_EQ(key["user"], "alice");
  EXPECT_EQ(key["restricted"], true);
  EXPECT_EQ(get("/v1/users/alice")["keys"].size(), 2u);
  for (const char* path : {"/v1/keys", "/v1/buckets/photos/owner"}) {
    EXPECT_EQ(outcome(post(path, {{"user", "nobody"}})), "404 not_found");
    EXPECT_EQ(outcome(post(path, {{"user", ""}})), "400 invalid_argument");
    EXPECT_EQ(outcome(post(path, {{"user", nullptr}})), "400 invalid_argument");
  }
  EXPECT_EQ(outcome(call("POST", "/v1/buckets/photos/owner")), "400 invalid_argument");
}

TEST_F(ObjectRoutesTest, TheAdministratorCannotBeRestrained) {
  EXPECT_EQ(post("/v1/keys", {{"user", "admin"}}).status, 201);
  EXPECT_EQ(call("DELETE", "/v1/users/admin").status, 400);
  EXPECT_EQ(post("/v1/users/admin/update", {{"disabled", true}}).status, 400);
  EXPECT_EQ(post("/v1/users/admin/quota", {{"bytes", 1}}).status, 400);
  EXPECT_EQ(post("/v1/users/admin/policy", {{"policy", kUserPolicy}}).status, 400);
  EXPECT_EQ(get("/v1/users/admin")["keys"].size(), 1u);
}

TEST_F(ObjectRoutesTest, AUserIsRemovedWithItsKeysOnceItOwnsNoBucket) {
  EXPECT_THAT(call("DELETE", "/v1/users/alice").body, HasSubstr("owns bucket 'photos'"));
  EXPECT_EQ(get("/v1/keys")["keys"].size(), 1u);
  EXPECT_EQ(post("/v1/buckets/photos/owner", {{"user", "admin"}}).status, 200);
  EXPECT_EQ(json::parse(call("DELETE", "/v1/users/alice").body)["deleted_keys"], json::array({"alice-key"}));
  EXPECT_TRUE(get("/v1/keys")["keys"].empty());
  EXPECT_EQ(outcome(call("DELETE", "/v1/users/alice")), "404 not_found");
}

TEST_F(ObjectRoutesTest, UsersAndKeysCanBeLimited) {
  const std::pair<const char*, json> limits[] = {
      {"/v1/users", {{"name", "bob"}, {"limited", true}}},
      {"/v1/users/alice/update", {{"limited", true}}},
      {"/v1/users/alice/policy", {{"policy", kUserPolicy}, {"limited", true}}},
      {"/v1/keys", {{"user", "admin"}, {"policy", kUserPolicy}}},
      {"/v1/migrate/minio/user", {{"name", "carol"}, {"secret_key", "long enough"}, {"dry_run", true}}}};
  for (const auto& [path, body] : limits) EXPECT_LT(post(path, body).status, 300) << path;
}

TEST_F(ObjectRoutesTest, ANewUserDoesNotInheritTheBucketsOfItsName) {
  edit_photos([](object::BucketInfo& info, object::BucketConfig&) { info.user = "gone"; });
  EXPECT_EQ(outcome(post("/v1/users", {{"name", "gone"}})), "409 condition_failed");
}

TEST_F(ObjectRoutesTest, AnUpdateKeepsWhatItDoesNotName) {
  post("/v1/users/alice/update", {{"disabled", true}, {"email", "a@example.org"}});
  post("/v1/users/alice/update", {{"display_name", "Alice"}, {"disabled", nullptr}});
  const json user = get("/v1/users/alice");
  EXPECT_EQ(user["disabled"], true);
  EXPECT_EQ(user["email"], "a@example.org");
  EXPECT_EQ(user["display_name"], "Alice");
  EXPECT_EQ(post("/v1/users/alice/update", {{"email", "a@example.org"}}).status, 200);
  EXPECT_EQ(outcome(post("/v1/users/nobody/update", {{"disabled", true}})), "404 not_found");
}

TEST_F(ObjectRoutesTest, QuotasKeepTheLimitThatIsNotNamed) {
  for (const std::string path : {"/v1/users/alice", "/v1/buckets/photos"}) {
    post(path + "/quota", {{"bytes", "1KiB"}});
    post(path + "/quota", {{"objects", 7}});
    for (const json& wrong : {json::object(), json{{"bytes", -1}}, json{{"bytes", "much"}}, json{{"objects", 1.5}},
                              json{{"objects", ~uint64_t{0}}}, json{{"size", 1}}}) {
      EXPECT_EQ(outcome(post(path + "/quota", wrong)), "400 invalid_argument") << path << wrong;
    }
    EXPECT_EQ(get(path)["quota"], (json{{"bytes", 1024}, {"objects", 7}})) << path;
    post(path + "/quota", {{"bytes", 0}});
    EXPECT_EQ(get(path)["quota"], (json{{"bytes", nullptr}, {"objects", 7}})) << path;
  }
}

TEST_F(ObjectRoutesTest, AnInvalidPolicyChangesNothing) {
  struct Case {
    const char* path;
    const char* valid;
    const char* of_other_kind;
  };
  for (const Case& one : {Case{"/v1/users/alice/policy", kUserPolicy, kPublicPolicy},
                          Case{"/v1/buckets/photos/policy", kPublicPolicy, kUserPolicy}}) {
    EXPECT_EQ(outcome(call("GET", one.path)), "404 not_found");
    EXPECT_EQ(post(one.path, {{"policy", one.valid}}).status, 200);
    for (const json& wrong : {json(""), json("{"), json(one.of_other_kind), json(std::string(10'000, '[')),
                              json(one.valid + std::string(access::kMaxPolicyBytes, ' ')), json::parse(one.valid)}) {
      EXPECT_EQ(outcome(post(one.path, {{"policy", wrong}})), "400 invalid_argument") << one.path;
    }
    EXPECT_EQ(get(one.path)["policy"], one.valid);
    EXPECT_EQ(call("DELETE", one.path).status, 200);
    EXPECT_EQ(outcome(call("GET", one.path)), "404 not_found");
  }
}

TEST_F(ObjectRoutesTest, ThePublicAccessBlockAndObjectLockAlsoBindTheAdministrator) {
  edit_photos([](object::BucketInfo&, object::BucketConfig& config) {
    config.public_access_block = access::PublicAccessBlock{.block_public_policy = true};
    config.versioning = object::Versioning::enabled;
    config.object_lock = true;
    config.default_retention = {.mode = object::LockMode::compliance, .days = 30};
  });
  EXPECT_EQ(outcome(post("/v1/buckets/photos/policy", {{"policy", kPublicPolicy}})), "409 condition_failed");
  EXPECT_EQ(outcome(post("/v1/buckets/photos/versioning", {{"versioning", "suspended"}})), "409 condition_failed");
  EXPECT_EQ(outcome(post("/v1/buckets/photos/versioning", {{"versioning", "off"}})), "400 invalid_argument");
  EXPECT_EQ(get("/v1/buckets/photos")["object_lock"],
            (json{{"enabled", true}, {"mode", "compliance"}, {"days", 30}, {"years", 0}}));
}

TEST_F(ObjectRoutesTest, UsageAndGrantsFollowTheOwner) {
  post("/v1/users", {{"name", "bob"}});
  post("/v1/buckets", {{"name", "films"}, {"user", "alice"}});
  post("/v1/buckets/photos/versioning", {{"versioning", "enabled"}});
  for (const char* bucket : {"photos", "photos", "films"}) ASSERT_TRUE(put(bucket, "key"));
  EXPECT_EQ(get("/v1/users/alice")["usage"]["objects"], 2);
  EXPECT_EQ(get("/v1/users/alice")["usage"]["versions"], 3);

  edit_photos([](object::BucketInfo&, object::BucketConfig& config) {
    config.acl = access::Acl{{.user = "alice", .permission = access::Permission::full_control}};
  });
  EXPECT_EQ(post("/v1/buckets/photos/owner", {{"user", "bob"}}).status, 200);
  EXPECT_EQ(get("/v1/users/alice")["buckets"], json::array({"films"}));
  EXPECT_EQ(get("/v1/users/bob")["usage"]["versions"], 2);
  EXPECT_EQ(edit_photos([](object::BucketInfo&, object::BucketConfig&) {})->rules.acl.at(0).user, "bob");
  EXPECT_THAT(post("/v1/buckets/none/owner", {{"user", "bob"}}).body, HasSubstr("no bucket 'none'"));
}

TEST_F(ObjectRoutesTest, EncryptionKeysShowOnlyTheirNames) {
  edit_photos([](object::BucketInfo&, object::BucketConfig& config) {
    config.encryption.mode = object::EncryptionMode::managed;
  });
  ASSERT_TRUE(put("photos", "creates the key of SSE-S3"));
  EXPECT_EQ(json::parse(post("/v1/kms/keys", {{"name", "payroll"}}).body), (json{{"name", "payroll"}}));
  EXPECT_EQ(outcome(post("/v1/kms/keys", {{"name", "payroll"}})), "409 already_exists");
  EXPECT_EQ(outcome(post("/v1/kms/keys", {{"name", ""}})), "400 invalid_argument");
  const json keys = get("/v1/kms/keys")["keys"];
  ASSERT_EQ(keys.size(), 1u);
  EXPECT_EQ(keys[0].size(), 3u);
  EXPECT_EQ(keys[0]["versions"], 1);
  EXPECT_EQ(outcome(call("DELETE", "/v1/kms/keys/")), "404 not_found");

  edit_photos([](object::BucketInfo&, object::BucketConfig& config) {
    config.encryption = {.mode = object::EncryptionMode::named_key, .key = "payroll"};
  });
  EXPECT_TRUE(put("photos", "with the key"));
  EXPECT_EQ(call("DELETE", "/v1/kms/keys/payroll").status, 409) << "it is the bucket's default key";
  edit_photos([](object::BucketInfo&, object::BucketConfig& config) { config.encryption = {}; });
  EXPECT_EQ(call("DELETE", "/v1/kms/keys/payroll").status, 200);
}

TEST_F(ObjectRoutesTest, WebhooksAreChecked) {
  for (const char* url : {"", "example.org/x", "file:///x", "http://", "http:///x", "http://:80/", "http://a/b c",
                          "http://a/\r\nX: y", "https://me:password@example.org/"}) {
    EXPECT_EQ(outcome(post("/v1/webhooks", {{"name", "hook"}, {"url", url}})), "400 invalid_argument") << url;
  }
  json body = {{"name", "hook"}, {"url", "https://example.org/a@b"}, {"token", "a\r\nX: y"}};
  EXPECT_EQ(outcome(post("/v1/webhooks", body)), "400 invalid_argument");
  body["token"] = "s3cr3t";
  EXPECT_EQ(json::parse(post("/v1/webhooks", body).body)["arn"], "arn:cairn:sqs::hook:webhook");
  EXPECT_EQ(outcome(post("/v1/webhooks", body)), "409 already_exists");
  EXPECT_EQ(get("/v1/webhooks")["webhooks"][0]["has_token"], true);
  EXPECT_THAT(get("/v1/webhooks").dump(), Not(HasSubstr("s3cr3t")));
  EXPECT_EQ(call("DELETE", "/v1/webhooks/hook").status, 200);
  EXPECT_EQ(outcome(call("DELETE", "/v1/webhooks/hook")), "404 not_found");
}

TEST(AuditLog, LongMembersLeaveRoomForTheName) {
  const json body = {{"labels", {{"a", std::string(4000, 'x')}}}, {"name", "db"}};
  EXPECT_THAT(describe_change({"POST", "/v1/volumes", "", "", body.dump()}, {.status = 201}),
              HasSubstr(R"(xxx...","name":"db"})"));
}

TEST(AuditLog, HasNoCredentialOfAWebhook) {
  for (const char* url : {"https://example.org/s3cr3t", "https://example.org?s3cr3t"}) {
    const json body = {{"name", "hook"}, {"url", url}, {"token", "s3cr3t"}};
    const std::string line = describe_change({"POST", "/v1/webhooks", "", "", body.dump()}, {.status = 201});
    EXPECT_THAT(line, HasSubstr("https://example.org"));
    EXPECT_THAT(line, Not(HasSubstr("s3cr3t")));
  }
}

}  // namespace
}  // namespace cairn::admin
