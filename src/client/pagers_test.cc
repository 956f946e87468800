#include "client/pagers.h"

#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <vector>

#include "base/units.h"
#include "client/testing/memory_client.h"
#include "mem/arena.h"
#include "reactor/testing/test_loop.h"

namespace cairn::client {
namespace {

class Pagers : public ::testing::Test {
 protected:
  static constexpr engine::GroupId kPagedGroup{1};

  Pagers() { put({"a", "b", "c", "d", "e"}); }

  void put(const std::vector<std::string>& keys) {
    kv::Batch batch;
    for (const std::string& key : keys) batch.mutations.push_back({key, "value"});
    ASSERT_TRUE(loop_.run(&MemoryClient::kv_batch, &client_, kPagedGroup, std::move(batch), mem::Purpose::client,
                          CallContext{}));
  }
  static std::string keys_of(const Result<std::vector<kv::KeyValue>>& items) {
    if (!items) return std::string(errc_name(items.code()));
    std::string keys;
    for (const kv::KeyValue& item : *items) keys += item.key.front();
    return keys;
  }
  std::string next(KeyPager& pages) { return keys_of(loop_.run(&KeyPager::next, &pages, CallContext{})); }
  // The first letter of each key, with a bar after each page.
  std::string rest_of(KeyPager pages) {
    std::string all;
    while (pages.more() && all.size() < 100) all += next(pages) + "|";
    return all;
  }
  std::string first(size_t limit) {
    return keys_of(
        loop_.run(&scan_all, std::ref(client_), kPagedGroup, kv::ScanOptions{.max_items = 2}, CallContext{}, limit));
  }

  TestLoop loop_;
  Registry metrics_;
  mem::Arena arena_ = mem::Arena::create(8 * kMiB).value();
  mem::Pool pool_{loop_, metrics_, arena_.memory(), 0};
  MemoryClient client_{loop_, pool_};
};

TEST_F(Pagers, ReadARangeInEitherDirection) {
  EXPECT_EQ(rest_of({client_, kPagedGroup, {.max_items = 2}}), "ab|cd|e|");
  EXPECT_EQ(rest_of({client_, kPagedGroup, {.begin = "b", .end = "e", .max_items = 2}}), "bc|d|");
  EXPECT_EQ(rest_of({client_, kPagedGroup, {.begin = "aa", .max_items = 3, .reverse = true}}), "edc|b|");
  EXPECT_EQ(rest_of({client_, kPagedGroup, {.begin = "c", .end = "c"}}), "");
}

TEST_F(Pagers, MayGoOnUntilAPageIsEmpty) {
  EXPECT_EQ(rest_of({client_, kPagedGroup, {.max_items = 3}, KeyPager::End::empty_page}), "abc|de||");
}

TEST_F(Pagers, SkipOnlyForward) {
  KeyPager pages(client_, kPagedGroup, {.end = "e", .max_items = 1});
  pages.skip_to("c");
  pages.skip_to("b");
  EXPECT_EQ(next(pages), "c");
  EXPECT_TRUE(pages.more());
  pages.skip_to("e");
  EXPECT_FALSE(pages.more());
}

TEST_F(Pagers, RepeatAPageThatHasFailed) {
  KeyPager pages(client_, kPagedGroup, {.max_items = 2});
  EXPECT_EQ(next(pages), "ab");
  client_.set_fault_hook([](MemoryClient::Operation) { return MemoryClient::Fault::refuse; });
  EXPECT_EQ(next(pages), "unavailable");
  client_.set_fault_hook({});
  EXPECT_EQ(rest_of(pages), "cd|e|");
}

TEST_F(Pagers, GoOnAfterAKeyOfTheGreatestLength) {
  put({std::string(Client::kMaxKeyBytes, 'd')});
  KeyPager pages(client_, kPagedGroup, {.begin = "d", .max_items = 2});
  EXPECT_EQ(next(pages), "dd");
  EXPECT_LE(pages.rest().begin.size(), Client::kMaxKeyBytes);
  EXPECT_EQ(rest_of(pages), "e|");
}

TEST_F(Pagers, ScanAllStopsAtItsLimit) {
  EXPECT_EQ(first(SIZE_MAX), "abcde");
  EXPECT_EQ(first(3), "abc");
  EXPECT_EQ(first(0), "");
}

}  // namespace
}  // namespace cairn::client
