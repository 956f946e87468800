// What drivers need of volumes and targets: labels, ids, clones, exclusive attachments and closed targets.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/requests/input.h"
#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;

class ProvisioningTest : public ApiTest {
 protected:
  json get(const std::string& path) { return json::parse(call("GET", path).body); }
  std::string post(const std::string& path, const json& body) { return outcome(call("POST", path, body.dump())); }
  void restart() {
    world_.stop();
    world_.start();
  }
  bool admits(const char* target, const char* host) {
    return world_.hosts[1]->targets().at(target)->admits(host, block::Origin::trusted);
  }
};

TEST_F(ProvisioningTest, NumbersMayHaveAFractionOfZero) {
  EXPECT_EQ(call("POST", "/v1/volumes", R"({"name": "v", "bytes": 1048576.0, "block_bytes": 4.096e3})").status, 201);
  EXPECT_EQ(get("/v1/volumes/v")["bytes"], 1048576);
  EXPECT_EQ(get("/v1/volumes/v")["block_bytes"], 4096);
  for (const double wrong : {0.5, -1.0, 0x1p53, 1e300}) EXPECT_FALSE(number_member({{"n", wrong}}, "n", 0)) << wrong;
  EXPECT_EQ(call("DELETE", "/v1/volumes/v?snapshots=True").status, 200);
}

TEST_F(ProvisioningTest, NullKeepsAHostsSecrets) {
  ASSERT_EQ(post("/v1/targets", {{"name", "default"}}), "201 ");
  const json host = {{"host", "iqn.h"}, {"secret", "open sesame!"}, {"target_secret", "close sesame"}};
  ASSERT_EQ(post("/v1/targets/default/admit", host), "200 ");
  ASSERT_EQ(post("/v1/targets/default/admit", {{"host", "iqn.h"}, {"secret", nullptr}, {"target_secret", nullptr}}),
            "200 ");
  EXPECT_EQ(get("/v1/targets/default")["hosts"][0]["has_secret"], true);
  EXPECT_EQ(get("/v1/targets/default")["hosts"][0]["has_target_secret"], true);
}

TEST_F(ProvisioningTest, LabelsAndClosedTargetsSurviveARestart) {
  ASSERT_TRUE(world_.create("v", 4096));
  const json labels = {{"a", "b"}};
  const std::vector<std::pair<std::string, json>> cases = {
      {"/v1/volumes", {{"name", "w"}, {"bytes", 512}, {"target", nullptr}, {"labels", labels}}},
      {"/v1/volumes/v/update", {{"labels", labels}}},
      {"/v1/snapshots", {{"volumes", {"v"}}, {"name", "s"}, {"labels", labels}}},
      {"/v1/snapshots/v@s/update", {{"labels", labels}}},
      {"/v1/targets", {{"name", "t"}, {"closed", true}}},
      {"/v1/targets", {{"name", "u"}, {"labels", labels}}},
      {"/v1/targets/default/update", {{"labels", labels}}},
      {"/v1/targets/default/update", {{"closed", true}}},
      {"/v1/targets/t/attach", {{"volume", "w"}, {"exclusive", true}}}};
  for (const auto& [path, body] : cases) EXPECT_LT(call("POST", path, body.dump()).status, 300) << path;
  const block::Catalog before = world_.manager->catalog();
  restart();
  EXPECT_TRUE(world_.manager->catalog() == before);
  for (const char* path : {"/v1/volumes/v", "/v1/volumes/w", "/v1/snapshots/v@s", "/v1/targets/u"})
    EXPECT_EQ(get(path)["labels"], labels) << path;
}

TEST_F(ProvisioningTest, LabelsAreMergedAndLimited) {
  ASSERT_TRUE(world_.create("v", 4096));
  const auto update = [&](const json& labels) { return post("/v1/volumes/v/update", {{"labels", labels}}); };
  const std::string longest(256, 'x');
  EXPECT_EQ(update({{"csi.io/name", longest}, {"b", "1"}, {"c", ""}}), "200 ");
  EXPECT_EQ(update({{"b", nullptr}, {"d", "2"}}), "200 ");
  json many;
  json large;
  for (int i = 0; i < 30; ++i) many[std::to_string(i)] = "";
  for (int i = 0; i < 15; ++i) large[std::to_string(i)] = longest;
  for (const json& wrong :
       {json{{"a", longest + "x"}}, json{{"a=b", ""}}, json{{"", ""}}, json{{"a", 1}}, json("a"), many, large})
    EXPECT_EQ(update(wrong), "400 invalid_argument") << wrong;
  EXPECT_EQ(get("/v1/volumes/v")["labels"], (json{{"csi.io/name", longest}, {"c", ""}, {"d", "2"}}));
}

TEST_F(ProvisioningTest, AnIdFollowsItsVolumeAndNotItsName) {
  ASSERT_TRUE(world_.create("v", 4096));
  const std::string id = "id:" + get("/v1/volumes/v")["id"].get<std::string>();
  ASSERT_EQ(post("/v1/volumes/" + id + "/rename", {{"name", "w"}}), "200 ");
  ASSERT_TRUE(world_.create("v", 512));
  EXPECT_EQ(get("/v1/volumes/" + id)["name"], "w");
  EXPECT_EQ(post("/v1/snapshots", {{"volumes", json::array({"w", id})}, {"name", "s"}}), "400 invalid_argument");
  EXPECT_EQ(json::parse(call("DELETE", "/v1/volumes/" + id).body)["deleted"], "w");
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/" + id)), "404 not_found");
  EXPECT_EQ(get("/v1/volumes/v")["bytes"], 512);
}

TEST_F(ProvisioningTest, ACloneOfAVolumeKeepsItsMomentAndOutlivesIt) {
  const std::string old_data(512, 'o');
  const std::string new_data(512, 'n');
  ASSERT_TRUE(world_.create("v", 1 << 20));
  for (const uint64_t offset : {0U, 512U}) ASSERT_TRUE(world_.write("v", offset, old_data));
  ASSERT_EQ(post("/v1/volumes", {{"name", "c"}, {"clone_of", "v"}}), "201 ");
  EXPECT_EQ(get("/v1/volumes/c")["source"], "v");
  ASSERT_TRUE(world_.write("v", 0, new_data, 1));
  ASSERT_TRUE(world_.write("c", 512, new_data));
  EXPECT_EQ(*world_.read("v", 0, 1024), new_data + old_data);
  EXPECT_EQ(*world_.read("c", 0, 1024), old_data + new_data);
  ASSERT_EQ(call("DELETE", "/v1/volumes/v").status, 200);
  ASSERT_TRUE(world_.loop.run_until([&] { return world_.manager->layers_to_clean() == 0; }));
  restart();
  EXPECT_EQ(*world_.read("c", 0, 1024), old_data + new_data);
  ASSERT_EQ(call("DELETE", "/v1/volumes/c").status, 200);
  EXPECT_TRUE(world_.loop.run_until([&] { return world_.client.chunks().empty(); }));
}

TEST_F(ProvisioningTest, AnExclusiveAttachmentIsTheOnlyOne) {
  ASSERT_TRUE(world_.create("v", 4096));
  ASSERT_EQ(post("/v1/targets", {{"name", "t"}}), "201 ");
  EXPECT_EQ(post("/v1/targets/t/attach", {{"volume", "v"}, {"exclusive", true}}), "409 condition_failed");
  ASSERT_EQ(post("/v1/targets/default/detach", {{"volume", "v"}}), "200 ");
  EXPECT_EQ(post("/v1/targets/t/attach", {{"volume", "v"}, {"exclusive", true}}), "200 ");
  restart();
  EXPECT_EQ(get("/v1/volumes/v")["targets"][0]["exclusive"], true);
  EXPECT_THAT(call("POST", "/v1/targets/default/attach", R"({"volume": "v"})").body,
              HasSubstr("is attached exclusively to target 't'"));
  ASSERT_EQ(post("/v1/targets/t/detach", {{"volume", "v"}}), "200 ");
  EXPECT_EQ(post("/v1/targets/t/attach", {{"volume", "v"}}), "200 ");
  EXPECT_EQ(post("/v1/targets/default/attach", {{"volume", "v"}}), "200 ");
}

TEST_F(ProvisioningTest, AClosedTargetStaysClosedWithoutHosts) {
  ASSERT_EQ(post("/v1/targets", {{"name", "t"}, {"closed", true}}), "201 ");
  EXPECT_FALSE(admits("t", "iqn.h"));
  ASSERT_EQ(post("/v1/targets/t/admit", {{"host", "iqn.h"}}), "200 ");
  EXPECT_TRUE(admits("t", "iqn.h"));
  ASSERT_EQ(post("/v1/targets/t/expel", {{"host", "iqn.h"}}), "200 ");
  ASSERT_EQ(post("/v1/targets/t/update", {{"labels", {{"a", "b"}}}}), "200 ");
  restart();
  EXPECT_FALSE(admits("t", "iqn.h"));
  ASSERT_EQ(post("/v1/targets/t/update", {{"closed", false}}), "200 ");
  EXPECT_TRUE(admits("t", "iqn.h"));
}

TEST_F(ProvisioningTest, ClosingATargetWaitsForItsWrites) {
  using Cluster = client::MemoryClient;
  ASSERT_TRUE(world_.create("v", 4096));
  world_.client.set_fault_hook([](Cluster::Operation operation) {
    const bool is_data = operation == Cluster::Operation::chunk_write || operation == Cluster::Operation::chunk_clone;
    return is_data ? Cluster::Fault::time_out : Cluster::Fault::none;
  });
  ASSERT_EQ(world_.write("v", 0, std::string(512, 'a')).code(), Errc::timed_out);
  for (int i = 0; i < 2; ++i) EXPECT_EQ(post("/v1/targets/default/update", {{"closed", true}}), "504 timed_out");
  EXPECT_FALSE(admits("default", "iqn.h"));
  world_.client.set_fault_hook({});
  EXPECT_EQ(post("/v1/targets/default/update", {{"closed", true}}), "200 ");
}

}  // namespace
}  // namespace cairn::admin
