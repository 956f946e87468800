#include "kv/row_cache.h"

#include <gtest/gtest.h>

#include <map>

#include "base/rng.h"

namespace cairn::kv {
namespace {

TEST(RowCache, NeverDiffersFromTheStore) {
  SeededRng rng(1);
  RowCache cache;
  std::map<std::string, std::optional<std::string>> store;
  int hits = 0;
  for (int step = 0; step < 50'000; ++step) {
    const std::string key = std::to_string(rng.below(2 * RowCache::kSlots));
    std::optional<std::string>& value = store[key];
    if (rng.below(3) == 0) {
      value = std::to_string(step) + std::string(rng.below(RowCache::kMaxRowBytes + 100), 'x');
      if (rng.below(4) == 0) value.reset();
      cache.update({key, value});
    } else if (const auto* cached = cache.find(key)) {
      ASSERT_EQ(*cached, value) << key;
      ++hits;
    } else {
      cache.insert(key, value);
    }
  }
  EXPECT_GT(hits, 5'000);
}

TEST(RowCache, KeepsNoLargeRow) {
  RowCache cache;
  cache.insert("key", std::string(RowCache::kMaxRowBytes, 'x'));
  EXPECT_EQ(cache.find("key"), nullptr);
}

}  // namespace
}  // namespace cairn::kv
