// Holds openapi.json against the routes and their handlers. tests/e2e/test_admin_tokens.py holds it against responses.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <set>

#include "admin/forwarding/request_forwarder.h"
#include "admin/routing/route.h"
#include "admin/testing/api_test_base.h"
#include "base/typed_text.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

class DescriptionTest : public ApiTest {
 protected:
  void SetUp() override {
    const json description = json::parse(call("GET", "/v1/openapi.json").body);
    for (const auto& [path, item] : description.at("paths").items()) {
      std::string pattern = path;
      if (const size_t gap = pattern.find('{'); gap != std::string::npos)
        pattern.erase(gap + 1, pattern.find('}') - gap - 1);
      const bool names_node = take_node_from_path(pattern).has_value();
      for (const auto& [method, operation] : item.items()) {
        if (method != "parameters") (names_node ? on_nodes_ : operations_)[{method, pattern}] = operation;
      }
    }
  }

  using Name = std::pair<std::string, std::string>;  // method and path
  static Name name_of(const Route& route) { return {lower_case(route.method), std::string(route.path)}; }
  static std::string path_of(const Route& route) {
    std::string path(route.path);
    if (const size_t gap = path.find("{}"); gap != std::string::npos)
      path.replace(gap, 2, FakeNode::kDevice.to_string());
    return path;
  }
  // The list with which an error's message ends.
  static std::set<std::string> listed_in(const Response& response) {
    const std::string message = json::parse(response.body).at("error").at("message");
    std::set<std::string> names;
    for (size_t begin = message.rfind(": ") + 2; begin < message.size();) {
      const size_t end = std::min(message.find(", ", begin), message.size());
      names.insert(message.substr(begin, end - begin));
      begin = end + 2;
    }
    return names;
  }
  static std::set<std::string> parameters_of(const json& operation) {
    std::set<std::string> names;
    for (const json& parameter : operation.value("parameters", json::array())) {
      const std::string reference = parameter.at("$ref");
      names.insert(reference.substr(reference.rfind('/') + 1));
    }
    return names;
  }

  std::map<Name, json> operations_;
  std::map<Name, json> on_nodes_;  // those under /v1/nodes/NODE, by their own route
};

TEST_F(DescriptionTest, HasExactlyTheRoutes) {
  std::set<Name> routes;
  std::set<Name> routes_on_nodes;
  for (const Route& route : api_.routes()) {
    EXPECT_TRUE(routes.insert(name_of(route)).second) << route.path;
    std::string on_node = "/v1/nodes/x" + std::string(route.path.substr(3));
    if (take_node_from_path(on_node)) routes_on_nodes.insert(name_of(route));
  }
  std::set<Name> described;
  for (const auto& [name, operation] : operations_) described.insert(name);
  EXPECT_EQ(described, routes);
  described.clear();
  for (const auto& [name, operation] : on_nodes_) {
    described.insert(name);
    for (const char* member : {"x-roles", "requestBody", "responses"})
      EXPECT_EQ(operation.value(member, json()), operations_[name].value(member, json())) << name.second;
  }
  EXPECT_EQ(described, routes_on_nodes);
}

// Generators take an integer without a format for 32 bits.
TEST_F(DescriptionTest, GivesEachIntegerSixtyFourBits) {
  const json flat = json::parse(call("GET", "/v1/openapi.json").body).flatten();
  for (const auto& [pointer, value] : flat.items()) {
    const size_t type = pointer.rfind("/type");
    if (value != "integer" || type == std::string::npos || pointer.contains("/Series/")) continue;
    EXPECT_EQ(flat.value(pointer.substr(0, type) + "/format", ""), "int64") << pointer;
  }
}

TEST_F(DescriptionTest, NamesTheRolesThatEachRouteAllows) {
  for (const std::string role : {"viewer", "provisioner", "operator", "administrator"}) {
    const std::string token = new_token({{"name", role}, {"role", role}});
    for (const Route& route : api_.routes()) {
      SCOPED_TRACE(testing::Message() << role << " " << route.method << " " << route.path);
      const json& operation = operations_.at(name_of(route));
      ASSERT_EQ(operation.contains("security"), route.trait == Trait::open || route.trait == Trait::metrics);
      if (route.trait == Trait::open) continue;
      const bool is_allowed = std::ranges::count(operation.at("x-roles"), json(role)) > 0;
      EXPECT_EQ(route.roles.has(*parse_role(role)), is_allowed);
      // The fake node has no cluster to read from. A change that is allowed ends at its bad input.
      if (is_allowed && route.method == "GET") continue;
      EXPECT_EQ(outcome(call(std::string(route.method), path_of(route) + "?wrong", "wrong", token)),
                is_allowed ? "400 invalid_argument" : "403 permission_denied");
    }
  }
}

TEST_F(DescriptionTest, NamesTheMembersThatEachHandlerAccepts) {
  for (const Route& route : api_.routes()) {
    SCOPED_TRACE(testing::Message() << route.method << " " << route.path);
    const json& operation = operations_.at(name_of(route));
    ASSERT_EQ(operation.contains("requestBody"), route.input == Input::body);
    if (route.input != Input::body) continue;
    std::set<std::string> described;
    const json& members = operation.at("/requestBody/content/application~1json/schema/properties"_json_pointer);
    for (const auto& [name, schema] : members.items()) described.insert(name);
    EXPECT_EQ(described, listed_in(call(std::string(route.method), path_of(route), R"({"wrong": 1})")));
  }
}

TEST_F(DescriptionTest, NamesTheParametersOfEachListAndKeyedRequest) {
  for (const Route& route : api_.routes()) {
    SCOPED_TRACE(testing::Message() << route.method << " " << route.path);
    std::set<std::string> described = parameters_of(operations_.at(name_of(route)));
    EXPECT_EQ(described.erase("IdempotencyKey") > 0, route.recall.has_value());
    if (route.input == Input::page) {
      EXPECT_EQ(described, listed_in(call("GET", path_of(route) + "?limit=1&wrong")));
    } else if (route.method != "GET") {
      const size_t flags = route.path == "/v1/nodes/{}" ? 2 : 1;  // "dead" or "lost"
      EXPECT_EQ(described.size(), route.input == Input::query ? flags : 0U);
    }
  }
}

}  // namespace
}  // namespace cairn::admin
