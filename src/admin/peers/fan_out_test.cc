// Requests for other nodes. Each of those is played by the fixture's own API.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/forwarding/packed_fields.h"
#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

class AllNodesTest : public ApiTest, private NodeForwarder, private VolumeForwarder {
 protected:
  AllNodesTest() {
    map_.nodes = {{.id = Id128{{1}}, .name = "one", .address = "a:1"},
                  {.id = Id128{{2}}, .name = "two", .address = "a:2"},
                  {.id = Id128{{3}}, .name = "silent", .address = "a:3"}};
    called_ = &front_api_;
  }
  int status_of_forwarded(std::string_view method, std::string_view path, std::string_view credential) {
    const std::string response =
        world_.loop.run(&Api::answer_forwarded, &api_, pack_fields({method, path, "", credential, ""}));
    return std::stoi(unpack_fields(response, 3)->front());
  }

  std::vector<std::string> sent_;
  bool manager_steps_down_ = false;  // during the next request

 private:
  const control::ClusterMap& map() const override { return map_; }
  Id128 own_node() const override { return map_.nodes[0].id; }
  Task<Result<std::string>> forward(control::NodeEntry node, std::string request, Duration /*timeout*/) override {
    if (node.name == "silent") co_return Error(Errc::unavailable, "it does not respond");
    sent_.push_back(request);
    co_return co_await api_.answer_forwarded(std::move(request));
  }
  bool forwards() const override { return true; }
  Task<Result<std::string>> forward(std::string request, bool /*read_only*/) override {
    if (std::exchange(manager_steps_down_, false)) co_return pack_fields({"503", "application/json", "{}"});
    co_return co_await api_.answer_forwarded(std::move(request));
  }
  std::string node_name(Id128 /*gateway*/) const override { return {}; }

  control::ClusterMap map_;
  Api front_api_{{.node = node_,
                  .objects = objects_,
                  .clock = world_.loop,
                  .wall_clock = wall_clock_,
                  .rng = rng_,
                  .client = world_.client,
                  .forwarder = this,
                  .nodes = this},
                 "token"};
};

TEST_F(AllNodesTest, AnyNodeRespondsForAllAndNamesTheSilent) {
  const std::string viewer = new_token({{"name", "v"}, {"role", "viewer"}});
  for (const auto& [path, member] :
       {std::pair("/v1/cluster/status", "health"), std::pair("/v1/cluster/devices", "devices"),
        std::pair("/v1/cluster/scrub", "passes")}) {
    const json answer = json::parse(call("GET", path, "", viewer).body);
    ASSERT_EQ(answer["nodes"].size(), 2U) << answer;
    EXPECT_EQ(answer["nodes"][1]["node_name"], "two");
    for (const json& node : answer["nodes"]) EXPECT_TRUE(node.contains(member)) << path;
    ASSERT_EQ(answer["silent"].size(), 1U);
    EXPECT_EQ(answer["silent"][0]["node_name"], "silent");
    EXPECT_EQ(answer["silent"][0]["error"]["message"], "it does not respond");
  }
  EXPECT_FALSE(node_.scrubbing);
  EXPECT_EQ(json::parse(call("POST", "/v1/cluster/scrub").body)["nodes"][1]["asked"], true);
}

TEST_F(AllNodesTest, ForwardingRaisesNoRole) {
  const std::string viewer = new_token({{"name", "v"}, {"role", "viewer"}});
  EXPECT_EQ(outcome(call("GET", "/v1/nodes/two/config", "", viewer)), "403 permission_denied");
  EXPECT_EQ(outcome(call("POST", "/v1/nodes/two/checkpoint", "", viewer)), "403 permission_denied");
  EXPECT_TRUE(sent_.empty());
  ASSERT_EQ(outcome(call("GET", "/v1/nodes/two/status", "", viewer)), "200 ");

  const std::string credential = unpack_fields(sent_.at(0), 5)->at(3);
  EXPECT_EQ(status_of_forwarded("GET", "/v1/status", credential), 200);
  EXPECT_EQ(status_of_forwarded("GET", "/v1/config", credential), 403);
  EXPECT_EQ(status_of_forwarded("GET", "/v1/status", "Bearer wrong"), 401);
  EXPECT_EQ(status_of_forwarded("GET", "/v1/status", credential + "x"), 400);
  // HTTP does not accept a delegated credential.
  EXPECT_EQ(outcome(call("GET", "/v1/status", "", credential)), "401 unauthenticated");
  ASSERT_EQ(outcome(call("GET", "/v1/nodes/two/config", "", "bearer  token")), "200 ");
  EXPECT_EQ(unpack_fields(sent_.back(), 5)->at(3), "Bearer token");
}

TEST_F(AllNodesTest, OnlyAReadIsRepeatedAtTheNextManager) {
  ASSERT_TRUE(world_.create("vm", 4096));
  manager_steps_down_ = true;
  EXPECT_EQ(call("DELETE", "/v1/volumes/vm").status, 503);
  manager_steps_down_ = true;
  EXPECT_EQ(call("GET", "/v1/volumes/vm").status, 200);
}

TEST_F(AllNodesTest, TheManagerAppliesTheScope) {
  ASSERT_TRUE(world_.create("other", 4096));
  const std::string token = new_token({{"name", "p"}, {"role", "provisioner"}, {"scope", "k8s-"}});
  EXPECT_EQ(outcome(call("DELETE", "/v1/volumes/other", "", token)), "403 permission_denied");
  EXPECT_EQ(json::parse(call("GET", "/v1/volumes", "", token).body)["volumes"], json::array());
}

}  // namespace
}  // namespace cairn::admin
