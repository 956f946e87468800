#include "kv/device_files.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <thread>

#include "kv/rocks_store.h"
#include "kv/testing/fake_raw_device.h"
#include "reactor/offload.h"
#include "reactor/reactor.h"

namespace cairn::kv {
namespace {

constexpr uint64_t kMebibyte = uint64_t{1} << 20;
using Contents = std::map<std::string, std::string>;

DeviceFiles::Options files_options() {
  return {.device = Id128{{7}}, .reserve = {.flush_bytes = kMebibyte, .compaction_bytes = 2 * kMebibyte}};
}

// Single units with gaps between them, the worst that a shard can lend.
DeviceExtents scattered_space(uint64_t bytes) {
  DeviceExtents extents;
  for (uint64_t at = 0; at < bytes; at += kExtentUnitBytes) extents.push_back({kMebibyte + 2 * at, kExtentUnitBytes});
  return extents;
}

std::string random_text(Rng& rng, size_t bytes) {
  std::string text(bytes, '\0');
  rng.fill(std::as_writable_bytes(std::span(text)));
  return text;
}

Contents contents_of(DeviceFiles& files) {
  Contents contents;
  for (const std::string& name : files.list()) contents[name] = files.read_file(name).value();
  return contents;
}

// Lends single units at once, and overwrites what it gets back.
class FakeShards {
 public:
  FakeShards(FakeRawDevice& device, uint64_t bytes) : device_(device) {
    for (const DeviceExtent& extent : scattered_space(bytes)) EXPECT_TRUE(free_.add(extent));
    DeviceFiles::Options options = files_options();
    options.on_space_change = [this] { settle(); };
    files = DeviceFiles::format(device, options).value();
    settle();
  }

  // Chunks take everything that is free.
  void fill() {
    const std::lock_guard lock(mutex_);
    free_ = {};
    files->set_lendable_bytes(0);
  }

  std::unique_ptr<DeviceFiles> files;
  uint64_t returned_bytes = 0;

 private:
  void settle() {
    const std::lock_guard lock(mutex_);
    for (const DeviceExtent& extent : files->take_returned()) {
      device_.overwrite({extent.offset, kDevicePageBytes});
      returned_bytes += extent.length;
      EXPECT_TRUE(free_.add(extent));
    }
    const DeviceExtents lent = free_.take_first(std::min(free_.bytes(), files->shortfall_bytes()));
    files->set_lendable_bytes(free_.bytes());
    if (!lent.empty()) files->add_space(lent);
  }

  FakeRawDevice& device_;
  std::recursive_mutex mutex_;
  ExtentSet free_;
};

TEST(DeviceFiles, ReadsAnyRangeOfAScatteredFile) {
  FakeRawDevice device;
  FakeShards shards(device, 16 * kMebibyte);
  SeededRng rng(1);
  const std::string content = random_text(rng, 2 * kMebibyte + 777);
  const auto writer = shards.files->create("a").value();
  ASSERT_TRUE(writer->append(content));
  for (const bool closed : {false, true}) {
    ASSERT_TRUE(closed ? writer->close() : writer->sync());
    const auto reader = shards.files->open("a").value();
    for (int i = 0; i < 200; ++i) {
      const uint64_t offset = i % 2 == 0 ? rng.below(content.size()) : content.size() - rng.below(9000);
      std::string out(rng.below(200'000), '\0');
      out.resize(reader->read(offset, out).value());
      ASSERT_TRUE(out == content.substr(offset, out.size())) << offset;
    }
    EXPECT_TRUE(shards.files->read_file("a").value() == content);
  }
}

TEST(DeviceFiles, APowerCutAtAnyWriteLeavesACommittedState) {
  FakeRawDevice device;
  FakeShards shards(device, 16 * kMebibyte);
  DeviceFiles& files = *shards.files;
  SeededRng rng(2);
  Contents model{{"log", ""}};
  const auto log = files.create("log").value();
  ASSERT_TRUE(files.commit());
  // The state that must be there, by the number of operations from which on it must.
  std::map<size_t, Contents> states{{device.operations(), model}};
  for (int step = 0; step < 60; ++step) {
    const std::string name = fmt::format("file {}", rng.below(4));
    if (step % 3 == 0) {
      const std::string more = random_text(rng, 1 + rng.below(6000));
      model["log"] += more;
      ASSERT_TRUE(log->append(more));
      ASSERT_TRUE(log->sync());
    } else if (model.contains(name) && rng.chance(1, 2)) {
      model.erase(name);
      ASSERT_TRUE(files.remove(name));
      ASSERT_TRUE(files.commit());
    } else {
      model[name] = random_text(rng, rng.below(rng.chance(1, 4) ? 400'000 : 9000));
      ASSERT_TRUE(files.replace_file(name, model[name]));
    }
    states[device.operations()] = model;
  }
  EXPECT_GT(shards.returned_bytes, 0U);
  for (size_t cut = states.begin()->first; cut <= device.operations(); ++cut) {
    const auto left = device.after_power_cut(cut, rng);
    const auto mounted = DeviceFiles::mount(*left, files_options());
    ASSERT_TRUE(mounted) << cut << ": " << mounted.error().to_string();
    const Contents found = contents_of(**mounted);
    const auto next = states.upper_bound(cut);
    ASSERT_TRUE(found == std::prev(next)->second || (next != states.end() && found == next->second)) << cut;
  }
}

TEST(DeviceFiles, ARemovedFileStaysReadableWhileItIsOpen) {
  FakeRawDevice device;
  FakeShards shards(device, 16 * kMebibyte);
  ASSERT_TRUE(shards.files->replace_file("a", "first"));
  const auto reader = shards.files->open("a").value();
  ASSERT_TRUE(shards.files->remove("a"));
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(shards.files->replace_file("b", "other"));
  std::string out(5, '\0');
  ASSERT_TRUE(reader->read(0, out));
  EXPECT_EQ(out, "first");
  EXPECT_EQ(shards.files->open("a").code(), Errc::not_found);
}

TEST(DeviceFiles, SurvivesOneBadCopyOfRootAndTableAndReportsTwo) {
  FakeRawDevice device;
  FakeShards shards(device, 4 * kMebibyte);
  ASSERT_TRUE(shards.files->replace_file("a", "old"));
  ASSERT_TRUE(shards.files->replace_file("a", "new"));
  const TableRoot root = read_root(device, files_options().device).value();
  const auto& slots = TableRoot::kSlots[root.generation % 2];
  device.make_unreadable(slots[0]);
  device.overwrite(root.copies[0].front());
  EXPECT_EQ(DeviceFiles::mount(device, files_options()).value()->read_file("a").value(), "new");
  device.overwrite(root.copies[1].front());
  EXPECT_EQ(DeviceFiles::mount(device, files_options()).code(), Errc::corrupt);
  device.make_unreadable(slots[1]);
  EXPECT_EQ(DeviceFiles::mount(device, files_options()).code(), Errc::io_error) << "and not the older generation";
}

TEST(DeviceFiles, TheSpareRootStaysCurrentAndReplacesAllOthers) {
  FakeRawDevice device;
  DeviceFiles::Options options = files_options();
  options.spare_root_slot = kMebibyte + kExtentUnitBytes;
  auto files = DeviceFiles::format(device, options).value();
  files->add_space(scattered_space(4 * kMebibyte));
  ASSERT_TRUE(files->commit());
  EXPECT_FALSE(read_spare_root(device, options.device, options.spare_root_slot));
  files->keep_spare_root();
  ASSERT_TRUE(files->replace_file("a", "old"));
  ASSERT_TRUE(DeviceFiles::mount(device, options).value()->replace_file("a", "new"));
  ASSERT_TRUE(erase_roots(device));
  EXPECT_EQ(DeviceFiles::mount(device, options).value()->read_file("a").value(), "new");
}

TEST(DeviceFiles, ANewerSpareRootWinsAndIsCopiedBack) {
  FakeRawDevice device;
  DeviceFiles::Options options = files_options();
  options.spare_root_slot = kMebibyte + kExtentUnitBytes;
  auto files = DeviceFiles::format(device, options).value();
  files->add_space(scattered_space(4 * kMebibyte));
  ASSERT_TRUE(files->commit());
  files->keep_spare_root();
  ASSERT_TRUE(files->replace_file("a", "old"));
  ASSERT_TRUE(files->replace_file("a", "new"));
  const uint64_t newest = read_root(device, options.device)->generation;
  const PageBuffer zeroes = PageBuffer::copy_of(std::string(kDevicePageBytes, '\0'));
  for (const uint64_t slot : TableRoot::kSlots[newest % 2]) ASSERT_TRUE(device.write(slot, zeroes.span()));
  EXPECT_EQ(DeviceFiles::mount(device, options).value()->read_file("a").value(), "new");
  EXPECT_EQ(read_root(device, options.device)->generation, newest);
}

TEST(DeviceFiles, IgnoresTheRootOfAnEarlierFormat) {
  FakeRawDevice device;
  FakeShards shards(device, 4 * kMebibyte);
  ASSERT_TRUE(shards.files->commit());
  EXPECT_EQ(DeviceFiles::mount(device, {.device = Id128{{8}}}).code(), Errc::corrupt);
}

TEST(DeviceFiles, AFailedWriteLeavesItReadOnly) {
  FakeRawDevice device;
  FakeShards shards(device, 4 * kMebibyte);
  ASSERT_TRUE(shards.files->replace_file("a", "kept"));
  device.set_failing(true);
  EXPECT_EQ(shards.files->replace_file("a", "lost").code(), Errc::io_error);
  device.set_failing(false);
  EXPECT_EQ(shards.files->health().code(), Errc::io_error);
  EXPECT_EQ(shards.files->commit().code(), Errc::io_error);
  EXPECT_EQ(shards.files->read_file("a").value(), "kept");
}

TEST(DeviceFiles, ACompactionLeavesRoomForFlushesAndAFlushForTheTable) {
  FakeRawDevice device;
  FakeShards shards(device, 4 * kMebibyte);
  shards.fill();
  for (const auto priority : {SpacePriority::compaction, SpacePriority::flush, SpacePriority::small_file}) {
    const auto writer = shards.files->create(std::to_string(static_cast<int>(priority)), priority).value();
    Result<void> written;
    while (written && writer->append(std::string(kExtentUnitBytes, 'x'))) written = writer->sync();
    EXPECT_EQ(written.code(), Errc::no_space);
    EXPECT_GT(writer->size(), kExtentUnitBytes);
    EXPECT_TRUE(shards.files->commit());
  }
  EXPECT_TRUE(shards.files->full());
  for (const std::string& name : shards.files->list()) ASSERT_TRUE(shards.files->remove(name));
  ASSERT_TRUE(shards.files->commit());
  EXPECT_FALSE(shards.files->full());
}

class RocksOnDevice : public ::testing::Test {
 protected:
  struct Database {
    std::unique_ptr<RocksStore> store;
    std::unique_ptr<OrderedStore> view;
  };

  Result<Database> open(DeviceFiles& files, bool create) {
    TRY(auto store,
        RocksStore::open({.path = "device", .create = create, .write_buffer_bytes = kMebibyte / 2, .files = &files}));
    auto view = store->view("s0/", helpers_, *reactor_, registry_, "");
    return Database{std::move(store), std::move(view)};
  }
  Result<void> flush(OrderedStore& view) { return reactor_->run_task(&OrderedStore::flush, &view); }
  Result<void> write(OrderedStore& view, const std::vector<Mutation>& mutations) {
    for (;;) {
      if (Result<void> written = view.write(mutations); written.code() != Errc::busy) return written;
      TRY(flush(view));
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
  Contents all_of(OrderedStore& view) {
    const ScanOptions everything{.max_items = SIZE_MAX, .max_bytes = SIZE_MAX};
    ScanResult page = reactor_->run_task(&OrderedStore::scan, &view, everything).value();
    Contents contents;
    for (KeyValue& item : page.items) contents[item.key] = std::move(item.value);
    return contents;
  }

  SeededRng rng_{3};
  Registry registry_;
  OffloadPool helpers_{"kv-test", 1};
  std::unique_ptr<Reactor> reactor_ =
      Reactor::create({.mode = Mode::economy, .wake_cost = microseconds(50), .rng = rng_, .registry = registry_})
          .value();
  FakeRawDevice device_;
};

TEST_F(RocksOnDevice, APowerCutAtAnyWriteLeavesAPrefixThatCoversTheLastFlush) {
  FakeShards shards(device_, 16 * kMebibyte);
  ASSERT_TRUE(shards.files->commit());
  const size_t formatted = device_.operations();
  std::vector<Contents> states{{}};
  std::map<size_t, size_t> flushed{{0, 0}};  // states, by operations
  // Twelve flushes start a compaction, and the second life replaces the manifest.
  for (const int flushes : {14, 2}) {
    const Database database = open(*shards.files, true).value();
    for (int i = 0; i < flushes * 2; ++i) {
      const std::vector<Mutation> mutations{{"count", std::to_string(states.size())},
                                            {fmt::format("key {}", rng_.below(8)), random_text(rng_, 3000)}};
      ASSERT_TRUE(write(*database.view, mutations));
      states.push_back(states.back());
      for (const Mutation& mutation : mutations) states.back()[mutation.key] = *mutation.value;
      if (i % 2 == 0) continue;
      ASSERT_TRUE(flush(*database.view));
      flushed[device_.operations()] = states.size() - 1;
    }
  }
  for (size_t cut = formatted; cut <= device_.operations(); ++cut) {
    const auto left = device_.after_power_cut(cut, rng_);
    const auto files = DeviceFiles::mount(*left, files_options()).value();
    files->add_space({{1024 * kMebibyte, 2 * kMebibyte}});
    const size_t least = std::prev(flushed.upper_bound(cut))->second;
    const auto database = open(*files, least == 0);
    ASSERT_TRUE(database) << cut << ": " << database.error().to_string();
    const Contents found = all_of(*database->view);
    const size_t count = found.empty() ? 0 : std::stoul(found.at("count"));
    ASSERT_GE(count, least) << cut;
    ASSERT_TRUE(found == states.at(count)) << cut;
  }
}

TEST_F(RocksOnDevice, AFullDeviceTakesDeletesAndGetsItsSpaceBack) {
  FakeShards shards(device_, 12 * kMebibyte);
  const Database database = open(*shards.files, true).value();
  std::vector<std::string> keys;
  while (!database.view->nearly_full()) {
    keys.push_back(std::to_string(rng_.next()));
    ASSERT_TRUE(write(*database.view, {{keys.back(), random_text(rng_, 4000)}}));
  }
  EXPECT_GT(keys.size() * 4000, 2 * kMebibyte) << "so small a store keeps room to be rewritten whole";
  shards.fill();
  for (size_t i = 0; i < keys.size(); ++i) {
    ASSERT_TRUE(write(*database.view, {{keys[i], std::nullopt}}));
    if (i % 50 == 0) ASSERT_TRUE(flush(*database.view));
  }
  ASSERT_TRUE(flush(*database.view));
  EXPECT_TRUE(all_of(*database.view).empty());
  ASSERT_TRUE(write(*database.view, {{"last", ""}}));
  ASSERT_TRUE(database.store->erase("s0/"));
  EXPECT_LT(database.store->disk_bytes(), kMebibyte);
}

TEST_F(RocksOnDevice, SmallFlushesDoNotUseUpAFullDevice) {
  FakeShards shards(device_, 12 * kMebibyte);
  const Database database = open(*shards.files, true).value();
  shards.fill();
  // The reserve has room for fewer tables than start a compaction.
  const auto other = shards.files->create("other").value();
  while (shards.files->usage().available_bytes > kMebibyte + 2 * kExtentUnitBytes) {
    ASSERT_TRUE(other->append(std::string(kExtentUnitBytes, 'x')));
    ASSERT_TRUE(other->sync());
  }
  for (int i = 0; i < 40; ++i) {
    ASSERT_TRUE(write(*database.view, {{std::to_string(i), std::nullopt}}));
    ASSERT_TRUE(flush(*database.view)) << i;
  }
}

}  // namespace
}  // namespace cairn::kv
