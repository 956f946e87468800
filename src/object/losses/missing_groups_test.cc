// Groups whose device is missing, comes back, or is given up with all chunks: what that does to buckets elsewhere, and
// to objects whose bytes were there.
#include <algorithm>
#include <set>

#include "base/reason.h"
#include "object/keys.h"
#include "object/lost_objects.h"
#include "object/records.h"
#include "object/session_numbers.h"
#include "object/testing/store_test_fixture.h"

namespace cairn::object {
namespace {

using engine::GroupId;

class MissingGroups : public StoreTest {
 public:
  // Half of all groups, none of which has the bucket's index or the names of buckets.
  std::set<GroupId> half() {
    std::set<GroupId> out;
    for (const GroupId group : world.client.all_groups()) {
      const auto& keys = world.client.contents(group);
      const bool has_bucket = std::ranges::any_of(keys, [](const auto& item) { return item.first.starts_with("b/"); });
      if (group != world.client.system_group() && !has_bucket && out.size() < 8) out.insert(group);
    }
    EXPECT_EQ(out.size(), 8u);
    return out;
  }
  // Looking at about `range` bytes of chunk ids at a time.
  std::set<std::string> find_lost(size_t range) {
    Scope background(loop);
    const Base base{.loop = loop, .client = world.client, .wall = world.wall, .background = background};
    LostObjects finder(base, {}, range);
    const auto report = run(&LostObjects::find, &finder);
    EXPECT_TRUE(report);
    EXPECT_EQ(report->objects, 21u);
    EXPECT_EQ(report->names.size(), report->lost) << "each once";
    std::set<std::string> names;
    for (const auto& name : report->names) {
      EXPECT_EQ(name.bucket, "b");
      names.insert(name.key);
    }
    return names;
  }
};

TEST_F(MissingGroups, NewDataAvoidsThem) {
  ASSERT_TRUE(must_put("before", pattern(100, 0)));  // the session is open, and fenced everywhere
  const auto missing = half();
  world.client.set_missing(missing);
  // What goes to a missing group fails once at most: then it is known.
  int failed = 0;
  for (int i = 0; i < 40; ++i) {
    const std::string key = "key" + std::to_string(i);
    const auto done = must_put(key, pattern(100'000, i));
    if (done) continue;
    EXPECT_EQ(done.code(), Errc::device_fenced);
    ++failed;
  }
  EXPECT_GT(failed, 0);
  EXPECT_LE(failed, 8);
  // An upload's part, too, although it has several chunks.
  ASSERT_TRUE(must_put("large", pattern(17 << 20, 1)));
  EXPECT_EQ(body_of("large").code(), Errc::ok);
}

TEST_F(MissingGroups, AWriterThatStartsWithoutThemWritesAndUsesThemOnceTheyAreBack) {
  const auto missing = half();
  world.client.set_missing(missing);
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(must_put("key" + std::to_string(i), pattern(kChunkedBytes, i)));
  world.client.set_missing({});
  // A bucket whose index is on one of them: its commits ask for the fence that couldn't be put there.
  for (int i = 0; i < 20; ++i) {
    const std::string bucket = "bucket" + std::to_string(i);
    ASSERT_TRUE(run(&Store::create_bucket, store.get(), bucket, std::string("owner"), CallContext{}));
    const auto done =
        run(&put, &world, store.get(), bucket, std::string("key"), std::string("body"), WriteConditions{});
    EXPECT_TRUE(done) << done.error().to_string();
  }
}

TEST_F(MissingGroups, ALossBehindTheFirstPieceIsNoDeletion) {
  ASSERT_TRUE(must_put("large", pattern(5 << 20, 1)));
  ASSERT_TRUE(run(&client::Client::chunk_delete, &world.client, world.client.chunks().back(), client::CallContext()));
  EXPECT_EQ(body_of("large").code(), Errc::corrupt);
}

TEST_F(MissingGroups, LostDataIsNamedAsSuch) {
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(must_put("key" + std::to_string(i), pattern(kChunkedBytes, i)));
  const auto large = must_put("large", pattern(30 << 20, 1));
  const auto lost = half();
  world.client.set_missing(lost);
  const auto expected = find_lost(1000);  // what it would cost
  world.client.set_missing({});
  EXPECT_TRUE(find_lost(1000).empty());
  world.client.lose_chunks(lost);
  EXPECT_FALSE(expected.empty());
  for (const size_t range : {1000u, 32u}) EXPECT_EQ(find_lost(range), expected) << range;
  int gone = expected.contains("large") ? 1 : 0;
  for (int i = 0; i < 20; ++i) {
    const std::string key = "key" + std::to_string(i);
    const auto got = body_of(key);
    if (got) continue;
    ++gone;
    EXPECT_EQ(got.code(), Errc::corrupt);
    EXPECT_EQ(got.reason(), Reason::object_lost);
    EXPECT_TRUE(expected.contains(key));
    // It can be replaced, which cures it.
    ASSERT_TRUE(must_put(key, pattern(kChunkedBytes, i)));
    EXPECT_EQ(body_of(key).code(), Errc::ok);
  }
  EXPECT_EQ(gone, expected.size());
  EXPECT_LT(gone, 20);
  EXPECT_LE(find_lost(1000).size(), 1u) << "all small ones are written anew";
}

TEST(SessionNumbers, AreNeverGivenOutTwice) {
  for (const uint32_t last : {0u, 7u, UINT32_MAX - 3}) {
    const auto counter = last == 0 ? std::optional<std::string>() : encode_session_counter(last);
    const auto written = skip_session_numbers(counter, kNode);
    ASSERT_TRUE(written);
    EXPECT_EQ(written->front().key, session_counter_key());
    const uint32_t next = *decode_session_counter(*written->front().value);
    EXPECT_TRUE(next == UINT32_MAX || next >= last + 10'000);
    // The first ones are swept: sessions of the owner's, of a life that isn't its present one.
    EXPECT_EQ(written->at(1).key, keys::session(last + 1));
    EXPECT_EQ(SessionRecord::decode(*written->at(1).value)->owner, kNode);
  }
  EXPECT_FALSE(skip_session_numbers("nonsense", kNode));
}

}  // namespace
}  // namespace cairn::object
