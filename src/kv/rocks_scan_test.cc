// RocksDB against MemoryStore, in the shapes that a large store has and a test's store usually lacks: many files in
// several levels, of which few blocks are cached.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <rocksdb/db.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>

#include "base/rng.h"
#include "kv/memory_store.h"
#include "kv/rocks_scan.h"
#include "kv/rocks_view.h"

namespace cairn::kv {
namespace {

// A database with the product's options, except that its files and levels are tiny.
class TinyFileStore {
 public:
  TinyFileStore() {
    std::string pattern = (std::filesystem::temp_directory_path() / "cairn-kv-XXXXXX").string();
    path_ = ::mkdtemp(pattern.data());
  }
  TinyFileStore(const TinyFileStore&) = delete;
  TinyFileStore& operator=(const TinyFileStore&) = delete;
  ~TinyFileStore() {
    close();
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }

  // With a cold cache. What was not flushed is lost.
  void open(size_t cache_bytes) {
    close();
    database_ = std::make_shared<RocksDatabase>();
    database_->guard = std::make_shared<CompactionGuard>(nullptr);
    database_->path = path_;
    database_->disk = std::make_shared<DiskWatch>(path_);
    rocksdb::Options options = rocks_options({.path = path_}, rocksdb::NewLRUCache(cache_bytes, 0));
    options.target_file_size_base = 12 << 10;
    options.max_bytes_for_level_base = 48 << 10;
    options.max_bytes_for_level_multiplier = 3;
    options.level0_file_num_compaction_trigger = 2;
    rocksdb::DB* db = nullptr;
    const rocksdb::Status status = rocksdb::DB::Open(options, path_, &db);
    ASSERT_TRUE(status.ok()) << status.ToString();
    database_->db.reset(db);
    view_ = std::make_unique<RocksView>(database_, "s1/", helpers_, *reactor_, registry_, "");
  }
  void close() {
    view_.reset();
    database_.reset();
  }

  OrderedStore& view() { return *view_; }
  rocksdb::DB& db() { return *database_->db; }
  Result<void> flush() { return reactor_->run_task(&OrderedStore::flush, view_.get()); }
  void write(const std::vector<Mutation>& mutations) {
    Result<void> written = view_->write(mutations);
    while (written.code() == Errc::busy && flush()) written = view_->write(mutations);
    ASSERT_TRUE(written) << written.error().to_string();
  }
  Result<ScanResult> scan(OrderedStore& store, const ScanOptions& options) {
    return reactor_->run_task(&OrderedStore::scan, &store, options);
  }
  Result<std::optional<std::string>> get(OrderedStore& store, std::string_view key) {
    return reactor_->run_task(&OrderedStore::get, &store, key);
  }
  // Ascending by first key.
  std::vector<rocksdb::LiveFileMetaData> files() {
    std::vector<rocksdb::LiveFileMetaData> files;
    db().GetLiveFilesMetaData(&files);
    std::ranges::sort(files, {}, &rocksdb::LiveFileMetaData::smallestkey);
    return files;
  }

 private:
  std::string path_;
  SystemRng rng_;
  Registry registry_;
  std::unique_ptr<Reactor> reactor_ = *Reactor::create({.mode = Mode::economy, .rng = rng_, .registry = registry_});
  OffloadPool helpers_{"kv", 1};
  std::shared_ptr<RocksDatabase> database_;
  std::unique_ptr<OrderedStore> view_;
};

constexpr uint64_t kKeySpace = 3000;
constexpr size_t kLargeCache = 32 << 20;

std::string numbered_key(uint64_t number) { return fmt::format("key{:05}", number); }

std::string noise(Rng& rng, size_t size) {
  std::string value(size, '\0');
  rng.fill(std::as_writable_bytes(std::span(value)));
  return value;
}

// Mostly scattered puts; sometimes a run of deletes, longer than a scan may skip on the reactor.
std::vector<Mutation> random_mutations(Rng& rng) {
  std::vector<Mutation> mutations;
  if (rng.chance(1, 60)) {
    const uint64_t first = rng.below(kKeySpace);
    for (uint64_t i = rng.below(700); i > 0; --i) mutations.push_back({numbered_key(first + i), std::nullopt});
    return mutations;
  }
  for (uint64_t i = 1 + rng.below(80); i > 0; --i) {
    mutations.push_back({numbered_key(rng.below(kKeySpace)), std::nullopt});
    if (rng.chance(7, 8)) mutations.back().value = noise(rng, rng.chance(1, 10) ? 0 : rng.below(400));
  }
  return mutations;
}

ScanOptions random_scan(Rng& rng) {
  ScanOptions options;
  const uint64_t first = rng.below(kKeySpace);
  if (rng.chance(9, 10)) options.begin = numbered_key(first);
  if (rng.chance(3, 4)) options.end = numbered_key(first + rng.below(rng.chance(1, 2) ? 100 : 1000));
  options.max_items = 1 + rng.below(rng.chance(1, 2) ? 60 : 1000);
  if (rng.chance(1, 4)) options.max_bytes = rng.below(20'000);
  options.keys_only = rng.chance(1, 4);
  options.reverse = rng.chance(1, 3);
  return options;
}

void expect_same_scan(TinyFileStore& rocks, MemoryStore& model, const ScanOptions& options) {
  const auto found = rocks.scan(rocks.view(), options);
  ASSERT_TRUE(found) << found.error().to_string();
  const ScanResult wanted = *rocks.scan(model, options);
  ASSERT_EQ(found->items.size(), wanted.items.size()) << "from " << options.begin << " to " << options.end;
  ASSERT_EQ(found->more, wanted.more);
  for (size_t i = 0; i < wanted.items.size(); ++i) {
    ASSERT_EQ(found->items[i].key, wanted.items[i].key);
    ASSERT_TRUE(found->items[i].value == wanted.items[i].value) << "another version of " << wanted.items[i].key;
  }
}

void compare_with_model(uint64_t seed, size_t cache_bytes) {
  SeededRng rng(seed);
  TinyFileStore rocks;
  MemoryStore model;
  ASSERT_NO_FATAL_FAILURE(rocks.open(cache_bytes));
  // The neighbours in the key space, which no scan may return.
  ASSERT_TRUE(rocks.db().Put({}, "s0/z", "before").ok() && rocks.db().Put({}, "s2/a", "behind").ok());
  size_t most_levels = 0;
  for (int step = 0; step < 1800 && !::testing::Test::HasFatalFailure(); ++step) {
    SCOPED_TRACE(fmt::format("seed {}, step {}", seed, step));
    const uint64_t choice = rng.below(1000);
    if (choice < 150 || step < 100) {
      const std::vector<Mutation> mutations = random_mutations(rng);
      rocks.write(mutations);
      ASSERT_TRUE(model.write(mutations));
      if (rng.chance(1, 12)) ASSERT_TRUE(rocks.flush());
    } else if (choice < 160) {
      ASSERT_TRUE(rocks.flush());
      std::set<int> levels;
      for (const auto& file : rocks.files()) levels.insert(file.level);
      most_levels = std::max(most_levels, levels.size());
      rocks.open(cache_bytes);
    } else if (choice < 650) {
      const std::string key = numbered_key(rng.below(kKeySpace));
      const auto found = rocks.get(rocks.view(), key);
      ASSERT_TRUE(found) << found.error().to_string();
      ASSERT_TRUE(*found == *rocks.get(model, key)) << key;
    } else {
      expect_same_scan(rocks, model, random_scan(rng));
    }
  }
  if (!::testing::Test::HasFatalFailure()) EXPECT_GE(most_levels, 2u) << "the test did not reach the shape it is for";
}

TEST(RocksAgainstMemory, WithAColdCache) {
  for (uint64_t seed = 1; seed <= 2; ++seed) compare_with_model(seed, kLargeCache);
}

TEST(RocksAgainstMemory, WithATinyCache) {
  for (uint64_t seed = 3; seed <= 4; ++seed) compare_with_model(seed, 320 << 10);
}

// All keys in one level of many files.
class OneLevelOfFiles : public ::testing::Test {
 protected:
  static constexpr size_t kKeys = 600;

  void SetUp() override {
    SeededRng rng(1);
    rocks.open(kLargeCache);
    for (int round = 0; round < 2; ++round) {  // Twice, because a single file would be moved and not split.
      for (size_t i = 0; i < kKeys; ++i) rocks.write({{numbered_key(i), noise(rng, 200)}});
      ASSERT_TRUE(rocks.flush());
    }
    ASSERT_TRUE(rocks.db().CompactRange({}, nullptr, nullptr).ok());
    files = rocks.files();
    ASSERT_GE(files.size(), 4u);
    rocks.close();
  }

  TinyFileStore rocks;
  std::vector<rocksdb::LiveFileMetaData> files;
};

TEST_F(OneLevelOfFiles, AScanGoesOnFromACachedFileIntoAColdOne) {
  rocks.open(kLargeCache);
  for (size_t i = 0; "s1/" + numbered_key(i) <= files[0].largestkey; ++i) {
    ASSERT_TRUE(rocks.get(rocks.view(), numbered_key(i)));
  }
  EXPECT_EQ(rocks.scan(rocks.view(), {})->items.size(), kKeys);
}

TEST_F(OneLevelOfFiles, ACorruptFirstBlockOfAFileIsAnErrorAndNotTheEnd) {
  {
    std::fstream file(files[2].db_path + files[2].name, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(100);
    ASSERT_TRUE(file << "corruption");
  }
  rocks.open(kLargeCache);
  EXPECT_EQ(rocks.scan(rocks.view(), {}).code(), Errc::corrupt);
}

TEST_F(OneLevelOfFiles, DeletesInOneRangeDoNotCauseARewriteOfAnother) {
  rocks.open(kLargeCache);
  std::vector<Mutation> mutations{{numbered_key(0), "changed"}, {numbered_key(kKeys - 1), "changed"}};
  for (uint64_t i = 0; i < 2000; ++i) mutations.push_back({"queue/" + numbered_key(i), std::nullopt});
  rocks.write(mutations);
  ASSERT_TRUE(rocks.db().SetOptions({{"max_bytes_for_level_base", "16777216"}}).ok());
  ASSERT_TRUE(rocks.flush());
  ASSERT_TRUE(rocks.db().PauseBackgroundWork().ok());  // Waits for a compaction that has begun.
  uint64_t pending = 0;
  ASSERT_TRUE(rocks.db().GetIntProperty(rocksdb::DB::Properties::kCompactionPending, &pending));
  EXPECT_EQ(pending, 0u);
  EXPECT_EQ(rocks.files().size(), files.size() + 1);
  EXPECT_EQ(std::ranges::count(rocks.files(), 0, &rocksdb::LiveFileMetaData::level), 1);
  ASSERT_TRUE(rocks.db().ContinueBackgroundWork().ok());
}

// With RocksDB's default options, under which release 7.8 drops the rest of the level in this situation.
TEST_F(OneLevelOfFiles, TheBackwardPassNoticesWhatAnIteratorDrops) {
  rocks.open(kLargeCache);
  std::string value;
  for (size_t i = 0; i < kKeys; ++i) {
    const std::string key = "s1/" + numbered_key(i);
    if (key <= files[0].largestkey || key >= files[2].smallestkey) ASSERT_TRUE(rocks.db().Get({}, key, &value).ok());
  }
  rocksdb::ReadOptions cached_only;
  cached_only.read_tier = rocksdb::kBlockCacheTier;
  const std::unique_ptr<rocksdb::Iterator> it(rocks.db().NewIterator(cached_only));
  ScanResult result;
  EXPECT_FALSE(read_confirmed_page(*it, {}, 3, SIZE_MAX, result).ok());
  EXPECT_LT(result.items.size(), kKeys);
}

}  // namespace
}  // namespace cairn::kv
