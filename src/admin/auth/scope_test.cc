// What a provisioner with a scope can name and see.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;

class ScopeTest : public ApiTest {
 protected:
  void SetUp() override {
    token_ = new_token({{"name", "csi"}, {"role", "provisioner"}, {"scope", "k8s-"}});
    for (const std::string name : {"k8s-own", "other"}) {
      const Response made = call("POST", "/v1/volumes", json{{"name", name}, {"bytes", 4096}, {"target", name}}.dump());
      ids_[name] = "id:" + json::parse(made.body)["id"].get<std::string>();
      ASSERT_EQ(call("POST", "/v1/snapshots", json{{"volumes", {name}}, {"name", "s"}}.dump()).status, 201);
      ASSERT_TRUE(world_.write(name, 0, std::string(512, 'a')));
    }
  }

  struct Case {
    const char* method;
    std::string path;
    json body{};
  };
  Response ask(const Case& one) {
    return call(one.method, one.path, one.body.is_null() ? "" : one.body.dump(), token_);
  }
  // Each names `volume` or `name` once, and otherwise only what is in the scope.
  static std::vector<Case> cases(const std::string& volume, const std::string& name) {
    return {{"GET", "/v1/volumes/" + volume},
            {"GET", "/v1/snapshots/" + volume + "@s"},
            {"GET", "/v1/snapshots?volume=" + volume},
            {"GET", "/v1/activity/volumes?volume=" + volume},
            {"GET", "/v1/targets/" + name},
            {"POST", "/v1/volumes", {{"name", name + "2"}, {"bytes", 512}, {"target", nullptr}}},
            {"POST", "/v1/volumes", {{"name", "k8s-a"}, {"bytes", 512}, {"target", name}}},
            {"POST", "/v1/volumes", {{"name", "k8s-b"}, {"source", volume + "@s"}, {"target", nullptr}}},
            {"POST", "/v1/volumes", {{"name", "k8s-c"}, {"clone_of", volume}, {"target", nullptr}}},
            {"POST", "/v1/volumes/k8s-b/rename", {{"name", name + "3"}}},
            {"POST", "/v1/volumes/" + volume + "/resize", {{"bytes", 8192}}},
            {"POST", "/v1/volumes/" + volume + "/limit", {{"iops", 1000}}},
            {"POST", "/v1/volumes/" + volume + "/rollback", {{"snapshot", "s"}}},
            {"POST", "/v1/volumes/" + volume + "/update", {{"labels", {{"a", "b"}}}}},
            {"POST", "/v1/snapshots", {{"volumes", json::array({"k8s-c", volume})}, {"name", "t"}}},
            {"POST", "/v1/snapshots/" + volume + "@s/update", {{"labels", {{"a", "b"}}}}},
            {"POST", "/v1/targets", {{"name", name + "2"}}},
            {"POST", "/v1/targets/k8s-own2/attach", {{"volume", volume}}},
            {"POST", "/v1/targets/" + name + "/attach", {{"volume", "k8s-c"}}},
            {"POST", "/v1/targets/k8s-own/detach", {{"volume", volume}}},
            {"POST", "/v1/targets/" + name + "/admit", {{"host", "iqn.h"}}},
            {"POST", "/v1/targets/" + name + "/expel", {{"host", "iqn.h"}}},
            {"POST", "/v1/targets/" + name + "/update", {{"closed", true}}},
            {"DELETE", "/v1/targets/" + name},
            {"DELETE", "/v1/snapshots/" + volume + "@s"},
            {"DELETE", "/v1/volumes/" + volume + "?snapshots=true"}};
  }

  std::string token_;
  std::map<std::string, std::string> ids_;
};

TEST_F(ScopeTest, NothingOutsideCanBeNamed) {
  const block::Catalog before = world_.manager->catalog();
  for (const std::string& volume : {std::string("other"), ids_["other"]}) {
    for (const Case& one : cases(volume, "other"))
      EXPECT_EQ(outcome(ask(one)), "403 permission_denied") << one.path << " " << one.body;
  }
  EXPECT_EQ(outcome(ask({"GET", "/v1/volumes/%6fther"})), "403 permission_denied");
  EXPECT_THAT(ask({"POST", "/v1/volumes", {{"name", "k8s-a"}, {"bytes", 512}}}).body, HasSubstr("target 'default'"));
  EXPECT_THAT(ask({"GET", "/v1/volumes/" + ids_["other"]}).body, testing::Not(HasSubstr("other")));
  EXPECT_TRUE(world_.manager->catalog() == before);
}

TEST_F(ScopeTest, EverythingInsideWorksAlsoById) {
  for (const Case& one : cases(ids_["k8s-own"], "k8s-own")) {
    const Response response = ask(one);
    EXPECT_LT(response.status, 300) << one.path << " " << response.body;
  }
  EXPECT_EQ(outcome(ask({"DELETE", "/v1/volumes/" + ids_["k8s-own"]})), "404 not_found");
}

TEST_F(ScopeTest, ListsHaveOnlyWhatIsInside) {
  for (const char* path :
       {"/v1/volumes", "/v1/snapshots", "/v1/targets", "/v1/activity/volumes", "/v1/volumes?prefix="}) {
    EXPECT_THAT(ask({"GET", path}).body, testing::AllOf(HasSubstr("k8s-own"), testing::Not(HasSubstr("other"))))
        << path;
  }
  EXPECT_EQ(json::parse(ask({"GET", "/v1/volumes?prefix=other"}).body)["total"], 0);
}

}  // namespace
}  // namespace cairn::admin
