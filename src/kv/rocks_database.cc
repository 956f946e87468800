#include "kv/rocks_database.h"

#include <fmt/core.h>
#include <rocksdb/convenience.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <system_error>

#include "base/reason.h"
#include "kv/rocks_log.h"
#include "kv/rocks_memtable.h"

namespace cairn::kv {

rocksdb::Options rocks_options(const RocksStore::Options& options, const std::shared_ptr<rocksdb::Cache>& cache) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = cache;
  table.block_size = 8 << 10;
  // Absent keys are asked for all the time ("if it doesn't exist yet"); the filter answers without the disk.
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  // Indexes and filters inside the cache, or memory would grow with the data. Those of the hot level stay.
  table.cache_index_and_filter_blocks = true;
  table.cache_index_and_filter_blocks_with_high_priority = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  table.format_version = 5;
  // A long scan, as at a start, should cost a hard disk few seeks. Short ones never reach this size.
  table.max_auto_readahead_size = 1 << 20;
  // On a device there is no page cache that would still have what was just written.
  if (options.files != nullptr) {
    table.prepopulate_block_cache = rocksdb::BlockBasedTableOptions::PrepopulateBlockCache::kFlushOnly;
  }

  rocksdb::Options db;
  db.create_if_missing = options.create;
  db.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  const auto compressions = rocksdb::GetSupportedCompressions();
  const bool lz4 = std::ranges::find(compressions, rocksdb::kLZ4Compression) != compressions.end();
  db.compression = lz4 ? rocksdb::kLZ4Compression : rocksdb::kNoCompression;

  // Memory: four tables at most, together within their limit, which is charged to the cache.
  db.write_buffer_size = options.write_buffer_bytes / 4;
  db.max_write_buffer_number = 4;
  db.memtable_factory = bytewise_memtable_factory();
  // A filter spares most lookups the search of a memory table that doesn't have the key.
  db.memtable_whole_key_filtering = true;
  db.memtable_prefix_bloom_size_ratio = 0.02;
  // All of them. Asked for what is in memory only, RocksDB 7.8 answers for a file that isn't open as if nothing were in
  // it: a key is there with an empty value, and a scan passes by, both without an error.
  db.max_open_files = -1;
  db.max_file_opening_threads = 4;  // the stores of all devices open at once

  db.max_background_jobs = std::max(2, options.background_threads);
  db.max_subcompactions = 1;
  // Closing files and dropping old versions is left to background threads, never to the reactor that let go of them.
  db.avoid_unnecessary_blocking_io = true;

  // Durability is what flush() says. The journal has the rest, so closing needn't flush.
  db.avoid_flush_during_shutdown = true;
  db.paranoid_checks = true;
  // A failed flush or manifest write is final until the store is opened anew; RocksDB would try again by itself.
  db.max_bgerror_resume_count = 0;
  db.bytes_per_sync = 1 << 20;
  db.level_compaction_dynamic_level_bytes = true;
  // Each flushed file spans all keys, so compacting it rewrites the whole first level: that level is small, and many
  // files share one rewrite. Below it, small files confine a compaction to the ranges that have changed.
  db.max_bytes_for_level_base = 3 * db.write_buffer_size;
  db.level0_file_num_compaction_trigger = 12;
  db.level0_slowdown_writes_trigger = 28;
  db.target_file_size_base = db.write_buffer_size / 4;
  db.target_file_size_multiplier = 4;
  // Deleted keys are compacted early only where a scan meets them (rocks_view.cc). RocksDB's CompactOnDeletionCollector
  // would take each flush that has some to the last level, and so rewrite every large range that the flush touches.

  if (options.files != nullptr) {
    db.compaction_readahead_size = 256 << 10;
    // A table's parity takes whole units, which is too much for a smaller one.
    db.target_file_size_base = std::max(db.target_file_size_base, 2 * kSegmentBytes);
    // The default of 1 GiB is more than some devices have.
    db.max_manifest_file_size =
        std::max<size_t>(options.write_buffer_bytes / 4, options.files->usage().used_bytes >> 12);
    // DeviceFiles has a buffer of its own.
    db.writable_file_max_buffer_size = 64 << 10;
  }

  db.info_log = std::make_shared<RocksLog>();
  db.stats_dump_period_sec = 0;
  db.stats_persist_period_sec = 0;
  return db;
}

Error rocks_error(const rocksdb::Status& status, std::string_view what) {
  const auto code = [&] {
    if (status.IsNoSpace()) return Errc::no_space;
    if (status.IsCorruption()) return Errc::corrupt;
    if (status.IsIncomplete() || status.IsBusy() || status.IsTryAgain() || status.IsTimedOut()) return Errc::busy;
    if (status.IsShutdownInProgress()) return Errc::closed;
    if (status.IsNotSupported()) return Errc::unsupported;
    if (status.IsNotFound()) return Errc::not_found;
    return Errc::io_error;
  }();
  if (code == Errc::no_space)
    return {code, Reason::metadata_full, fmt::format("{}: the metadata store is full: {}", what, status.ToString())};
  // RocksDB keeps only the text of errno.
  const std::string text = status.ToString();
  const bool is_eio = text.contains(std::generic_category().message(EIO));
  return {code, is_eio ? Reason::media_error : Reason::none, fmt::format("{}: {}", what, text)};
}

}  // namespace cairn::kv
