#include <algorithm>

#include "object/configured_test_fixture.h"

namespace cairn::object {
namespace {

class EventsTest : public ConfiguredTest, public HttpCaller {
 public:
  EventsTest() {
    EXPECT_TRUE(run(&Directory::add_secret, &store->directory(), SecretKind::webhook,
                    Secret{.name = "hook", .secret = "token", .url = "http://127.0.0.1/hook"}, CallContext{}));
    EXPECT_TRUE(configure([](BucketConfig& config) {
      config.notifications = {{.webhook = "hook", .events = {"s3:ObjectCreated:*"}, .prefix = "in/", .suffix = ".txt"}};
    }));
    store->start_worker({.caller = this, .region = "region"});
  }
  void TearDown() override {
    loop.run(&Store::close, store.get());
    store.reset();
  }
  Task<Result<Response>> call(Request request) override {
    requests.push_back(std::move(request));
    co_return Response{.status = status};
  }

  int status = 200;
  std::vector<Request> requests;
};

TEST_F(EventsTest, OnlyMatchingChangesAreSent) {
  for (const char* key : {"in/a b.txt", "in/other.bin", "out/other.txt"}) write(key, "123");
  ASSERT_TRUE(erase("in/a b.txt"));
  loop.run_for(seconds(10));
  ASSERT_EQ(requests.size(), 1U);
  const std::string& body = requests[0].body;
  EXPECT_TRUE(body.contains(R"("key":"in/a+b.txt","size":3)") && body.contains("ObjectCreated:Put")) << body;
  EXPECT_FALSE(body.contains("other") || body.contains("ObjectRemoved")) << body;
  EXPECT_EQ(std::ranges::count(requests[0].headers, "Authorization: Bearer token"), 1);
}

TEST_F(EventsTest, AnEventIsKeptUntilItIsAcceptedOrTooOld) {
  status = 500;
  write("in/old.txt", "x");
  world.wall.offset = kTestDay * 5;
  write("in/new.txt", "x");
  loop.run_for(seconds(10));
  EXPECT_GT(requests.size(), 1U);
  EXPECT_EQ(records(keys::kEvents), 2U);
  world.wall.offset = kTestDay * 8;
  status = 204;
  requests.clear();
  loop.run_for(seconds(70));
  ASSERT_EQ(requests.size(), 1U);
  EXPECT_TRUE(requests[0].body.contains("in/new.txt") && !requests[0].body.contains("in/old.txt"));
  EXPECT_EQ(records(keys::kEvents), 0U);
}

}  // namespace
}  // namespace cairn::object
