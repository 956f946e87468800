#include "kv/rocks_store.h"

#include <fmt/core.h>
#include <rocksdb/utilities/memory_util.h>

#include <cstring>
#include <filesystem>
#include <system_error>

#include "base/crc32c.h"
#include "base/endian.h"
#include "kv/rocks_database.h"
#include "kv/rocks_view.h"
#include "kv/space_reserve.h"

namespace cairn::kv {
namespace {

constexpr uint64_t kLeftAtStart = uint64_t{64} << 10;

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

}  // namespace

RocksStore::RocksStore(std::shared_ptr<RocksDatabase> database) : database_(std::move(database)) {}
RocksStore::~RocksStore() = default;

Result<std::unique_ptr<RocksStore>> RocksStore::open(Options options) {
  if (options.create) {
    std::error_code error;
    std::filesystem::create_directories(options.path, error);
    if (error) return Error(Errc::io_error, fmt::format("{}: {}", options.path, error.message()));
  }
  auto database = std::make_shared<RocksDatabase>();
  database->path = options.path;
  database->cache = rocksdb::NewLRUCache(options.cache_bytes, 4, false, 0.3);
  rocksdb::DB* db = nullptr;
  auto rocks = rocks_options(options, database->cache);
  database->disk = std::make_shared<DiskWatch>(options.path);
  database->disk->look();
  rocks.listeners.push_back(database->disk);
  std::shared_ptr<SpaceReserve>& reserve = database->reserve;
  if (options.reserve_bytes > 0 && !options.read_only) {
    reserve = std::make_shared<SpaceReserve>(options.path, options.reserve_bytes);
    rocks.listeners.push_back(reserve);
    // The manifest and the unused write-ahead log would preallocate what is lent, and keep it.
    rocks.allow_fallocate = false;
    reserve->leave_free(kLeftAtStart);
    reserve->begin_job(UINT64_MAX);
  }
  const auto status = options.read_only ? rocksdb::DB::OpenForReadOnly(rocks, options.path, &db)
                                        : rocksdb::DB::Open(rocks, options.path, &db);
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

size_t RocksStore::memory_bytes() const {
  uint64_t tables = 0;
  database_->db->GetIntProperty(rocksdb::DB::Properties::kSizeAllMemTables, &tables);
  return database_->cache->GetUsage() + tables;
}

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
