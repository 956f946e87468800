#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <thread>

#include "kv/device_files.h"
#include "kv/integrity/manifest_check.h"
#include "kv/rocks_store.h"
#include "kv/salvage_store.h"
#include "kv/testing/fake_raw_device.h"
#include "reactor/offload.h"
#include "reactor/reactor.h"

namespace cairn::kv {
namespace {

struct FileIntegrity : ::testing::Test {
  static constexpr uint64_t kPage = kDevicePageBytes;
  static constexpr uint64_t kSpace = 32 * kSegmentBytes;

  // All space is reserve, so none is returned.
  static DeviceFiles::Options options(bool read_only = false) {
    return {.device = Id128{{7}}, .reserve = {.flush_bytes = kSpace}, .read_only = read_only};
  }
  FileIntegrity() : files(DeviceFiles::format(device, options()).value()) {
    files->add_space({{kSegmentBytes, kSpace}});
  }

  std::string noise(size_t bytes) {
    std::string text(bytes, '\0');
    rng.fill(std::as_writable_bytes(std::span(text)));
    return text;
  }
  std::string write_file(const std::string& name, size_t bytes, SpacePriority priority) {
    const std::string content = noise(bytes);
    const auto writer = files->create(name, priority).value();
    EXPECT_TRUE(writer->append(content) && writer->sync() && writer->close() && files->commit());
    return content;
  }
  FileEntry entry_of(const std::string& name) {
    return read_table(device, read_root(device, options().device).value()).value().files.at(name);
  }
  void corrupt(const DeviceExtents& extents, uint64_t first_page, uint64_t pages = 1) {
    EXPECT_TRUE(write_extents(device, extents, first_page * kPage, PageBuffer::copy_of(noise(pages * kPage)).span()));
  }
  void scrub(const std::string& name) const {
    const auto reader = files->open(name).value();
    for (uint64_t segment = 0; segment < reader->segments(); ++segment) reader->scrub(segment);
  }

  SeededRng rng{1};
  FakeRawDevice device;
  std::unique_ptr<DeviceFiles> files;
};

TEST_F(FileIntegrity, ParityRepairsAnyRunOfSixteenPages) {
  for (const size_t bytes : {kSegmentBytes, kSegmentBytes + 1, kSegmentBytes + 20 * kPage, 2 * kSegmentBytes - 7}) {
    const std::string content = write_file("a", bytes, SpacePriority::flush);
    const FileEntry entry = entry_of("a");
    ASSERT_EQ(entry.redundancy.kind, Redundancy::Kind::parity);
    const uint64_t last = round_up_to_pages(bytes) / kPage - kParityPages;
    for (const uint64_t first : {uint64_t{0}, rng.below(last), last}) {
      files = DeviceFiles::mount(device, options()).value();
      corrupt(entry.redundancy.extents, 0, 1 + kParityPages);
      scrub("a");
      corrupt(entry.extents, first, kParityPages);
      EXPECT_TRUE(files->read_file("a").value() == content) << bytes << " " << first;
      scrub("a");
      EXPECT_EQ(files->repaired_pages(), 1 + 2 * kParityPages);
      EXPECT_TRUE(files->damage().empty());
    }
  }
}

TEST_F(FileIntegrity, DeferredCompactionsResumeAfterTheirRounds) {
  const auto store = RocksStore::open({.path = "store", .files = files.get(), .deferred_compaction_rounds = 3}).value();
  const auto is_deferred = [this] {
    std::vector<std::string> names = files->list();
    std::erase_if(names, [](const std::string& name) { return !name.starts_with("OPTIONS"); });
    return files->read_file(names.back()).value().contains("disable_auto_compactions=true");
  };
  for (int round = 0; round < 3; ++round) {
    EXPECT_TRUE(is_deferred());
    store->maintain();
  }
  EXPECT_FALSE(is_deferred());
}

TEST_F(FileIntegrity, AFileThatIsStillGrowingHasTwoCopies) {
  const auto log = files->create("log").value();
  ASSERT_TRUE(files->commit());
  std::string content;
  for (int i = 0; i < 30; ++i) {
    const std::string more = noise(kPage + rng.below(kPage));
    content += more;
    ASSERT_TRUE(log->append(more) && log->sync());
    corrupt(entry_of("log").extents, 0, content.size() / kPage);
    const size_t operations = device.operations();
    EXPECT_TRUE(DeviceFiles::mount(device, options(true)).value()->read_file("log").value() == content);
    EXPECT_EQ(device.operations(), operations);
  }
}

TEST_F(FileIntegrity, ALossIsReportedAndLeavesTheParityAlone) {
  const std::string content = write_file("a", kSegmentBytes, SpacePriority::flush);
  const DeviceExtents extents = entry_of("a").extents;
  corrupt(extents, 0, kParityPages + 1);
  EXPECT_EQ(files->read_file("a").code(), Errc::corrupt);
  EXPECT_EQ(files->damage().at("a").lost_pages, 2U);
  ASSERT_TRUE(write_extents(device, extents, 0, PageBuffer::copy_of(content.substr(0, kPage)).span()));
  EXPECT_TRUE(files->read_file("a").value() == content);
  EXPECT_TRUE(files->damage().empty());
}

TEST_F(FileIntegrity, APageThatStaysUnreadableIsServedAndReported) {
  const std::string content = write_file("a", 3 * kPage, SpacePriority::small_file);
  device.make_unreadable(entry_of("a").extents.front().offset);
  EXPECT_TRUE(files->read_file("a").value() == content);
  EXPECT_EQ(files->damage().at("a").unrepaired_pages, 1U);
  EXPECT_EQ(files->repaired_pages(), 0U);
}

TEST_F(FileIntegrity, TheRedundancyOfAnotherGenerationIsIgnored) {
  write_file("a", kPage, SpacePriority::small_file);
  const std::string bytes = FileTable{.owned = {}, .files = {{"a", entry_of("a")}}}.encode(5);
  EXPECT_EQ(FileTable::decode(bytes, 5)->files.at("a").redundancy.kind, Redundancy::Kind::mirror);
  EXPECT_EQ(FileTable::decode(bytes, 6)->files.at("a").redundancy.kind, Redundancy::Kind::none);
}

struct StoreIntegrity : FileIntegrity {
  StoreIntegrity() { reopen(); }

  void reopen() {
    view.reset();
    store.reset();
    store = RocksStore::open({.path = "device", .files = files.get()}).value();
    view = store->view("s0/", helpers, *reactor, registry, "");
  }
  Result<void> write_table_of(const std::vector<Mutation>& mutations) {
    while (view->write(mutations).code() == Errc::busy) {
      store->maintain();
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return reactor->run_task(&OrderedStore::flush, view.get());
  }
  Result<std::map<std::string, std::string>> scan_all() {
    std::map<std::string, std::string> found;
    for (ScanOptions range{.max_items = 300};;) {
      TRY(const ScanResult page, reactor->run_task(&OrderedStore::scan, view.get(), range));
      for (const KeyValue& item : page.items) found[item.key] = item.value;
      if (!page.more) return found;
      range.begin = page.items.back().key + '\0';
    }
  }

  Registry registry;
  OffloadPool helpers{"kv-test", 1};
  std::unique_ptr<Reactor> reactor =
      Reactor::create({.mode = Mode::economy, .wake_cost = microseconds(50), .rng = rng, .registry = registry}).value();
  std::unique_ptr<RocksStore> store;
  std::unique_ptr<OrderedStore> view;
};

TEST_F(StoreIntegrity, EveryFlippedBitOfAManifestIsFoundAndEveryTornTailAccepted) {
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(write_table_of({{"key", "value"}}));
  const std::string current = files->read_file("CURRENT").value();
  const std::string manifest = files->read_file(current.substr(0, current.size() - 1)).value();
  ASSERT_TRUE(check_manifest(manifest, false));
  EXPECT_FALSE(check_manifest(manifest.substr(0, manifest.size() - 1), false));
  for (size_t size = 100; size < manifest.size(); ++size) ASSERT_TRUE(check_manifest(manifest.substr(0, size), true));
  for (size_t bit = 0; bit < 8 * manifest.size(); ++bit) {
    std::string flipped = manifest;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ 1 << bit % 8);
    ASSERT_FALSE(check_manifest(flipped, true)) << bit;
  }
}

TEST_F(StoreIntegrity, LostBlocksStopNoWriteAndBringBackNoOldValue) {
  std::vector<Mutation> keys(1000);
  for (size_t i = 0; i < keys.size(); ++i) keys[i] = {fmt::format("key {:04}", i), "old"};
  ASSERT_TRUE(write_table_of(keys));
  for (Mutation& key : keys) key.value = rng.chance(1, 4) ? std::nullopt : std::optional(noise(500));
  ASSERT_TRUE(write_table_of(keys));
  const std::string table = *store->tables_with("").rbegin();
  for (const uint64_t page : {10, 12, 17, 60}) {
    corrupt(entry_of(table).extents, page);
    corrupt(entry_of(table).redundancy.extents, page);
  }
  reopen();
  for (size_t i = 0; i < keys.size(); i += 10) {
    keys[i].value = "newest";
    ASSERT_TRUE(write_table_of({keys[i]})) << i;
  }
  store->maintain();
  // A compaction that began before the pause holds its tables until its thread reaches the corrupt block.
  for (int round = 0; round < 2000 && (store->corrupt_tables().empty() || store->tables_with("").size() >= 20);
       ++round) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    store->maintain();
  }
  EXPECT_EQ(store->corrupt_tables(), std::set{table});
  EXPECT_LT(store->tables_with("").size(), 20U);

  std::map<std::string, std::string> readable;
  size_t lost = 0;
  for (const Mutation& key : keys) {
    const auto value = reactor->run_task(&OrderedStore::get, view.get(), std::string_view(key.key));
    ASSERT_TRUE(value ? *value == key.value : value.code() == Errc::corrupt && key.value != "newest") << key.key;
    lost += value ? 0 : 1;
    if (value && *value) readable[key.key] = **value;
  }
  EXPECT_GT(lost, 0U);
  EXPECT_LT(lost, 200U);
  EXPECT_EQ(scan_all().code(), Errc::corrupt);
  store->set_salvage([](std::string_view, std::string_view last) { return last < "s0/key 0500"; });
  EXPECT_EQ(scan_all().code(), Errc::corrupt);
  store->set_salvage([](std::string_view, std::string_view) { return true; });
  EXPECT_TRUE(scan_all().value() == readable);
}

TEST_F(StoreIntegrity, ASalvageReadsAroundLostBlocksWithOrWithoutTheManifest) {
  std::vector<Mutation> keys(600);
  for (size_t i = 0; i < keys.size(); ++i) keys[i] = {fmt::format("key {:04}", i), noise(100)};
  ASSERT_TRUE(write_table_of(keys));
  const FileEntry table = entry_of(*store->tables_with("").rbegin());
  keys[0].value = "newest";
  ASSERT_TRUE(write_table_of({keys[0]}));
  view.reset();
  store.reset();
  corrupt(table.extents, 6);
  corrupt(table.redundancy.extents, 6, 2);
  for (const bool has_manifest : {true, false}) {
    ASSERT_TRUE(has_manifest || files->replace_file("CURRENT", "invalid"));
    const auto read_only = DeviceFiles::mount(device, options(true)).value();
    const auto salvage = SalvageStore::open(read_only.get(), nullptr).value();
    EXPECT_NE(salvage->may_be_stale(), has_manifest);
    const auto rest = salvage->view("s0/", *reactor, registry);
    EXPECT_EQ(reactor->run_task(&OrderedStore::scan, rest.get(), ScanOptions{}).code(), Errc::corrupt);
    size_t found = 0;
    for (ScanOptions range{.keys_only = true, .skip_corrupt = true};;) {
      const ScanResult page = reactor->run_task(&OrderedStore::scan, rest.get(), range).value();
      for (const KeyValue& item : page.items) {
        const auto value = reactor->run_task(&OrderedStore::get, rest.get(), std::string_view(item.key));
        EXPECT_TRUE(value && *value == keys.at(std::stoul(item.key.substr(4))).value) << item.key;
        ++found;
      }
      if (!page.more) break;
      range.begin = page.items.back().key + '\0';
    }
    EXPECT_GT(found, 440U);
    EXPECT_LT(found, keys.size());
  }
}

TEST_F(StoreIntegrity, DeletesGoOnWhileNoCompactionFits) {
  for (int i = 0; i < 10; ++i)
    ASSERT_TRUE(write_table_of({{"a", ""}, {fmt::format("big {}", i), noise(kSegmentBytes)}}));
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(write_table_of({{"a", std::nullopt}})) << i;
  EXPECT_EQ(scan_all().value().size(), 10U);
}

}  // namespace
}  // namespace cairn::kv
