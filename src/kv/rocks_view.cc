#include "kv/rocks_view.h"

#include <rocksdb/experimental.h>
#include <rocksdb/perf_context.h>
#include <rocksdb/write_batch.h>

#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "kv/integrity/salvage_scan.h"
#include "kv/prefix_store.h"
#include "kv/rocks_scan.h"

namespace cairn::kv {
namespace {

rocksdb::Slice slice(std::string_view text) { return {text.data(), text.size()}; }

// On the reactor a scan gives up after so many deleted or overwritten keys, and goes to a helper thread.
constexpr uint64_t kSkippedOnReactor = 512;
// The same after so many items: each backward step in a memory table is a search, and the reactor's other work waits.
constexpr size_t kItemsOnReactor = 128;

rocksdb::ReadOptions read_options(bool may_block) {
  rocksdb::ReadOptions options;
  options.read_tier = may_block ? rocksdb::kReadAllTier : rocksdb::kBlockCacheTier;
  options.background_purge_on_iterator_cleanup = true;
  // Nothing here writes range deletions. To honour them, RocksDB 7.8 ends each file of a level with a sentinel key, and
  // MergingIterator::SkipNextDeleted() ignores the status when it steps past one. If the next file's first block is not
  // cached, or is corrupt, the rest of the level is dropped and the scan succeeds. This option turns the sentinels off.
  options.ignore_range_deletions = true;
  if (!may_block) options.max_skippable_internal_keys = kSkippedOnReactor;
  return options;
}

// `options` has the prefix in its bounds; items come back without it.
rocksdb::Status scan_range(rocksdb::DB& db, const ScanOptions& options, size_t prefix_size, bool may_block,
                           ScanResult& result) {
  rocksdb::ReadOptions read = read_options(may_block);
  const rocksdb::Slice begin = slice(options.begin);
  const rocksdb::Slice end = slice(options.end);
  read.iterate_lower_bound = &begin;
  if (!options.end.empty()) read.iterate_upper_bound = &end;
  const std::unique_ptr<rocksdb::Iterator> it(db.NewIterator(read));
  return read_confirmed_page(*it, options, prefix_size, may_block ? SIZE_MAX : kItemsOnReactor, result);
}

// After a scan that passed over many deleted keys: without this every page of a listing would pass over them again.
// Each call takes them one step down, from memory into a file or from a level to the next, and doesn't wait.
void trim_deleted_keys(RocksDatabase& database, const ScanOptions& options) {
  rocksdb::FlushOptions flush;
  flush.wait = false;
  flush.allow_write_stall = true;
  const rocksdb::Slice begin = slice(options.begin);
  const rocksdb::Slice end = slice(options.end);
  auto status = database.db->Flush(flush);
  if (status.ok()) {
    status =
        rocksdb::experimental::SuggestCompactRange(database.db.get(), &begin, options.end.empty() ? nullptr : &end);
  }
  // Only an optimisation: if it can't be had now, a later scan asks again.
  if (!status.ok()) LOG(debug, "{}: trimming deleted keys: {}", database.path, status.ToString());
}

// After a scan that has ended with `status`.
rocksdb::Status salvage_if_allowed(RocksDatabase& database, rocksdb::Status status, const ScanOptions& options,
                                   size_t prefix_size, ScanResult& result) {
  database.guard->note(status);
  std::unique_lock lock(database.salvage_mutex);
  RocksStore::GapFilter may_skip = database.may_skip;
  lock.unlock();
  if (options.skip_corrupt) may_skip = [](std::string_view, std::string_view) { return true; };
  if (!may_skip || options.reverse || options.end.empty()) return status;
  status = salvage_page(*database.db, database.guard->corrupt_tables(), may_skip, options, prefix_size, result);
  database.guard->note(status);
  return status;
}

// On a helper thread.
rocksdb::Status scan_and_trim(RocksDatabase& database, const ScanOptions& options, size_t prefix_size,
                              ScanResult& result) {
  rocksdb::SetPerfLevel(rocksdb::PerfLevel::kEnableCount);
  rocksdb::get_perf_context()->Reset();
  auto status = scan_range(*database.db, options, prefix_size, true, result);
  const uint64_t deleted = rocksdb::get_perf_context()->internal_delete_skipped_count / 2;  // once in each direction
  if (status.ok() && deleted >= kDeletedKeysWorthTrimming) trim_deleted_keys(database, options);
  return status.IsCorruption() ? salvage_if_allowed(database, status, options, prefix_size, result) : status;
}

}  // namespace

RocksView::RocksView(std::shared_ptr<RocksDatabase> database, std::string prefix, OffloadPool& helpers,
                     Reactor& reactor, Registry& registry, std::string_view labels)
    : database_(std::move(database)),
      prefix_(std::move(prefix)),
      helpers_(helpers),
      reactor_(reactor),
      writes_(registry.counter("kv_store_writes_total", "Batches written to the metadata store", labels)),
      busy_(registry.counter("kv_store_busy_total", "Writes refused because the metadata store was stalled", labels)),
      reads_(registry.counter("kv_store_reads_total", "Gets and scans of the metadata store", labels)),
      reads_offloaded_(registry.counter("kv_store_reads_offloaded_total",
                                        "Gets and scans that missed the memtables and the block cache", labels)),
      flushes_(registry.counter("kv_store_flushes_total", "Flushes requested from the metadata store", labels)) {}

Result<void> RocksView::write(std::span<const Mutation> mutations) {
  rocksdb::WriteBatch batch;
  for (const Mutation& mutation : mutations) {
    const rocksdb::Slice key[] = {slice(prefix_), slice(mutation.key)};
    rocksdb::Status status;
    if (mutation.value) {
      const rocksdb::Slice value = slice(*mutation.value);
      status = batch.Put(rocksdb::SliceParts(key, 2), rocksdb::SliceParts(&value, 1));
    } else {
      status = batch.Delete(rocksdb::SliceParts(key, 2));
    }
    if (!status.ok()) return rocks_error(status, "key-value store: write");
  }
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  options.no_slowdown = true;
  if (auto status = database_->db->Write(options, &batch); !status.ok()) {
    if (status.IsIncomplete()) busy_.add();
    rows_.clear();
    return rocks_error(status, "key-value store: write");
  }
  for (const Mutation& mutation : mutations) rows_.update(mutation);
  writes_.add();
  return {};
}

Task<Result<std::optional<std::string>>> RocksView::get(std::string_view key) {
  reads_.add();
  if (const auto* cached = rows_.find(key)) co_return *cached;
  const auto database = database_;
  const std::string prefixed = prefix_ + std::string(key);
  std::string value;
  auto status = database->db->Get(read_options(false), slice(prefixed), &value);
  const bool offloaded = status.IsIncomplete();
  if (offloaded) {
    reads_offloaded_.add();
    co_await offload(helpers_, reactor_,
                     [&] { status = database->db->Get(read_options(true), slice(prefixed), &value); });
  }
  if (status.IsCorruption()) database->guard->note(status);
  if (!status.ok() && !status.IsNotFound()) co_return rocks_error(status, "key-value store: get");
  std::optional<std::string> found;
  if (status.ok()) found = std::move(value);
  // A write may have overtaken a helper thread's read.
  if (!offloaded) rows_.insert(key, found);
  co_return found;
}

Task<Result<ScanResult>> RocksView::scan(ScanOptions options) {
  const auto database = database_;
  const size_t prefix_size = prefix_.size();
  options.begin.insert(0, prefix_);
  options.end = options.end.empty() ? prefix_end(prefix_) : prefix_ + options.end;
  ScanResult result;
  reads_.add();
  if (!options.end.empty() && options.begin >= options.end) co_return result;
  auto status = scan_range(*database->db, options, prefix_size, false, result);
  if (status.IsIncomplete()) {
    // From the start again, so that a result is of one moment.
    reads_offloaded_.add();
    co_await offload(helpers_, reactor_, [&] { status = scan_and_trim(*database, options, prefix_size, result); });
  }
  if (!status.ok()) co_return rocks_error(status, "key-value store: scan");
  co_return result;
}

Task<uint64_t> RocksView::approximate_bytes(std::string begin, std::string end) {
  const auto database = database_;
  begin.insert(0, prefix_);
  end = end.empty() ? prefix_end(prefix_) : prefix_ + end;
  uint64_t bytes = 0;
  co_await offload(helpers_, reactor_, [&] {
    rocksdb::SizeApproximationOptions options;
    options.include_memtables = true;
    const rocksdb::Range range(slice(begin), slice(end));
    auto* family = database->db->DefaultColumnFamily();
    if (!database->db->GetApproximateSizes(options, family, &range, 1, &bytes).ok()) bytes = 0;
  });
  co_return bytes;
}

Task<Result<void>> RocksView::flush() {
  const auto database = database_;
  flushes_.add();
  rocksdb::Status status;
  co_await offload(helpers_, reactor_, [&] {
    rocksdb::FlushOptions options;
    options.wait = true;
    options.allow_write_stall = true;  // else it would wait for compactions first
    database->guard->make_room(*database->db);
    status = database->db->Flush(options);
  });
  if (!status.ok()) co_return rocks_error(status, "key-value store: flush");
  co_return Result<void>{};
}

}  // namespace cairn::kv
