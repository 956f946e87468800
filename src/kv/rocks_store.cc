#include "kv/rocks_store.h"

#include <fmt/core.h>
#include <rocksdb/convenience.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "base/crc32c.h"
#include "base/decimal.h"
#include "base/endian.h"
#include "kv/integrity/store_files.h"
#include "kv/prefix_store.h"
#include "kv/rocks_database.h"
#include "kv/rocks_file_system.h"
#include "kv/rocks_view.h"
#include "kv/space_reserve.h"

namespace cairn::kv {
namespace {

constexpr uint64_t kLeftAtStart = uint64_t{64} << 10;
// Above the number that starts a compaction, and well below the one that stalls writes.
constexpr uint64_t kManyLevel0Files = 16;
constexpr const char* kPathOnDevice = "/store";

// Says who made the database and in which version. View prefixes never begin with a zero byte.
constexpr std::string_view kMarkKey("\0cairn", 6);
struct Mark {
  static constexpr uint32_t kMagic = 0x564b'4e43;  // "CNKV"
  static constexpr uint32_t kVersion = 1;
  Le32 magic;
  Le32 version;
  Le32 crc;  // of what precedes it
};
static_assert(sizeof(Mark) == 12);

bool is_fresh(rocksdb::DB& db) {
  const std::unique_ptr<rocksdb::Iterator> it(db.NewIterator({}));
  it->SeekToFirst();
  return it->status().ok() && !it->Valid();
}

Result<void> write_mark(RocksDatabase& database) {
  Mark mark;
  mark.magic = Mark::kMagic;
  mark.version = Mark::kVersion;
  mark.crc = crc32c(&mark, offsetof(Mark, crc));
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  const rocksdb::Slice value(reinterpret_cast<const char*>(&mark), sizeof mark);
  if (auto s = database.db->Put(options, rocksdb::Slice(kMarkKey.data(), kMarkKey.size()), value); !s.ok()) {
    return rocks_error(s, database.path);
  }
  // Into the last level: while all files are in level 0, RocksDB ignores SuggestCompactRange().
  if (auto s = database.db->CompactRange({}, nullptr, nullptr); !s.ok()) return rocks_error(s, database.path);
  return {};
}

// A store without a mark is one that was being made when the process died, and then it is empty; or it isn't ours.
Result<void> check_mark(RocksDatabase& database, bool read_only) {
  std::string bytes;
  const auto status = database.db->Get({}, rocksdb::Slice(kMarkKey.data(), kMarkKey.size()), &bytes);
  if (status.IsNotFound()) {
    if (is_fresh(*database.db)) return read_only ? Result<void>() : write_mark(database);
    return Error(
        Errc::unsupported,
        fmt::format("{} contains a RocksDB database that isn't Cairn's: use another directory", database.path));
  }
  // On a device, the header and the root of the file table say the same as the mark.
  if (status.IsCorruption() && database.files != nullptr) return {};
  if (!status.ok()) return rocks_error(status, database.path);
  Mark mark;
  if (bytes.size() != sizeof mark) return Error(Errc::corrupt, fmt::format("{}: bad version record", database.path));
  std::memcpy(&mark, bytes.data(), sizeof mark);
  if (mark.magic != Mark::kMagic || mark.crc != crc32c(&mark, offsetof(Mark, crc))) {
    return Error(Errc::corrupt, fmt::format("{}: bad version record", database.path));
  }
  if (mark.version != Mark::kVersion) {
    return Error(
        Errc::unsupported,
        fmt::format("{} was written by a newer release (format {}; this release supports {}): upgrade this node",
                    database.path, mark.version.get(), Mark::kVersion));
  }
  return {};
}

Error open_error(const rocksdb::Status& status, const std::string& path) {
  const std::string text = status.ToString();
  if (status.IsIOError() && (text.find("LOCK") != std::string::npos || text.find("lock ") != std::string::npos)) {
    return {Errc::unavailable,
            fmt::format("{} is in use by another process: stop that process first ({})", path, text)};
  }
  const bool has_none = (status.IsInvalidArgument() && text.find("does not exist") != std::string::npos) ||
                        status.IsPathNotFound() ||
                        (status.IsIOError() && text.find("CURRENT: No such file") != std::string::npos);
  if (has_none) {
    return {Errc::not_found, fmt::format("{}: no key-value store found", path)};
  }
  if (status.IsCorruption()) {
    return {Errc::corrupt,
            fmt::format("{} is corrupt: rebuild this device from its replicas, or format it ({})", path, text)};
  }
  if (status.IsNotSupported() || status.IsInvalidArgument()) {
    return {Errc::unsupported, fmt::format("{} was written by a newer release: upgrade ({})", path, text)};
  }
  return rocks_error(status, path);
}

// Of the tables that begin or end with the prefix. One that only spans it may have no such key.
int deepest_level_with(rocksdb::DB& db, const std::string& prefix) {
  std::vector<rocksdb::LiveFileMetaData> tables;
  db.GetLiveFilesMetaData(&tables);
  int deepest = 0;
  for (const rocksdb::LiveFileMetaData& table : tables) {
    if (table.smallestkey.starts_with(prefix) || table.largestkey.starts_with(prefix))
      deepest = std::max(deepest, table.level);
  }
  return deepest;
}

}  // namespace

RocksStore::RocksStore(std::shared_ptr<RocksDatabase> database) : database_(std::move(database)) {}
RocksStore::~RocksStore() = default;

Result<std::unique_ptr<RocksStore>> RocksStore::open(Options options) {
  if (options.create && options.files == nullptr) {
    std::error_code error;
    std::filesystem::create_directories(options.path, error);
    if (error) return Error(Errc::io_error, fmt::format("{}: {}", options.path, error.message()));
  }
  // Before RocksDB, which deletes the tables that a corrupt manifest doesn't seem to list.
  if (const auto verified = StoreFiles(options.files, options.path).verify_manifest();
      verified.code() == Errc::corrupt) {
    return Error(Errc::corrupt,
                 fmt::format("{} is corrupt: {}. Nothing was changed", options.path, verified.error().message()));
  } else if (verified.code() == Errc::io_error) {
    return Error(verified.error()).with_context(options.path);
  }
  auto database = std::make_shared<RocksDatabase>();
  database->path = options.path;
  database->files = options.files;
  database->resources = options.resources != nullptr
                            ? options.resources
                            : std::make_shared<RocksResources>(options.cache_bytes, options.write_buffer_bytes);
  database->write_buffers = database->resources->add_database();
  rocksdb::DB* db = nullptr;
  auto rocks = rocks_options(options, database->resources->cache());
  rocks.write_buffer_manager = database->write_buffers;
  database->guard = std::make_shared<CompactionGuard>(options.files, options.deferred_compaction_rounds);
  rocks.disable_auto_compactions = options.deferred_compaction_rounds > 0;
  rocks.listeners.push_back(database->guard);
  if (options.files != nullptr) {
    database->env = use_device_files(*options.files, rocks);
  } else {
    database->disk = std::make_shared<DiskWatch>(options.path);
    database->disk->look();
    rocks.listeners.push_back(database->disk);
  }
  const std::string path = options.files != nullptr ? kPathOnDevice : options.path;
  std::shared_ptr<SpaceReserve>& reserve = database->reserve;
  if (options.reserve_bytes > 0 && !options.read_only) {
    reserve = std::make_shared<SpaceReserve>(options.path, options.reserve_bytes);
    rocks.listeners.push_back(reserve);
    // The manifest and the unused write-ahead log would preallocate what is lent, and keep it.
    rocks.allow_fallocate = false;
    reserve->leave_free(kLeftAtStart);
    reserve->begin_job(UINT64_MAX);
  }
  const auto status =
      options.read_only ? rocksdb::DB::OpenForReadOnly(rocks, path, &db) : rocksdb::DB::Open(rocks, path, &db);
  if (reserve != nullptr) reserve->end_job();
  if (!status.ok()) return open_error(status, options.path);
  database->db.reset(db);
  TRY(check_mark(*database, options.read_only));
  return std::unique_ptr<RocksStore>(new RocksStore(std::move(database)));
}

std::unique_ptr<OrderedStore> RocksStore::view(std::string prefix, OffloadPool& helpers, Reactor& reactor,
                                               Registry& registry, std::string_view labels) const {
  ASSERT(!prefix.empty() && prefix.front() != '\0');
  return std::make_unique<RocksView>(database_, std::move(prefix), helpers, reactor, registry, labels);
}

const std::shared_ptr<RocksResources>& RocksStore::resources() const { return database_->resources; }

Result<void> RocksStore::erase(const std::string& prefix) const {
  rocksdb::DB& db = *database_->db;
  const std::string limit = prefix_end(prefix);
  const rocksdb::Slice begin(prefix);
  const rocksdb::Slice end(limit);
  // First what needs no space and no reading.
  rocksdb::Status status = rocksdb::DeleteFilesInRange(&db, db.DefaultColumnFamily(), &begin, &end, false);
  rocksdb::ReadOptions read;
  read.iterate_upper_bound = &end;
  read.fill_cache = false;
  read.ignore_range_deletions = true;  // see rocks_view.cc
  rocksdb::WriteOptions write;
  write.disableWAL = true;
  {
    const std::unique_ptr<rocksdb::Iterator> it(db.NewIterator(read));
    for (it->Seek(begin); status.ok() && it->Valid(); it->Next()) status = db.Delete(write, it->key());
    if (status.ok()) status = it->status();
  }
  if (!status.ok()) return rocks_error(status, database_->path);
  // Even if nothing was left: a crash may have come between the deletes and their compaction.
  return compact(prefix);
}

Result<void> RocksStore::compact(const std::string& prefix) const {
  const std::string limit = prefix_end(prefix);
  const rocksdb::Slice begin(prefix);
  const rocksdb::Slice end(limit);
  rocksdb::CompactRangeOptions options;
  options.exclusive_manual_compaction = false;
  rocksdb::DB& db = *database_->db;
  // RocksDB 7.8 stops at the deepest level that had such keys when it began. An automatic compaction may meanwhile take
  // them further down, out of the deletions' reach.
  for (;;) {
    database_->guard->make_room(db);
    const int deepest = deepest_level_with(db, prefix);
    if (auto s = db.CompactRange(options, &begin, &end); !s.ok()) return rocks_error(s, database_->path);
    if (deepest_level_with(db, prefix) <= deepest) return {};
  }
}

bool RocksStore::compaction_is_behind() const {
  std::string files;
  database_->db->GetProperty(rocksdb::DB::Properties::kNumFilesAtLevelPrefix + "0", &files);
  return parse_decimal(files).value_or(0) >= kManyLevel0Files;
}

StoreFiles RocksStore::files() const {
  return {database_->files, database_->files != nullptr ? kPathOnDevice : database_->path};
}

std::set<std::string> RocksStore::tables_with(const std::string& prefix) const {
  std::vector<rocksdb::LiveFileMetaData> live;
  database_->db->GetLiveFilesMetaData(&live);
  std::set<std::string> names;
  for (const rocksdb::LiveFileMetaData& table : live) {
    if (table.largestkey >= prefix && table.smallestkey.substr(0, prefix.size()) <= prefix)
      names.insert(table.relative_filename);
  }
  return names;
}

Result<void> RocksStore::verify_table(const std::string& name) const {
  // Any other table is incomplete, or about to be deleted.
  Result<void> verified = tables_with("").contains(name) ? files().verify_table(name) : Error(Errc::not_found);
  if (verified.code() != Errc::io_error) database_->guard->set_corrupt(name, verified.code() == Errc::corrupt);
  return verified;
}

void RocksStore::maintain() const {
  database_->guard->maintain(*database_->db);
  if (database_->files != nullptr) database_->reclaimer.maintain(*database_->db, *database_->files);
}

std::set<std::string> RocksStore::corrupt_tables() const { return database_->guard->corrupt_tables(); }

void RocksStore::set_salvage(GapFilter may_skip) const {
  const std::lock_guard lock(database_->salvage_mutex);
  database_->may_skip = std::move(may_skip);
}

// Memtables are charged to the cache.
size_t RocksStore::memory_bytes() const { return database_->resources->cache()->GetUsage(); }

void RocksStore::finish_start() {
  if (database_->reserve != nullptr) database_->reserve->leave_free(0);
}

RocksStore::DiskSpace RocksStore::disk_space() const {
  database_->disk->look();
  return {database_->disk->available_bytes(), database_->disk->nearly_full(), database_->disk->full()};
}

size_t RocksStore::disk_bytes() const {
  uint64_t bytes = 0;
  database_->db->GetIntProperty(rocksdb::DB::Properties::kTotalSstFilesSize, &bytes);
  return bytes;
}

}  // namespace cairn::kv

#if __has_feature(thread_sanitizer)
// The system's RocksDB is built without the sanitizer, which so sees it free memory but not its reference counts.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): the sanitizer's name
extern "C" const char* __tsan_default_suppressions() { return "race:librocksdb.so"; }
#endif
