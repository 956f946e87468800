// Splits of a bucket's index: what they keep, what they cost, and faults at each of their steps.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "control/pools.h"
#include "object/data/stored_reader.h"
#include "object/index/split_test_fixture.h"

namespace cairn::object {
namespace {

using SplitCall = client::MemoryClient::Operation;
using SplitFault = client::MemoryClient::Fault;

TEST_F(SplitTest, KeysInAnyOrderSplitEvenlyAndAreCopiedAboutOnce) {
  constexpr size_t kKeys = 400;
  constexpr size_t kLimit = 40;
  store->start_worker({.lifecycle_interval = milliseconds(20), .index_limits = {.versions = kLimit}});
  const std::function<size_t(size_t)> orders[] = {[](size_t i) { return i; }, [](size_t i) { return kKeys - i; },
                                                  [](size_t i) { return i * 263 % kKeys; }};
  for (size_t order = 0; order < std::size(orders); ++order) {
    const std::string bucket = fmt::format("order{}", order);
    ASSERT_TRUE(run(&Store::create_bucket, store.get(), bucket, "me", CallContext{}));
    const uint64_t before = moved();
    for (size_t i = 0; i < kKeys; ++i)
      ASSERT_TRUE(run(&put, &world, store.get(), bucket, key_of(orders[order](i)), "x", WriteConditions{}));
    loop.run_for(milliseconds(500));
    const std::vector<size_t> sizes = objects_by_range(bucket);
    EXPECT_LE(std::ranges::max(sizes), kLimit) << order;
    EXPECT_GE(std::ranges::min(sizes), kLimit / 2) << order;
    EXPECT_LE(moved() - before, kKeys) << order;
  }
}

TEST_F(SplitTest, ALargeBucketOfTheFirstReleaseIsCountedAndEachKeyMovesOnce) {
  fill(200);
  forget_usage();
  split_all({.versions = 20});
  EXPECT_EQ(ranges(), 19u);
  EXPECT_EQ(moved(), 180u);
  EXPECT_EQ(used().objects, 200);
  std::set<engine::GroupId> groups;
  for (const Id128& id : range_ids("b")) groups.insert(world.client.group_of_key(id));
  EXPECT_GE(groups.size(), 6u);
}

TEST_F(SplitTest, SmallObjectsSplitByTheirBytes) {
  for (size_t i = 0; i < 20; ++i) write(key_of(i), pattern(10'000, i));
  split_all({.bytes = 300'000});
  EXPECT_EQ(ranges(), 1u);
  split_all({.bytes = 100'000});
  EXPECT_EQ(ranges(), 3u);
}

TEST_F(SplitTest, RangesStayInTheBucketsPool) {
  control::ClusterMap map = world.client.map();
  const control::PoolId pool = control::add_pool(map, {.name = "fast"}, std::vector(3, map.groups[0].replicas));
  world.client.set_map(map);
  ASSERT_TRUE(wait(&Store::remove_bucket));
  ASSERT_TRUE(
      run(&Store::add_bucket, store.get(), BucketInfo{.name = "b", .pool = "fast"}, BucketConfig{}, CallContext{}));
  fill(40);
  split_all({.versions = 8});
  EXPECT_GT(ranges(), 5u);
  for (const Id128& id : range_ids("b")) EXPECT_EQ(control::pool_of_keyed_id(map, id), pool);
}

TEST_F(SplitTest, AKeyWithManyVersionsMovesOnce) {
  set_versioning(Versioning::enabled);
  for (int i = 0; i < 30; ++i) write("m", "version");
  for (int round = 0; round < 4; ++round) {
    write(fmt::format("l{}", round), "below");
    write(fmt::format("n{}", 9 - round), "above");
    split_all({.versions = 8});
  }
  EXPECT_LE(ranges(), 3u);
  EXPECT_LT(moved(), 40u);
  EXPECT_EQ(versions().size(), 38u);
}

TEST_F(SplitTest, EveryKindOfListingIsTheSameAfterwards) {
  using namespace std::string_literals;
  const Lines parts = {"a", "a\0"s, "a\0b"s, "a\1", "b", "\xff"};
  for (const std::string& first : parts) write(first, "plain");
  write(std::string(1500, '\0'), "too long to be escaped");
  set_versioning(Versioning::enabled);
  for (const std::string& first : parts) {
    for (const std::string& second : parts) write(fmt::format("{}/{}", first, second), "1");
    write(first + "/a", "2");
    hide(first + "/b");
    ASSERT_TRUE(wait(&Store::create_upload, first + "/up", ObjectStore::UploadOptions{}));
  }
  const auto listings = [&] {
    std::vector<Lines> all;
    for (int bits = 0; bits < 32; ++bits) {
      const ListQuery query{.prefix = (bits & 1) != 0 ? "a" : "",
                            .delimiter = (bits & 2) != 0 ? "/" : "",
                            .max_keys = (bits & 4) != 0 ? 3u : 1000u,
                            .end_before = (bits & 8) != 0 ? "a\0b/b"s : "",
                            .reverse = (bits & 16) != 0};
      all.push_back(versions(query));
      all.push_back(current(query));
      all.push_back(uploads({.prefix = query.prefix, .delimiter = query.delimiter, .max_uploads = query.max_keys}));
    }
    return all;
  };
  const std::vector<Lines> before = listings();
  split_all({.versions = 4});
  EXPECT_GT(ranges(), 12u);
  EXPECT_EQ(listings(), before);
}

// One split of a bucket with every kind of record, and one fault.
class SplitWithFault : public SplitTest {
 public:
  void TestBody() override {}

  // False: the split has fewer calls.
  bool survive(uint64_t faulty_call, std::optional<SplitFault> fault) {
    fill_with_everything();
    const Lines before = everything();
    const auto counts = record_counts();
    lead_only_first_range();
    uint64_t calls = 0;
    std::optional<SplitCall> struck;
    world.client.set_fault_hook([&](SplitCall call) {
      if (calls++ != faulty_call) return SplitFault::none;
      struck = call;
      if (!fault) world.client.power_off();
      return fault.value_or(SplitFault::none);
    });
    const IndexLimits limits{.versions = 12};
    start_splitter(limits, seconds(1));
    loop.run_for(milliseconds(1900));
    world.client.set_fault_hook({});
    stop_splitters();
    world.client.power_on();
    if (!struck) return false;

    EXPECT_EQ(unreferenced_chunks(), 0u);
    EXPECT_EQ(lost_objects(), 0u);
    world.client.set_remote({});
    start_splitter(limits, seconds(1));
    loop.run_for(milliseconds(2500));
    EXPECT_EQ(everything(), before);
    EXPECT_EQ(record_counts(), counts);
    EXPECT_EQ(ranges(), 2u);
    EXPECT_EQ(records(keys::kBucketStates), 2u);
    EXPECT_TRUE(try_write("k9", "takes writes"));
    return true;
  }

 private:
  void fill_with_everything() {
    write("k8", "before versioning");
    set_versioning(Versioning::enabled);
    for (size_t i = 0; i < 8; ++i) write(fmt::format("k{}", i), "small");
    write("k7", pattern(kChunkedBytes, 1), {.delete_at_unix_s = world.wall.unix_ns() / 1'000'000'000 + 9999});
    hide("k7x");
    upload_parts("k8open");
    const std::string id = upload_parts("k9");
    ASSERT_TRUE(
        wait(&Store::complete_upload, "k9", id, ObjectStore::Completion{.parts = {{.number = 1, .etag = "e"}}}));
    write("k9", "second");
    write("k9", "third");
  }
  std::map<std::string, size_t> record_counts() {
    std::map<std::string, size_t> counts;
    for (const char* tag : {"o/", "h/", "r/", "d/", "t/", "u/", "p/", "x/"}) counts[tag] = records(tag);
    return counts;
  }
};

TEST(SplitFaults, ACrashOrALostResponseAtAnyCallLosesNothing) {
  for (const auto fault : {std::optional<SplitFault>(), {SplitFault::lose_reply}, {SplitFault::delay}}) {
    uint64_t call = 0;
    for (; !HasFailure(); ++call) {
      SCOPED_TRACE(fmt::format("call {}, fault {}", call, fault ? static_cast<int>(*fault) : -1));
      if (!SplitWithFault().survive(call, fault)) break;
    }
    EXPECT_GT(call, 80u);
  }
}

TEST_F(SplitTest, ReferencesAndLostObjectsAreFoundWhileTheyMove) {
  for (size_t i = 0; i < 120; ++i) write(key_of(i), pattern(kChunkedBytes, i));
  const std::vector<engine::ChunkId> chunks = world.client.chunks();
  for (size_t i = 0; i < chunks.size(); i += 10)
    ASSERT_TRUE(run(&client::Client::chunk_delete, &world.client, chunks[i], client::CallContext{}));
  start_splitter({.versions = 8}, milliseconds(10));
  size_t walks = 0;
  for (; moved() < 112 && walks < 1000; ++walks) {
    ASSERT_EQ(unreferenced_chunks(), 0u);
    ASSERT_EQ(lost_objects(), 12u);
  }
  EXPECT_GT(walks, 3u);
  EXPECT_EQ(moved(), 112u);
}

TEST_F(SplitTest, ALostDeleteIsNotTakenForDoneBecauseItsKeyHasMoved) {
  fill(20);
  const engine::GroupId group = world.client.group_of_key(range_ids("b").front());
  bool lost = false;
  bool stalled = false;
  world.client.set_fault_hook([&](SplitCall call) {
    if (lost) world.client.set_leaderless({group});
    stalled = lost;
    lost = lost || call == SplitCall::kv_batch;
    return lost && !stalled ? SplitFault::lose_call : SplitFault::none;
  });
  Scope scope(loop);
  scope.spawn(
      +[](Store* its) -> Task<void> {
        EXPECT_EQ((co_await its->remove("b", key_of(19), {}, {})).code(), Errc::closed);
      },
      store.get());
  EXPECT_TRUE(loop.run_until([&] { return stalled; }));
  loop.run_for(milliseconds(1));  // The repeated delete now sleeps, and the split overtakes it.
  world.client.set_fault_hook({});
  world.client.set_leaderless({});
  start_splitter({.versions = 16}, milliseconds(2));
  loop.run(&Scope::join, &scope);
  EXPECT_EQ(moved(), 8u);
  EXPECT_EQ(read(key_of(19)).value_or("deleted"), "x");
}

TEST_F(SplitTest, ASlowReaderKeepsAnObjectThatMovesAndIsDeleted) {
  fill(20);
  const std::string body = pattern(3 << 20, 1);
  write("z", body);
  const auto reader = wait(&Store::open, ObjectName("z"), static_cast<RangeChooser*>(nullptr)).value();
  split_all({.versions = 16});
  ASSERT_EQ(ranges(), 2u);
  ASSERT_TRUE(erase("z"));
  reap_for(kDeleteGrace * 4);
  EXPECT_TRUE(run(&read_all, reader.get()).value_or("") == body);
}

TEST_F(SplitTest, EnablingVersioningStopsCommitsPlannedWithoutItInEveryRange) {
  fill(20);
  write("z", "first");
  split_all({.versions = 16});
  const auto writer = wait(&Store::put, std::string("z")).value();
  ASSERT_TRUE(run(&write_all, &world.pool, writer.get(), pattern(kChunkedBytes, 1), size_t{1} << 20));
  const std::vector<Id128> ids = range_ids("b");
  const auto state_of_last = [&] {
    return world.client.contents(world.client.group_of_key(ids.back())).at(keys::bucket_state(ids.back()));
  };
  const std::string planned_with = state_of_last();
  set_versioning(Versioning::enabled);
  EXPECT_NE(state_of_last(), planned_with) << "commits require this record to be unchanged";
  ASSERT_TRUE(run(&Writer::commit, writer.get(), Writer::Commit{.etag = "second"}));
  EXPECT_EQ(versions({.prefix = "z"}), (Lines{"z=second*", "z=first"}));
}

TEST_F(SplitTest, QuotasExpiryAndLifecycleRulesCoverAllRanges) {
  for (size_t i = 0; i < 30; ++i) {
    const int64_t soon = world.wall.unix_ns() / 1'000'000'000 + 60;
    write(key_of(i), "x", {.delete_at_unix_s = i % 3 == 0 ? soon : 0});
  }
  split_all({.versions = 8});
  ASSERT_TRUE(configure([](BucketConfig& config) { config.quota.objects = 31; }));
  EXPECT_TRUE(try_write("z", "fits"));
  EXPECT_TRUE(is_quota_error(try_write("a", "too many").error()));
  EXPECT_TRUE(try_write(key_of(29), "replaces"));

  start_splitter({}, seconds(30));
  loop.run_for(seconds(70));
  EXPECT_EQ(used().objects, 21);
  ASSERT_TRUE(configure([](BucketConfig& config) { config.lifecycle = {{.enabled = true, .expire_unix_s = 1}}; }));
  loop.run_for(seconds(40));
  EXPECT_EQ(used(), Usage());
  EXPECT_EQ(records(keys::kObjects) + records(keys::kExpiries), 0u);
}

TEST_F(SplitTest, AFullClusterPostponesTheSplitAndKeepsServing) {
  fill(20);
  world.client.set_keys_full(true);
  split_all({.versions = 16});
  EXPECT_EQ(ranges(), 1u);
  EXPECT_TRUE(erase(key_of(19)));
  world.client.set_keys_full(false);
  split_all({.versions = 16});
  EXPECT_EQ(ranges(), 2u);
  EXPECT_EQ(records(keys::kBucketStates), 2u);
}

TEST_F(SplitTest, ARemovedBucketLeavesNothing) {
  fill(30);
  upload_parts("z");
  split_all({.versions = 8});
  for (size_t i = 0; i < 29; ++i) ASSERT_TRUE(erase(key_of(i)));
  EXPECT_EQ(wait(&Store::remove_bucket).code(), Errc::condition_failed);
  ASSERT_TRUE(erase(key_of(29)));
  ASSERT_TRUE(wait(&Store::remove_bucket));
  EXPECT_EQ(try_write("z", "late").code(), Errc::not_found);
  reap_for(seconds(70));
  for (const char* tag : {"b/", "c/", "i/", "n/", "p/", "q/", "u/", "z/"}) EXPECT_EQ(records(tag), 0u) << tag;
  EXPECT_TRUE(world.client.chunks().empty());
}

}  // namespace
}  // namespace cairn::object
