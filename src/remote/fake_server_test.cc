#include "remote/testing/fake_server.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "reactor/testing/test_loop.h"

namespace cairn::remote {
namespace {

using ::testing::ElementsAre;

class FakeRemote : public ::testing::Test {
 protected:
  template <typename Method, typename... Arguments>
  auto call(Method method, Arguments... arguments) {
    return loop_.run(method, client_.get(), arguments..., CancelToken());
  }
  Result<WriteResult> put(const char* key) {
    return call(&S3Client::put, key, Body(std::string_view("data")), PutOptions{});
  }
  std::vector<std::string> list_singly(decltype(&S3Client::list) method) {
    std::vector<std::string> names;
    ListOptions options{.delimiter = "/", .max_keys = 1};
    do {
      const ListPage page = call(method, options).value();
      for (const ListEntry& entry : page.entries) names.push_back(entry.key + entry.version_id);
      names.insert(names.end(), page.common_prefixes.begin(), page.common_prefixes.end());
      options.cursor = page.cursor;
    } while (!options.cursor.empty());
    return names;
  }

  TestLoop loop_;
  FakeServer server_{loop_};
  FakeBucket& bucket_ = server_.create_bucket("bucket");
  FakeFactory factory_{server_, loop_};
  std::unique_ptr<S3Client> client_ = factory_.open(FakeServer::settings("bucket/site")).value();
};

TEST_F(FakeRemote, PagesCoverEachVersionAndFolderOnce) {
  bucket_.versioning = Versioning::enabled;
  for (const char* key : {"a", "a", "b/1", "b/2", "c"}) ASSERT_TRUE(put(key));
  ASSERT_TRUE(call(&S3Client::remove, "c", DeleteOptions{}));
  EXPECT_THAT(list_singly(&S3Client::list), ElementsAre("a", "b/"));
  EXPECT_THAT(list_singly(&S3Client::list_versions), ElementsAre("av2", "av1", "b/", "cv6", "cv5"));
}

TEST_F(FakeRemote, ALockedVersionStaysUntilItsDate) {
  bucket_.enable_lock(1);
  const DeleteOptions version{.version_id = put("a").value().version_id};
  EXPECT_EQ(call(&S3Client::remove, "a", version).code(), Errc::permission_denied);
  const Retention shorter{LockMode::compliance, server_.now_unix_s() + 60};
  EXPECT_EQ(call(&S3Client::put_retention, "a", "", shorter).code(), Errc::permission_denied);
  loop_.advance(seconds(86'400));
  EXPECT_TRUE(call(&S3Client::remove, "a", version));
  EXPECT_TRUE(bucket_.objects.empty());
}

TEST_F(FakeRemote, ALateRequestOutlivesItsClient) {
  server_.set_fault_hook([](auto, const auto&) { return FakeServer::Fault::land_late; });
  EXPECT_EQ(put("a").code(), Errc::unavailable);
  client_.reset();
  EXPECT_TRUE(bucket_.objects.empty());
  server_.land_late_requests();
  EXPECT_THAT(bucket_.keys(), ElementsAre("site/a"));
}

TEST_F(FakeRemote, PartsCountOnceAgainstTheCapacity) {
  bucket_.capacity_bytes = 5;
  const Upload upload = call(&S3Client::create_upload, "a", PutOptions{}).value();
  const std::string etag = call(&S3Client::upload_part, upload, 1U, Body(std::string_view("part"))).value();
  EXPECT_EQ(put("b").code(), Errc::no_space);
  ASSERT_TRUE(call(&S3Client::complete_upload, upload, std::vector{etag}, Headers{}));
  EXPECT_EQ(call(&S3Client::get, "a", GetOptions{.offset = 1, .length = 9}).value().body, "art");
}

}  // namespace
}  // namespace cairn::remote
