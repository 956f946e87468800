#include "file/leader/record_cache.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace cairn::file {
namespace {

constexpr size_t kOwnBytes = RecordCache::kOwnBytes;

void load_many(RecordCache& cache, size_t first, size_t count) {
  for (size_t i = first; i < first + count; ++i) {
    cache.trim(0);
    cache.add_loaded(std::to_string(i), std::string(1000, 'v'));
  }
}

TEST(RecordCacheTest, HasTheLastValueOrNothingAndKeepsWhatIsNotCommitted) {
  struct Known {
    std::optional<std::string> value;
    uint64_t batch = 0;
    uint64_t evictions = 0;
  };
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): repeatable
  RecordCache cache(nullptr);
  std::map<std::string, Known> model;
  size_t misses = 0;
  for (uint64_t batch = 1000; batch < 100'000; ++batch) {
    const uint64_t committed = batch - 1000;
    cache.trim(committed);
    const std::string key = std::to_string(random() % 20'000);
    Known& known = model[key];
    if (const auto entry = cache.find(key)) {
      ASSERT_EQ(entry->value, known.value);
      ASSERT_EQ(entry->awaited_batch, known.batch);
    } else if (known.batch != 0) {
      ASSERT_LE(known.batch, committed);
      ASSERT_NE(cache.evictions(key), known.evictions);
      ++misses;
    }
    known = {std::string(random() % 2000, static_cast<char>(batch)), batch, cache.evictions(key)};
    if (random() % 8 == 0) known.value.reset();
    cache.write(key, known.value, batch, true);
    ASSERT_LT(cache.bytes(), kOwnBytes + kOwnBytes / 4);
  }
  EXPECT_GT(misses, 1000U);
}

TEST(RecordCacheTest, ALoadDoesNotReplaceAWriteAndADeferredWriteKeepsTheAwaitedBatch) {
  RecordCache cache(nullptr);
  cache.write("key", "first", 3, true);
  cache.write("key", "a longer second value", 4, false);
  cache.add_loaded("key", "stored");
  cache.clear(3);
  const RecordCache::Entry entry = cache.find("key").value_or(RecordCache::Entry{});
  EXPECT_EQ(entry.value, "a longer second value");
  EXPECT_EQ(entry.awaited_batch, 3U);
  cache.clear(4);
  EXPECT_FALSE(cache.find("key"));
}

TEST(RecordCacheTest, LargeCachesShareTheBudgetEqually) {
  CacheBudget budget(4 * kOwnBytes);
  RecordCache first(&budget);
  RecordCache second(&budget);
  load_many(first, 0, 50'000);
  EXPECT_GT(first.bytes(), 3 * kOwnBytes);
  load_many(second, 0, 50'000);
  load_many(first, 50'000, 1000);
  EXPECT_LT(first.bytes() + second.bytes(), 4 * kOwnBytes + kOwnBytes / 4);
  second.clear(0);
  EXPECT_EQ(budget.share(), 4 * kOwnBytes);
}

}  // namespace
}  // namespace cairn::file
