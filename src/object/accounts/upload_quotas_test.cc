// Incomplete uploads in usage and quotas.
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "object/data/writers.h"
#include "object/index/split_test_fixture.h"

namespace cairn::object {
namespace {

class UploadQuotasTest : public SplitTest {
 public:
  struct Upload {
    std::string key;
    std::string id;
  };

  Upload begin(const std::string& key) {
    return {key, wait(&Store::create_upload, key, ObjectStore::UploadOptions{}).value()};
  }
  Result<ObjectInfo> send(const Upload& upload, uint32_t number, size_t size) {
    TRY(const auto writer, wait(&Store::put_part, upload.key, upload.id, number));
    const Errc announced = run(&Writer::check_quota, writer.get(), uint64_t{size}).code();
    TRY(run(&write_all, &world.pool, writer.get(), pattern(size, 1), size_t{1} << 20));
    Result<ObjectInfo> stored = run(&Writer::commit, writer.get(), Writer::Commit{.etag = "e"});
    EXPECT_EQ(stored.code(), announced);
    return stored;
  }
  Result<ObjectInfo> complete_with_first_part(const Upload& upload) {
    return wait(&Store::complete_upload, upload.key, upload.id,
                ObjectStore::Completion{.parts = {{.number = 1, .etag = "e"}}});
  }
  Result<void> abort(const Upload& upload) { return wait(&Store::abort_upload, upload.key, upload.id); }
  void set_quota(Quota quota) {
    ASSERT_TRUE(configure([&](BucketConfig& config) { config.quota = quota; }));
  }
  template <typename T>
  static bool is_refused(const Result<T>& result) {
    return !result && is_quota_error(result.error());
  }
};

TEST_F(UploadQuotasTest, PartsCountUntilTheirUploadEnds) {
  const Upload kept = begin("kept");
  const Upload dropped = begin("dropped");
  ASSERT_TRUE(send(kept, 1, 30) && send(kept, 1, 10) && send(kept, 2, 5) && send(dropped, 7, 100));
  EXPECT_EQ(used(), (Usage{.uploads = 2, .upload_bytes = 115}));
  ASSERT_TRUE(complete_with_first_part(kept));
  ASSERT_TRUE(complete_with_first_part(kept));
  EXPECT_EQ(used(), (Usage{1, 10, 1, 10, 1, 100}));
  ASSERT_TRUE(abort(dropped));
  EXPECT_EQ(abort(dropped).code(), Errc::not_found);
  EXPECT_EQ(used(), (Usage{1, 10, 1, 10, 0, 0}));
}

TEST_F(UploadQuotasTest, PartsAndObjectsShareTheLimit) {
  set_quota({.bytes = 100});
  const Upload first = begin("first");
  const Upload second = begin("second");
  ASSERT_TRUE(send(first, 1, 60));
  EXPECT_TRUE(is_refused(send(first, 2, 41)));
  EXPECT_TRUE(is_refused(send(second, 1, 41)));
  EXPECT_TRUE(is_refused(try_write("object", std::string(41, 'x'))));
  EXPECT_TRUE(send(first, 1, 60)) << "a part that is sent again replaces itself";
  ASSERT_TRUE(send(second, 1, 40));
  EXPECT_TRUE(complete_with_first_part(first));
  ASSERT_TRUE(abort(second));
  EXPECT_TRUE(try_write("object", std::string(40, 'x')));
}

TEST_F(UploadQuotasTest, TheObjectsOfAFullBucketCanBeReplacedSideBySide) {
  set_quota({.bytes = 100, .objects = 2});
  for (const char* key : {"a", "b"}) write(key, std::string(50, 'x'));
  const Upload a = begin("a");
  const Upload b = begin("b");
  ASSERT_TRUE(send(a, 1, 50) && send(b, 1, 50));
  EXPECT_TRUE(is_refused(send(a, 2, 1)));
  EXPECT_TRUE(complete_with_first_part(a) && complete_with_first_part(b));
  EXPECT_EQ(used(), (Usage{2, 100, 2, 100}));
}

TEST_F(UploadQuotasTest, OneObjectDoesNotMakeRoomForEverMoreUploads) {
  set_quota({.bytes = 100});
  write("a", std::string(100, 'x'));
  const Upload first = begin("a");
  ASSERT_TRUE(send(first, 1, 100));
  EXPECT_TRUE(is_refused(send(begin("a"), 1, 1)));
  set_versioning(Versioning::enabled);
  EXPECT_TRUE(is_refused(complete_with_first_part(first))) << "now it replaces nothing";
}

TEST_F(UploadQuotasTest, UploadsAreAtMostAsManyAsTheLimitOnObjects) {
  set_quota({.objects = 1});
  const Upload first = begin("a");
  EXPECT_TRUE(is_refused(wait(&Store::create_upload, std::string("b"), ObjectStore::UploadOptions{})));
  ASSERT_TRUE(abort(first));
  EXPECT_TRUE(wait(&Store::create_upload, std::string("b"), ObjectStore::UploadOptions{}));
}

TEST_F(UploadQuotasTest, ABodyOfUnknownLengthIsRefusedBeforeItEnds) {
  set_quota({.bytes = 100});
  const Upload upload = begin("part");
  const std::string body = pattern(kQuotaCheckBytes + (size_t{1} << 20), 1);
  const auto object = wait(&Store::put, std::string("object")).value();
  const auto part = wait(&Store::put_part, upload.key, upload.id, 1U).value();
  for (Writer* writer : {object.get(), part.get()}) {
    EXPECT_TRUE(is_refused(run(&write_all, &world.pool, writer, body, size_t{1} << 20)));
    run(&Writer::abort, writer);
  }
}

TEST_F(UploadQuotasTest, UploadsOfAnEarlyReleaseNeverCount) {
  const Upload kept = begin("kept");
  const Upload dropped = begin("dropped");
  ASSERT_TRUE(send(kept, 1, 10) && send(dropped, 1, 10));
  const Id128 id = range_ids("b").front();
  const engine::GroupId group = world.client.group_of_key(id);
  kv::Batch uncounted;
  for (const auto& [key, value] : world.client.contents(group)) {
    if (key.starts_with(keys::usage_prefix(id))) uncounted.mutations.push_back({key, std::nullopt});
    if (!key.starts_with(keys::space_prefix(keys::kUploads, id))) continue;
    UploadRecord record = UploadRecord::decode(value).value();
    record.counted = false;
    uncounted.mutations.push_back({key, record.encode()});
  }
  ASSERT_TRUE(
      run(&client::Client::kv_batch, &world.client, group, uncounted, mem::Purpose::client, client::CallContext{}));
  ASSERT_TRUE(send(kept, 2, 10));
  ASSERT_TRUE(send(begin("new"), 1, 7));
  ASSERT_TRUE(complete_with_first_part(kept) && abort(dropped));
  EXPECT_EQ(used(), (Usage{1, 10, 1, 10, 1, 7}));
}

TEST_F(UploadQuotasTest, UsageStaysExactThroughACountAndASplit) {
  fill(40);
  const Upload moved = begin("z");
  ASSERT_TRUE(send(moved, 1, 10) && send(begin("a"), 1, 3));
  forget_usage();
  loop.run_for(seconds(1));
  ASSERT_TRUE(send(moved, 2, 10));
  EXPECT_EQ(used(), (Usage{40, 40, 40, 40, 2, 23}));
  split_all({.versions = 8});
  ASSERT_GT(ranges(), 1U);
  ASSERT_TRUE(abort(moved));
  EXPECT_EQ(used(), (Usage{40, 40, 40, 40, 1, 3}));
}

TEST_F(UploadQuotasTest, UsageStaysExactWhenResponsesAreLost) {
  using Client = client::MemoryClient;
  for (const Client::Fault fault : {Client::Fault::lose_call, Client::Fault::lose_reply, Client::Fault::delay}) {
    for (int lost = 0; lost < 8; ++lost) {
      int batches = 0;
      world.client.set_fault_hook([&](Client::Operation operation) {
        return operation == Client::Operation::kv_batch && batches++ == lost ? fault : Client::Fault::none;
      });
      const Upload upload = begin("key");
      ASSERT_TRUE(send(upload, 1, 10) && send(upload, 2, 10) && abort(upload));
      world.client.set_fault_hook({});
    }
  }
  // A creation that took effect late leaves an upload without parts.
  EXPECT_EQ(used(), (Usage{.uploads = static_cast<int64_t>(uploads().size())}));
}

}  // namespace
}  // namespace cairn::object
