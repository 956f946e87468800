// Requests that are sent again: with an Idempotency-Key, or with "idempotent".
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/requests/keyed_request.h"
#include "admin/testing/api_test_base.h"
#include "object/store.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;

class RepetitionTest : public ApiTest {
 protected:
  using Cluster = client::MemoryClient;

  RepetitionTest() { called_ = &real_api_; }
  ~RepetitionTest() override { world_.loop.run(&object::Store::close, &real_store_); }

  Response keyed(std::string path, const json& body, std::string key, std::string token = "Bearer token") {
    return world_.loop.run(&Api::handle, called_,
                           Request{.method = "POST",
                                   .path = std::move(path),
                                   .query = "",
                                   .authorization = std::move(token),
                                   .body = body.dump(),
                                   .idempotency_key = std::move(key)});
  }
  Response again(const std::string& path, json body) {
    body["idempotent"] = true;
    return call("POST", path, body.dump());
  }
  size_t count(const std::string& kind) { return json::parse(call("GET", "/v1/" + kind).body)[kind].size(); }

  object::Store real_store_{{world_.loop, world_.client, world_.pool, world_.registry, world_.wall},
                            {.owner = Id128{{1}}, .life = Id128{{2}}}};
  Api real_api_{{node_, real_store_, world_.loop, wall_clock_, rng_, world_.client}, "token"};
};

TEST_F(RepetitionTest, AKeyedRequestGetsItsSecretAgain) {
  const std::vector<std::tuple<std::string, json, std::string>> cases = {
      {"users", {{"name", "alice"}}, "secret_key"},
      {"keys", {{"user", "alice"}}, "secret_key"},
      {"tokens", {{"name", "ci"}, {"role", "viewer"}}, "token"}};
  for (const auto& [kind, body, member] : cases) {
    const size_t before = count(kind);
    const Response first = keyed("/v1/" + kind, body, kind);
    ASSERT_EQ(first.status, 201) << first.body;
    wall_clock_.now_unix_ns += 1000;
    const Response second = keyed("/v1/" + kind, body, kind);
    EXPECT_EQ(second.status, 201);
    EXPECT_EQ(second.body, first.body);
    EXPECT_EQ(count(kind), before + 1);
    for (const auto& [key, value] : world_.client.contents(world_.client.system_group()))
      EXPECT_FALSE(key.starts_with("T/") && value.contains(json::parse(first.body)[member].get<std::string>()));
  }
}

TEST_F(RepetitionTest, AKeyedRequestCreatesOneWhicheverBatchFails) {
  size_t made = 0;
  for (const auto fault : {Cluster::Fault::lose_call, Cluster::Fault::lose_reply, Cluster::Fault::delay}) {
    for (int failing = 1; failing <= 3; ++failing) {
      const std::string name = fmt::format("t{}", ++made);
      for (const auto& [path, body] : {std::pair("/v1/tokens", json{{"name", name}, {"role", "viewer"}}),
                                       std::pair("/v1/keys", json{{"user", "admin"}, {"note", name}})}) {
        world_.client.set_fault_hook([fault, failing, batches = 0](Cluster::Operation operation) mutable {
          return operation == Cluster::Operation::kv_batch && ++batches == failing ? fault : Cluster::Fault::none;
        });
        (void)keyed(path, body, path + name);
        world_.client.set_fault_hook({});
        const Response repeated = keyed(path, body, path + name);
        ASSERT_EQ(repeated.status, 201) << path << failing << repeated.body;
        if (const std::string token = json::parse(repeated.body).value("token", ""); !token.empty()) {
          EXPECT_EQ(call("GET", "/v1/status", "", "Bearer " + token).status, 200);
        }
      }
      EXPECT_EQ(count("tokens"), made);
      EXPECT_EQ(count("keys"), made);
    }
  }
}

TEST_F(RepetitionTest, AKeyRevealsAndRevivesNoOtherSecret) {
  const json body = {{"name", "ci"}, {"role", "viewer"}};
  const std::string other = new_token({{"name", "other"}, {"role", "administrator"}});
  ASSERT_EQ(keyed("/v1/tokens", body, "k").status, 201);
  EXPECT_EQ(outcome(keyed("/v1/tokens", body, "k", other)), "409 already_exists");
  EXPECT_EQ(outcome(keyed("/v1/tokens", body, "l")), "409 already_exists");
  EXPECT_THAT(keyed("/v1/keys", json{{"user", "admin"}}, "k").body, HasSubstr("was used for another path or body"));
  ASSERT_EQ(call("DELETE", "/v1/tokens/ci").status, 200);
  EXPECT_THAT(keyed("/v1/tokens", body, "k").body, HasSubstr("has been removed"));
  EXPECT_EQ(count("tokens"), 1U);
  EXPECT_EQ(outcome(keyed("/v1/keys", json{{"user", "admin"}}, "a b")), "400 invalid_argument");
  EXPECT_THAT(keyed("/v1/targets", {{"name", "t"}}, "m").body, HasSubstr("idempotent"));
}

TEST_F(RepetitionTest, KeysExpireAndAreErased) {
  const Response first = keyed("/v1/keys", json{{"user", "admin"}}, "k");
  for (const char* key : {"l", "m", "n"}) ASSERT_EQ(keyed("/v1/keys", json{{"user", "admin"}}, key).status, 201);
  wall_clock_.now_unix_ns += KeyedRequest::kLifetime.ns;
  EXPECT_NE(json::parse(keyed("/v1/keys", json{{"user", "admin"}}, "k").body)["secret_key"],
            json::parse(first.body)["secret_key"]);
  EXPECT_LT(std::ranges::count_if(world_.client.contents(world_.client.system_group()),
                                  [](const auto& item) { return item.first.starts_with("T/request/"); }),
            4);
}

TEST_F(RepetitionTest, AnIdempotentCreateSucceedsOnlyForWhatItAsksFor) {
  const json labels = {{"owner", "me"}};
  const json other_labels = {{"labels", {{"owner", "you"}}}};
  const std::vector<std::tuple<std::string, json, std::vector<json>>> cases = {
      {"/v1/volumes",
       {{"name", "v"}, {"bytes", 4000}, {"target", nullptr}, {"labels", labels}},
       {{{"bytes", 8192}}, {{"block_bytes", 4096}}, {{"target", "default"}}, {{"clone_of", "v"}}, other_labels}},
      {"/v1/snapshots", {{"volumes", {"v"}}, {"name", "s"}, {"labels", labels}}, {other_labels}},
      {"/v1/volumes", {{"name", "c"}, {"source", "v@s"}}, {{{"source", "v@t"}}, {{"bytes", 512}}}},
      {"/v1/targets", {{"name", "t"}, {"closed", true}, {"labels", labels}}, {{{"closed", false}}, other_labels}},
      {"/v1/targets/t/attach", {{"volume", "v"}, {"exclusive", true}}, {{{"exclusive", false}}, {{"number", 9}}}},
      {"/v1/buckets", {{"name", "photos"}}, {{{"user", "alice"}}}}};
  ASSERT_EQ(call("POST", "/v1/users", R"({"name": "alice"})").status, 201);
  for (const auto& [path, body, changes] : cases) {
    const Response first = again(path, body);
    ASSERT_EQ(first.status, path.ends_with("attach") ? 200 : 201) << first.body;
    const Response second = again(path, body);
    EXPECT_EQ(second.status, 200) << path;
    EXPECT_EQ(second.body, first.body);
    EXPECT_EQ(outcome(call("POST", path, body.dump())), "409 already_exists") << path;
    for (const json& change : changes) {
      json other = body;
      other.update(change);
      EXPECT_EQ(outcome(again(path, other)), "409 already_exists") << other;
    }
  }
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(outcome(again("/v1/targets/t/detach", {{"volume", "v"}})), "200 ");
    EXPECT_EQ(outcome(again("/v1/targets/t/expel", {{"host", "iqn.h"}})), "200 ");
  }
  EXPECT_EQ(outcome(again("/v1/targets/none/detach", {{"volume", "v"}})), "404 not_found");
  EXPECT_EQ(outcome(again("/v1/targets/t/detach", json::object())), "400 invalid_argument");
}

}  // namespace
}  // namespace cairn::admin
