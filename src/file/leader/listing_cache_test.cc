#include "file/leader/listing_cache.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace cairn::file {
namespace {

constexpr ListingCache::Version kListed{.directory = 7, .ctime = 100};

std::vector<DirectoryEntry> entries_at(const std::vector<uint64_t>& cookies, size_t name_bytes = 1) {
  std::vector<DirectoryEntry> entries;
  entries.reserve(cookies.size());
  for (const uint64_t cookie : cookies)
    entries.push_back({std::string(name_bytes, 'n'), {cookie + 1}, FileType::regular, cookie});
  return entries;
}

// The cached cookies of a page, and what is left to do.
std::string page_of(const ListingCache& cache, ListingCache::Version version, uint64_t cookie, size_t max_entries) {
  std::vector<DirectoryEntry> entries;
  const ListingCache::Rest rest = cache.read(version, cookie, max_entries, entries);
  std::string text;
  for (const DirectoryEntry& entry : entries) text += std::to_string(entry.cookie) + " ";
  if (!rest.more) return text + "end";
  if (rest.max_entries == 0) return text + "more";
  return text + "scan " + std::to_string(rest.max_entries) + " behind " + std::to_string(rest.cookie);
}

TEST(ListingCacheTest, PagesMayBeginAnywhereAndEndInAScan) {
  ListingCache cache;
  cache.add(kListed, 0, entries_at({10, 20, 30}), true);
  EXPECT_EQ(page_of(cache, kListed, 0, 2), "10 20 more");
  EXPECT_EQ(page_of(cache, kListed, 15, 5), "20 30 scan 3 behind 30");
  EXPECT_EQ(page_of(cache, kListed, 35, 5), "scan 5 behind 35");
  cache.add(kListed, 30, entries_at({40}), false);
  EXPECT_EQ(page_of(cache, kListed, 10, 2), "20 30 more");
  EXPECT_EQ(page_of(cache, kListed, 20, 2), "30 40 end");
  EXPECT_EQ(page_of(cache, kListed, 40, 2), "end");
}

TEST(ListingCacheTest, AListingHasNoGapsAndNoRepeats) {
  ListingCache cache;
  cache.add(kListed, 10, entries_at({20}), false);
  EXPECT_EQ(page_of(cache, kListed, 0, 5), "scan 5 behind 0");
  cache.add(kListed, 0, entries_at({10}), true);
  cache.add(kListed, 30, entries_at({40}), false);
  cache.add(kListed, 10, entries_at({20}), true);
  cache.add(kListed, 10, entries_at({20}), true);
  EXPECT_EQ(page_of(cache, kListed, 0, 5), "10 20 scan 3 behind 20");
}

TEST(ListingCacheTest, VersionsOfADirectoryDoNotMix) {
  const ListingCache::Version changed{kListed.directory, kListed.ctime + 1};
  ListingCache cache;
  cache.add(kListed, 0, entries_at({10}), false);
  EXPECT_EQ(page_of(cache, changed, 0, 5), "scan 5 behind 0");
  cache.add(changed, 0, entries_at({10}), true);
  cache.add(kListed, 10, {}, false);
  EXPECT_EQ(page_of(cache, changed, 0, 5), "10 scan 4 behind 10");
}

TEST(ListingCacheTest, ItStaysWithinItsSize) {
  const ListingCache::Version other{kListed.directory + 1, kListed.ctime};
  ListingCache cache(1000);
  cache.add(other, 0, entries_at({10, 20}, 200), false);
  cache.add(kListed, 0, entries_at({10, 20}, 200), true);
  cache.add(kListed, 20, entries_at({30, 40}, 200), false);
  EXPECT_EQ(page_of(cache, other, 0, 5), "scan 5 behind 0");
  EXPECT_EQ(page_of(cache, kListed, 0, 5), "10 20 scan 3 behind 20");
}

}  // namespace
}  // namespace cairn::file
