#include <algorithm>

#include "object/testing/configured_test_fixture.h"

namespace cairn::object {
namespace {

class EventsTest : public ConfiguredTest, public HttpCaller {
 public:
  EventsTest() {
    EXPECT_TRUE(run(&Directory::add_webhook, &store->directory(),
                    Secret{.name = "hook", .secret = "token", .url = "http://127.0.0.1/hook"}, CallContext{}));
    EXPECT_TRUE(configure([](BucketConfig& config) {
      config.notifications = {{.webhook = "hook", .events = {"s3:ObjectCreated:*"}, .prefix = "in/", .suffix = ".txt"}};
    }));
    store->start_worker({.caller = this, .region = "region", .replication = {.alarms = &alarms}});
  }
  void TearDown() override {
    loop.run(&Store::close, store.get());
    store.reset();
  }
  Task<Result<Response>> call(Request request) override {
    requests.push_back(std::move(request));
    co_return Response{.status = requests.size() == refused_request ? 500 : status};
  }

  Alarms alarms{loop};
  int status = 200;
  size_t refused_request = 0;  // counted from 1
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

TEST_F(EventsTest, AWebhookThatKeepsFailingIsUnhealthy) {
  status = 500;
  write("in/a.txt", "x");
  loop.run_for(seconds(60));
  ASSERT_EQ(alarms.list().size(), 1U);
  EXPECT_TRUE(alarms.list()[0].unhealthy && alarms.list()[0].what.contains("webhook hook"));
  status = 200;
  loop.run_for(seconds(70));
  EXPECT_TRUE(alarms.list().empty());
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

TEST_F(EventsTest, MinioGetsOneEventInEachRequestAndOnlyTheRefusedOneAgain) {
  ASSERT_TRUE(configure([](BucketConfig& config) { config.notifications[0].arn = "arn:minio:sqs::hook:webhook"; }));
  refused_request = 2;
  for (const char* key : {"in/1.txt", "in/2.txt", "in/3.txt"}) write(key, "x");
  loop.run_for(seconds(20));
  Lines sent;
  for (const Request& request : requests) sent.push_back(request.body.substr(request.body.find("b/in/"), 10));
  EXPECT_EQ(sent, (Lines{"b/in/1.txt", "b/in/2.txt", "b/in/2.txt", "b/in/3.txt"}));
  EXPECT_EQ(records(keys::kEvents), 0U);
}

TEST_F(EventsTest, MinioGetsAnExpiryAsARemoval) {
  ASSERT_TRUE(configure([](BucketConfig& config) {
    config.notifications = {
        {.arn = "arn:minio:sqs::hook:webhook", .webhook = "hook", .events = {"s3:ObjectRemoved:*"}},
        {.arn = "arn:cairn:sqs::hook:webhook", .webhook = "hook", .events = {"s3:ObjectRemoved:*"}}};
  }));
  write("k", "x");
  ASSERT_TRUE(erase("k", {.by_lifecycle = true}));
  loop.run_for(seconds(10));
  ASSERT_EQ(requests.size(), 1U);
  EXPECT_TRUE(requests[0].body.starts_with(R"({"EventName":"s3:ObjectRemoved:Delete","Key":"b/k",)"));
}

}  // namespace
}  // namespace cairn::object
