// Cursors and filters on lists.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

using nlohmann::json;
using testing::HasSubstr;

class PageTest : public ApiTest {
 protected:
  using Names = std::vector<std::string>;

  void SetUp() override {
    for (const std::string name : {"a", "a-b", "b", "c1", "c2"}) {
      const json body = {{"name", name},
                         {"bytes", 512},
                         {"target", name < "b" ? "x" : "y"},
                         {"labels", {{"size", std::to_string(name.size())}, {name, "a=b c"}}}};
      ASSERT_EQ(call("POST", "/v1/volumes", body.dump()).status, 201);
    }
  }
  json get(const std::string& path) { return json::parse(call("GET", path).body); }
  // Of all pages.
  Names walk(const std::string& kind, const std::string& query) {
    Names names;
    for (json cursor = ""; !cursor.is_null();) {
      const json page = get(fmt::format("/v1/{}?{}&cursor={}", kind, query, cursor.get<std::string>()));
      for (const json& item : page.at(kind))
        names.push_back(item.value("volume", "") + item["name"].get<std::string>());
      cursor = page.at("next_cursor");
    }
    return names;
  }
};

TEST_F(PageTest, AMisspelledFilterIsRefused) {
  EXPECT_EQ(outcome(call("GET", "/v1/volumes?labels=size=1")), "400 invalid_argument");
  EXPECT_EQ(call("GET", "/v1/volumes?_=17").status, 200);
}

TEST_F(PageTest, PagesOfAnySizeAddUpToTheList) {
  ASSERT_EQ(call("POST", "/v1/snapshots", R"({"volumes": ["a", "a-b", "b"], "name": "s"})").status, 201);
  ASSERT_EQ(call("POST", "/v1/snapshots", R"({"volumes": ["a"], "name": "t"})").status, 201);
  for (const char* limit : {"limit=1", "limit=2", "limit=5", "limit=6"}) {
    EXPECT_EQ(walk("volumes", limit), (Names{"a", "a-b", "b", "c1", "c2"}));
    EXPECT_EQ(walk("snapshots", limit), (Names{"as", "at", "a-bs", "bs"}));
    EXPECT_EQ(walk("targets", limit), (Names{"x", "y"}));
  }
  EXPECT_TRUE(get("/v1/volumes?limit=5")["next_cursor"].is_null());
}

TEST_F(PageTest, ACursorOutlivesItsItem) {
  const json first = get("/v1/volumes?limit=2");
  EXPECT_EQ(first["volumes"].size(), 2U);
  EXPECT_EQ(first["total"], 5);
  for (const char* path : {"/v1/volumes/a", "/v1/volumes/a-b"}) ASSERT_EQ(call("DELETE", path).status, 200);
  EXPECT_EQ(get("/v1/volumes?limit=1&cursor=" + first["next_cursor"].get<std::string>())["volumes"][0]["name"], "b");
}

TEST_F(PageTest, FiltersCombine) {
  EXPECT_EQ(walk("volumes", "limit=1&prefix=c"), (Names{"c1", "c2"}));
  EXPECT_EQ(walk("volumes", "contains=b"), (Names{"a-b", "b"}));
  EXPECT_EQ(walk("volumes", "limit=1&label=size%3D1"), (Names{"a", "b"}));
  EXPECT_EQ(walk("volumes", "label=size=1&label=b"), (Names{"b"}));
  EXPECT_EQ(walk("volumes", "label=c1=a=b+c"), (Names{"c1"}));
  EXPECT_EQ(walk("volumes", "target=y&label=size=1&pool=default"), (Names{"b"}));
  EXPECT_EQ(walk("volumes", "pool=fast"), Names{});
  EXPECT_EQ(get("/v1/volumes?limit=1&target=y")["total"], 3);
}

TEST_F(PageTest, AListWithoutItsParametersIsWhole) {
  EXPECT_EQ(get("/v1/volumes").size(), 1U);
  EXPECT_EQ(get("/v1/volumes?_=17"), get("/v1/volumes"));
}

TEST_F(PageTest, BadParametersAreRefused) {
  for (const std::string query : {"limit=0", "limit=-1", "limit=1x", "limit=", "limit=1&limit=2", "cursor=z",
                                  "cursor=abc", "label=", "label==a", "user=a", "limit=1&lable=a", "prefix=%z"}) {
    EXPECT_EQ(outcome(call("GET", "/v1/volumes?" + query)), "400 invalid_argument") << query;
  }
  EXPECT_THAT(call("GET", "/v1/buckets?label=a").body, HasSubstr("valid parameters: limit, cursor"));
}

}  // namespace
}  // namespace cairn::admin
