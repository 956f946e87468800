// Captures of made-up records. scenarios/scripted/file_backup_test.cc has those of real file systems, and restores.
#include "backup/files/capture.h"

#include <archive.h>
#include <archive_entry.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <ranges>
#include <utility>

#include "backup/files/file_backup.h"
#include "backup/files/format.h"
#include "backup/files/import.h"
#include "backup/files/walk.h"
#include "backup/testing/memory_cell.h"
#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "reactor/testing/test_loop.h"
#include "remote/testing/fake_server.h"

namespace cairn::backup::files {
namespace {

using file::FileType;
namespace keys = file::keys;

Task<Result<void>> succeed() { co_return Result<void>(); }
Task<Result<kv::ScanResult>> as_task(kv::ScanResult page) { co_return page; }
Task<Result<mem::BufChain>> read_missing_chunk(Id128 /*chunk*/, uint32_t /*offset*/, uint32_t /*length*/) {
  co_return Errc::not_found;
}

file::Mapping inline_mapping(const std::string& data) {
  return {.length = static_cast<uint32_t>(data.size()), .data = data};
}

struct DiscardingTree final : TreeWriter {
  TreeReader& base() override { std::abort(); }
  Task<Result<void>> put(std::string /*key*/, std::string /*value*/, std::string /*data*/) override {
    ++puts;
    return succeed();
  }
  Task<Result<void>> erase(KeyRange /*range*/) override {
    ++erases;
    return succeed();
  }
  bool checkpoint_due() const override { return false; }
  Task<Result<void>> checkpoint(std::string /*position*/) override { return succeed(); }

  uint64_t puts = 0;
  uint64_t erases = 0;
};

struct ArchiveOutput final : Output {
  Task<Result<void>> write(std::string more) override {
    bytes += more;
    return succeed();
  }
  Task<Result<void>> write_zeroes(uint64_t count) override { return write(std::string(count, '\0')); }

  std::string bytes;
};

using TarMembers = std::map<std::string, std::string>;

// As libarchive reads it: mode, owner, size, link, the test's attribute, and each byte that is not zero.
TarMembers unpack(const std::string& bytes) {
  TarMembers members;
  archive* reader = archive_read_new();
  archive_read_support_format_tar(reader);
  int status = archive_read_open_memory(reader, bytes.data(), bytes.size());
  for (archive_entry* entry = nullptr;
       status == ARCHIVE_OK && (status = archive_read_next_header(reader, &entry)) == ARCHIVE_OK;) {
    std::string& text = members[archive_entry_pathname(entry)];
    EXPECT_EQ(archive_entry_mtime(entry), 5);
    EXPECT_EQ(archive_entry_mtime_nsec(entry), 7);
    if (archive_entry_hardlink(entry) != nullptr) {
      text = fmt::format("= {}", archive_entry_hardlink(entry));
      continue;
    }
    text = fmt::format("{:o} {} {}", archive_entry_mode(entry), archive_entry_uid(entry), archive_entry_size(entry));
    if (archive_entry_symlink(entry) != nullptr) text += fmt::format(" -> {}", archive_entry_symlink(entry));
    const void* data = nullptr;
    size_t size = 0;
    archive_entry_xattr_reset(entry);
    for (const char* name = nullptr; archive_entry_xattr_next(entry, &name, &data, &size) == ARCHIVE_OK;)
      text += fmt::format(" {}[{}]", name, size);
    for (la_int64_t offset = 0; archive_read_data_block(reader, &data, &size, &offset) == ARCHIVE_OK;) {
      for (size_t i = 0; i < size; ++i) {
        if (const char byte = static_cast<const char*>(data)[i]; byte != 0)
          text += fmt::format(" {}@{}", byte, offset + i);
      }
    }
  }
  EXPECT_EQ(status, ARCHIVE_EOF) << archive_error_string(reader);
  archive_read_free(reader);
  return members;
}

struct FileCaptureTest : ::testing::Test {
  static constexpr uint64_t kDirectory = 16;
  static constexpr uint64_t kLinked = 17;
  static constexpr uint64_t kSparse = 18;

  FileCaptureTest() {
    add_inode(1, {.attributes = {.type = FileType::directory, .links = 3}, .parent = 1, .entries = 3});
    add_inode(kDirectory, {.attributes = {.type = FileType::directory, .links = 2}, .parent = 1, .entries = 2});
    add_inode(kLinked,
              {.attributes = {.type = FileType::regular, .links = 2, .uid = 3'000'000, .size = 2, .allocated = 512},
               .parent = kDirectory,
               .chunks = 1,
               .has_xattrs = true});
    add_inode(kSparse, {.attributes = {.type = FileType::regular, .links = 1, .size = 20'000'000'000, .allocated = 512},
                        .parent = 1,
                        .chunks = 2});
    add_inode(19, {.attributes = {.type = FileType::symlink, .links = 1}, .parent = kDirectory, .target = long_name});
    add_inode(20, {.attributes = {.type = FileType::regular, .size = 1, .allocated = 512},
                   .chunks = 1});  // open, but unlinked
    add(keys::mapping(kLinked, 0), inline_mapping("hi"));
    add(keys::mapping(kSparse, 1), inline_mapping("s"));
    add(keys::mapping(20, 0), inline_mapping("u"));
    add(keys::xattrs(kLinked), file::Xattrs{{{"user.large", std::string(5000, 'x')}}});
    add(keys::name(1, "dir"), file::Name{kDirectory});
    add(keys::name(1, "link"), file::Name{kLinked});
    add(keys::name(1, "sparse"), file::Name{kSparse});
    add(keys::name(kDirectory, long_name), file::Name{kLinked});
    add(keys::name(kDirectory, "symlink"), file::Name{19});
  }
  void add(const std::string& key, const auto& record, uint32_t epoch = 1) {
    records[key] = file::seal_record(record, epoch);
  }
  void add_inode(uint64_t number, file::Inode inode) {
    inode.attributes.mode = 0750;
    inode.attributes.mtime = 5'000'000'007;
    add(keys::inode(number), inode);
  }
  // Pages of one record.
  Task<Result<kv::ScanResult>> read_page(std::string begin, std::string end) {
    if (before_read) before_read();
    kv::ScanResult page;
    auto at = records.lower_bound(begin);
    if (at == records.end() || at->first >= end) co_return page;
    page.items.push_back({at->first, at->second});
    page.more = ++at != records.end() && at->first < end;
    co_return page;
  }
  Task<Result<Captured>> capture_into(Upload upload) {
    return capture_snapshot(loop, source, std::move(upload), &progress);
  }
  Result<Captured> capture() {
    tree = {};
    return loop.run(&FileCaptureTest::capture_into, this, Upload{.tree = &tree});
  }
  Task<Result<void>> back_up() {
    server.create_bucket("offsite");
    CO_TRY(auto client, factory.open(remote::FakeServer::settings("offsite")));
    const Repository::Options options{.key = std::string(64, 'a'), .create = true};
    CO_TRY(repository,
           co_await Repository::open({loop, wall, loop.rng(), executor, tuning}, std::move(client), options));
    MemoryCell cell;
    CO_TRY(const auto chain, co_await repository->open_chain(&cell, {}));
    const BackupInfo wanted{.source = {.kind = SourceKind::file_system}, .snapshot = {"one", "one"}};
    CO_TRY(Upload upload, co_await chain->begin(wanted.snapshot, false));
    CO_TRY(co_await capture_into(std::move(upload)));
    CO_TRY(const BackupInfo info, co_await chain->commit(wanted));
    co_await chain->close();
    CO_TRY(backup, co_await repository->open_backup(info.id));
    co_return Result<void>();
  }
  Result<TarMembers> extract(std::vector<std::string> paths) {
    ArchiveOutput output;
    TRY(loop.run(&extract_tar, &backup, std::move(paths), &output, &progress));
    return unpack(output.bytes);
  }

  const std::string long_name = std::string(150, 'n');
  std::map<std::string, std::string> records;
  std::function<void()> before_read;
  CaptureSource source{
      .records = [this](std::string begin, std::string end) { return read_page(std::move(begin), std::move(end)); },
      .snapshots = {.number = 2},
      .read_chunk = &read_missing_chunk,
      .validate = &succeed};
  DiscardingTree tree;
  Progress progress;
  Tuning tuning;
  TestLoop loop;
  SystemWallClock wall;
  InlineExecutor executor{loop};
  remote::FakeServer server{loop};
  remote::FakeFactory factory{server, loop};
  std::unique_ptr<Repository> repository;
  OpenBackup backup;
};

TEST_F(FileCaptureTest, LibarchiveReadsTheExtraction) {
  ASSERT_TRUE(loop.run(&FileCaptureTest::back_up, this));
  const std::string linked = "100750 3000000 2 user.large[5000] h@0 i@1";
  const std::string symlink = "120750 0 0 -> " + long_name;
  const TarMembers all{
      {"./", "40750 0 0"},      {"dir/", "40750 0 0"},          {"dir/" + long_name, linked},
      {"dir/symlink", symlink}, {"link", "= dir/" + long_name}, {"sparse", "100750 0 20000000000 s@4194304"}};
  EXPECT_EQ(extract({}).value(), all);
  const TarMembers chosen{{"dir/", "40750 0 0"}, {"dir/symlink", symlink}, {"link", linked}};
  EXPECT_EQ(extract({"link", "/dir//symlink", "./link"}).value(), chosen);
  EXPECT_EQ(extract({"dir/none"}).code(), Errc::not_found);
  EXPECT_EQ(extract({"dir/.."}).code(), Errc::invalid_argument);
}

TEST_F(FileCaptureTest, ListsDirectoriesAndNamesDamagedFiles) {
  ASSERT_TRUE(loop.run(&FileCaptureTest::back_up, this));
  const auto list = [&](std::string path, std::string after) {
    std::string text;
    const auto listed = loop.run(&list_directory, &backup, std::move(path), std::move(after), size_t{2});
    for (const ListedFile& one : listed.value()) text += fmt::format("{}:{} ", one.name, one.type);
    return text;
  };
  EXPECT_EQ(list("/", ""), "dir:directory link:file ");
  EXPECT_EQ(list("", "link"), "sparse:file ");
  EXPECT_EQ(list("dir/symlink", ""), "symlink:symlink ");
  EXPECT_EQ(loop.run(&describe_file_keys, &backup, keys_of(kData, kLinked)), "the data of /dir/" + long_name);
}

TEST_F(FileCaptureTest, AnyLostRecordOrChunkFailsIt) {
  for (const auto& [key, value] : std::map(records)) {
    records.erase(key);
    EXPECT_EQ(capture().code(), keys::number_at<8>(key, 1) == 20 ? Errc::ok : Errc::corrupt)
        << ::testing::PrintToString(key);
    records[key] = value;
  }
  add(keys::mapping(kSparse, 1), file::Mapping{.chunk = {{1}}, .length = 1, .units = 1});
  EXPECT_EQ(capture().code(), Errc::corrupt);
}

TEST_F(FileCaptureTest, RecordsThatMoveToTheHistoryAreSeenOnce) {
  const auto live = records;
  // Until the move comes after the last read.
  for (int moment = 0, reads = 1; moment < reads; ++moment) {
    records = live;
    reads = 0;
    before_read = [&] {
      if (reads++ != moment) return;
      records.clear();
      for (const auto& [key, value] : live) records[keys::history(key, 3)] = value;
    };
    ASSERT_EQ(capture().code(), Errc::ok) << moment;
    EXPECT_EQ(tree.puts, 13U) << moment;
  }
}

TEST_F(FileCaptureTest, UnchangedRecordsCauseNoEdits) {
  records.erase(keys::inode(20));
  records.erase(keys::mapping(20, 0));
  source.snapshots.base = 1;
  EXPECT_EQ(capture().value().files, 5U);
  EXPECT_EQ(tree.puts, 0U);
  EXPECT_EQ(tree.erases, 2U) << "before the first key and after the last";
  EXPECT_EQ(progress.read_bytes, 0U);
}

// One directory of `count` files, whose records are made when they are read. The inodes of adjacent names are `stride`
// apart.
kv::ScanResult generate_page(uint64_t count, const std::string& begin, uint64_t stride = 1) {
  const char kind = begin.front();
  kv::ScanResult page;
  if (kind != keys::kInode && kind != keys::kMapping && kind != keys::kName) return page;
  const auto key_of = [kind](uint64_t inode) {
    if (kind == keys::kName) return keys::name(1, std::to_string(inode + 100'000'000));
    return kind == keys::kInode ? keys::inode(inode) : keys::mapping(inode, 0);
  };
  const file::Inode root{.attributes = {.type = FileType::directory, .links = 2}, .entries = count};
  if (begin <= keys::inode(1)) page.items.push_back({keys::inode(1), file::seal_record(root, 1)});
  const file::Inode regular{.attributes = {.type = FileType::regular, .links = 1, .size = 100, .allocated = 512},
                            .chunks = 1};
  const std::string value = kind == keys::kInode ? file::seal_record(regular, 1)
                                                 : file::seal_record(inline_mapping(std::string(100, 'x')), 1);
  const auto inodes = std::views::iota(uint32_t{16}, static_cast<uint32_t>(16 + count));
  auto at = std::ranges::lower_bound(inodes, begin, {}, key_of);
  for (; at != inodes.end() && page.items.size() < 512; ++at)
    page.items.push_back({key_of(*at), kind == keys::kName
                                           ? file::seal_record(file::Name{16 + (*at - 16) * stride % count}, 1)
                                           : value});
  page.more = at != inodes.end();
  return page;
}

size_t used_heap_bytes() {
  const auto heap = mallinfo2();
  return heap.uordblks + heap.hblkhd;
}

TEST_F(FileCaptureTest, MemoryDoesNotGrowWithTheFiles) {
  const uint64_t count = std::getenv("CAIRN_TEST_FULL") != nullptr ? 1'000'000 : 50'000;
  const size_t before = used_heap_bytes();
  size_t peak = before;
  source.records = [&](const std::string& begin, const std::string& /*end*/) {
    peak = std::max(peak, used_heap_bytes());
    return as_task(generate_page(count, begin));
  };
  EXPECT_EQ(capture().value().files, count + 1);
  EXPECT_EQ(tree.puts, 3 * count + 1);
  EXPECT_LT(peak - before, size_t{2} << 20);
}

TEST_F(FileCaptureTest, AWalkDoesNotHoldThePathOfEachLevel) {
  constexpr uint64_t kDepth = 1000;
  const std::string name(255, 'd');
  add_inode(kDirectory, {.attributes = {.type = FileType::directory, .links = 3}, .parent = 1, .entries = 3});
  for (uint64_t number = 100, parent = kDirectory; number < 100 + kDepth; parent = number++) {
    const uint32_t entries = number + 1 < 100 + kDepth ? 1 : 0;
    add_inode(
        number,
        {.attributes = {.type = FileType::directory, .links = 2 + entries}, .parent = parent, .entries = entries});
    add(keys::name(parent, name), file::Name{number});
  }
  ASSERT_TRUE(loop.run(&FileCaptureTest::back_up, this));
  for (const auto paths : {DirectoryWalk::Paths::names_only, DirectoryWalk::Paths::whole}) {
    const size_t before = used_heap_bytes();
    size_t peak = before;
    size_t longest = 0;
    DirectoryWalk walk(*backup.tree, paths);
    ASSERT_TRUE(loop.run([&] { return walk.start({}); }));
    for (std::vector<WalkStep> steps; !(steps = loop.run([&] { return walk.next(); }).value()).empty();) {
      peak = std::max(peak, used_heap_bytes());
      for (const WalkStep& step : steps) longest = std::max(longest, step.path.size());
    }
    EXPECT_EQ(longest, paths == DirectoryWalk::Paths::whole ? 3 + 256 * kDepth : name.size());
    EXPECT_LT(peak - before, size_t{32} << 20);
  }
}

struct CountingTarget final : ImportTarget {
  explicit CountingTarget(Loop& its_loop) : own_loop(its_loop) {}
  Loop& loop() override { return own_loop; }
  Task<Result<void>> apply(file::Node /*node*/, file::Operation /*operation*/) override {
    ++records;
    return succeed();
  }
  Task<Result<void>> write_blocks(std::span<const Entry> blocks, WriteOptions /*options*/) override {
    for (const Entry& block : blocks) bytes += block.data.size();
    return succeed();
  }

  Loop& own_loop;
  uint64_t records = 0;
  uint64_t bytes = 0;
};

struct DiscardingOutput final : Output {
  Task<Result<void>> write(std::string /*bytes*/) override { return succeed(); }
  Task<Result<void>> write_zeroes(uint64_t /*count*/) override { return succeed(); }
};

TEST_F(FileCaptureTest, AMillionFilesAreVerifiedRestoredAndExtractedWithinABudget) {
  if (std::getenv("CAIRN_TEST_FULL") == nullptr) GTEST_SKIP() << "set CAIRN_TEST_FULL";
  constexpr uint64_t kFiles = 1'000'000;
  tuning = Tuning::for_memory(uint64_t{1} << 30);
  source.records = [](const std::string& begin, const std::string& /*end*/) {
    return as_task(generate_page(kFiles, begin));
  };
  ASSERT_TRUE(loop.run(&FileCaptureTest::back_up, this));
  const size_t before = used_heap_bytes();
  size_t peak = before;
  uint64_t requests = 0;
  server.set_fault_hook([&](remote::FakeServer::Operation /*operation*/, const std::string& /*key*/) {
    if (++requests % 16 == 0) peak = std::max(peak, used_heap_bytes());
    return remote::FakeServer::Fault::none;
  });

  EXPECT_EQ(loop.run(&Repository::verify, repository.get(), backup.info.id).value().damaged, 0U);
  CountingTarget target(loop);
  MemoryCell cell;
  RestoreCheckpoint checkpoint(cell, tuning.checkpoint_bytes, progress);
  ASSERT_TRUE(loop.run([&] { return import_tree(*backup.tree, nullptr, target, checkpoint); }));
  EXPECT_EQ(target.records, 2 * kFiles + 1);
  EXPECT_EQ(target.bytes, 100 * kFiles);
  EXPECT_LT(peak - before, size_t{12} << 20);

  DiscardingOutput output;
  ASSERT_TRUE(loop.run(&extract_tar, &backup, std::vector<std::string>(), &output, &progress));
  EXPECT_EQ(progress.done_bytes, 100 * kFiles);
  EXPECT_LT(peak - before, size_t{24} << 20);
}

TEST_F(FileCaptureTest, ADirectoryLargerThanTheCacheNeedsNoRequestForEachFile) {
  constexpr uint64_t kFiles = 3000;
  tuning = {.node_bytes = 4096, .cache_nodes = 64};
  source.records = [](const std::string& begin, const std::string& /*end*/) {
    return as_task(generate_page(kFiles, begin, 1853));
  };
  ASSERT_TRUE(loop.run(&FileCaptureTest::back_up, this));
  server.counters() = {};
  DiscardingOutput output;
  ASSERT_TRUE(loop.run(&extract_tar, &backup, std::vector<std::string>(), &output, &progress));
  EXPECT_EQ(progress.done_bytes, 100 * kFiles);
  EXPECT_LT(server.calls(remote::FakeServer::Operation::get), kFiles / 2);
}

}  // namespace
}  // namespace cairn::backup::files
