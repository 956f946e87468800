#include "base/reason.h"
#include "object/cipher.h"
#include "object/testing/configured_test_fixture.h"

namespace cairn::object {
namespace {

class EncryptionTest : public ConfiguredTest {
 public:
  Result<ObjectInfo> finish(Result<std::unique_ptr<Writer>> opened, const std::string& body, EncryptionChoice choice) {
    TRY(const auto writer, std::move(opened));
    if (choice.mode != EncryptionMode::none) TRY(run(&Writer::encrypt, writer.get(), std::move(choice)));
    TRY(run(&write_all, &world.pool, writer.get(), body, size_t{256} << 10));
    return run(&Writer::commit, writer.get(), Writer::Commit{.etag = "e"});
  }
  Result<ObjectInfo> put_key(const std::string& body, EncryptionChoice choice) {
    return finish(wait(&Store::put, std::string("key")), body, std::move(choice));
  }
  Result<std::string> read_key(const std::string& customer_key, RangeChooser* chooser = nullptr) {
    TRY(const auto reader, wait(&Store::open, ObjectName("key"), chooser));
    if (!customer_key.empty()) TRY(reader->unlock(customer_key));
    return run(&read_all, reader.get());
  }
  // The whole, and ranges that begin and end around each of the `edges`.
  void expect_ranges(const std::string& body, const std::vector<size_t>& edges, const std::string& customer_key = {}) {
    EXPECT_TRUE(read_key(customer_key).value_or("") == body);
    for (const size_t edge : edges) {
      for (const size_t offset : {edge - 17, edge - 1, edge, edge + 1}) {
        FixedRange range(offset, 40);
        EXPECT_TRUE(read_key(customer_key, &range).value_or("") == body.substr(offset, 40)) << offset;
      }
    }
  }
  // The first bytes of each chunk and of each small object, as they are stored.
  std::set<std::string> stored_beginnings() {
    std::set<std::string> found;
    for (const engine::ChunkId chunk : world.client.chunks()) {
      std::string bytes;
      append(bytes, run(&client::Client::chunk_read, &world.client, chunk, 0U, 64U, client::CallContext{}).value());
      found.insert(std::move(bytes));
    }
    for (const engine::GroupId group : world.client.all_groups()) {
      for (const auto& [key, value] : world.client.contents(group)) {
        if (key.starts_with(keys::kSmallData)) found.insert(value.substr(0, 64));
      }
    }
    return found;
  }

  const EncryptionChoice customer{EncryptionMode::customer, std::string(kKeyBytes, 'k')};
};

TEST_F(EncryptionTest, TheBucketsDefaultEncryptsSmallAndLargeObjects) {
  ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption.mode = EncryptionMode::managed; }));
  const std::string small = pattern(100, 1);
  EXPECT_EQ(put_key(small, {})->encryption.mode, EncryptionMode::managed);
  expect_ranges(small, {32});
  EXPECT_FALSE(stored_beginnings().contains(small.substr(0, 64)));

  const std::string large(engine::kChunkBytes + 1001, 'x');
  ASSERT_TRUE(put_key(large, {}));
  expect_ranges(large, {4096, 256 << 10, engine::kChunkBytes});
  EXPECT_EQ(stored_beginnings().size(), 2U) << "equal bytes in two chunks are stored differently";
  EXPECT_FALSE(stored_beginnings().contains(large.substr(0, 64)));

  ASSERT_TRUE(put_key("", {}));
  EXPECT_EQ(read_key(""), "");
}

TEST_F(EncryptionTest, ACustomersKeyIsNeededToReadAndIsNotStored) {
  const std::string body = pattern(kChunkedBytes, 1);
  ASSERT_TRUE(put_key(body, customer));
  expect_ranges(body, {100}, customer.key);
  EXPECT_EQ(read_key("").code(), Errc::permission_denied);
  EXPECT_EQ(read_key(std::string(kKeyBytes, 'w')).code(), Errc::permission_denied);
  for (const engine::GroupId group : world.client.all_groups()) {
    for (const auto& item : world.client.contents(group)) EXPECT_FALSE(item.second.contains(customer.key));
  }
}

TEST_F(EncryptionTest, PartsOfAnySizeAreReadInRangesAndNeverShareAKeyStream) {
  const std::string key = "key";
  const std::string upload = wait(&Store::create_upload, key, ObjectStore::UploadOptions{.encrypt = customer}).value();
  const auto put_part = [&](uint32_t number, const std::string& bytes, const EncryptionChoice& choice) {
    return finish(wait(&Store::put_part, key, upload, number), bytes, choice).code();
  };
  EXPECT_EQ(put_part(1, "x", {}), Errc::permission_denied);
  EXPECT_EQ(put_part(1, "x", {EncryptionMode::customer, std::string(kKeyBytes, 'w')}), Errc::permission_denied);
  const std::string part = pattern(20'003, 1);
  for (const uint32_t number : {1U, 1U, 2U, 7U}) ASSERT_EQ(put_part(number, part, customer), Errc::ok);
  EXPECT_EQ(stored_beginnings().size(), 4U);
  ObjectStore::Completion completion;
  for (const uint32_t number : {1U, 2U, 7U}) completion.parts.push_back({.number = number, .etag = "e"});
  ASSERT_TRUE(wait(&Store::complete_upload, key, upload, completion));
  expect_ranges(part + part + part, {part.size(), 2 * part.size()}, customer.key);
}

TEST_F(EncryptionTest, ObjectsOfANamedKeyCannotBeReadWithoutThatKey) {
  const EncryptionChoice named{EncryptionMode::named_key, "backup"};
  MasterKeys* const masters = &store->directory().master_keys();
  const auto add_key = [&] { return run(&MasterKeys::create, masters, named.key, CallContext{}); };
  EXPECT_EQ(put_key("text", named).reason(), Reason::no_encryption_key);
  ASSERT_TRUE(add_key());
  ASSERT_TRUE(put_key("text", named));
  EXPECT_EQ(read_key(""), "text");
  ASSERT_TRUE(run(&MasterKeys::remove, masters, named.key, CallContext{}));
  EXPECT_EQ(read_key("").reason(), Reason::no_encryption_key);
  ASSERT_TRUE(add_key());
  EXPECT_EQ(read_key("").reason(), Reason::no_encryption_key);
}

// The input's first page is encrypted in place. The other two share a block, so they need new memory.
Task<Result<std::string>> encrypt_three_pages(World* world, bool exhausts_pool) {
  const std::string plain = pattern(4 * mem::kPage, 1);
  CO_TRY(mem::BufChain input, co_await to_chain(&world->pool, std::string_view(plain).substr(0, mem::kPage)));
  CO_TRY(mem::BufChain block, co_await to_chain(&world->pool, plain));
  input.append(block.slice(mem::kPage, mem::kPage));
  input.append(block.slice(3 * mem::kPage, mem::kPage));
  block.clear();
  std::vector<mem::Buf> taken;
  if (exhausts_pool) {
    while (auto page = world->pool.try_alloc(mem::kPage)) taken.push_back(*std::move(page));
  }
  Cipher cipher(std::string(kKeyBytes, 'k'));
  CO_TRY(const mem::BufChain output, co_await cipher.apply(world->pool, world->client, {}, 5, std::move(input), {}));
  std::string encrypted;
  append(encrypted, output);
  co_return encrypted;
}

TEST_F(EncryptionTest, ACipherFreesItsInputBeforeItWaitsForMemory) {
  const auto expected = run(&encrypt_three_pages, &world, false);
  ASSERT_TRUE(expected);
  EXPECT_TRUE(run(&encrypt_three_pages, &world, true).value_or("") == *expected);
}

}  // namespace
}  // namespace cairn::object
