// RocksStore: RocksDB as an ordered map on stable storage, in a directory or on a device. Shards share a database
// through views, each with its own key prefix and thread.
//
//   TRY(auto store, RocksStore::open({.path = device_dir / "map"}));             // blocks: at start only
//   auto view = store->view("s0/", helpers, reactor, registry, "shard=\"0\"");           // on reactor 0; an
//   OrderedStore
//
// Its write-ahead log is off: the shard's journal is the log. So what a crash leaves is what the memory tables flushed
// so far held, which is a prefix of the writes, as OrderedStore promises: there is one column family, and RocksDB
// installs flushes in order.
//
// What runs where: write() only inserts into memory and is refused (busy) when RocksDB would make it wait. get() and
// scan() look at memory and at cached blocks first, and go to a helper thread when that isn't enough. flush() waits on
// a helper thread. RocksDB's own flushes and compactions run on at most `background_threads` threads.
//
// A view and its operations in flight keep the database open, so the store and its views may be destroyed in any order;
// the helpers and the reactor outlive the operations.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "base/metrics.h"
#include "base/status.h"
#include "kv/ordered_store.h"

namespace cairn {
class OffloadPool;
class Reactor;
}  // namespace cairn

namespace cairn::kv {

class DeviceFiles;
class RocksResources;
class StoreFiles;
struct RocksDatabase;

class RocksStore {
 public:
  struct Options {
    std::string path;               // a directory
    bool create = true;             // when there is no store yet
    bool read_only = false;         // nothing is written, not even a log; write() and flush() fail
    size_t cache_bytes = 64 << 20;  // blocks, indexes and filters; memory tables count against it, too
    size_t write_buffer_bytes = 32 << 20;
    int background_threads = 2;
    uint64_t reserve_bytes = 0;  // see SpaceReserve; 0: none
    // If set, the database is in these files, which outlive it and its views, and `path` is only its name in messages.
    DeviceFiles* files = nullptr;
    // If set, its cache takes the place of `cache_bytes`.
    std::shared_ptr<RocksResources> resources{};
    // Compactions wait for so many calls of maintain(), unless flushes or a full device need them sooner.
    uint64_t deferred_compaction_rounds = 0;
  };

  // Errors, with the path and a cure: unavailable (another process has it open), not_found (`create` is off), corrupt,
  // unsupported (written by a newer release, or not by this program), no_space, io_error.
  static Result<std::unique_ptr<RocksStore>> open(Options options);
  RocksStore(const RocksStore&) = delete;
  RocksStore& operator=(const RocksStore&) = delete;
  // Closes the database once no view and no operation uses it. Doesn't flush.
  ~RocksStore();

  // `prefix` isn't empty and no other view's begins with it. The view belongs to the reactor, as does
  // `registry`; `labels` tell the view's metrics apart.
  std::unique_ptr<OrderedStore> view(std::string prefix, OffloadPool& helpers, Reactor& reactor, Registry& registry,
                                     std::string_view labels) const;

  // For other databases to share.
  const std::shared_ptr<RocksResources>& resources() const;
  // Deletes all keys with this prefix and frees their space; not atomic. Blocks. No view may have cached such keys.
  Result<void> erase(const std::string& prefix) const;
  // Frees the space of deleted keys with this prefix. Blocks.
  Result<void> compact(const std::string& prefix) const;
  // Bulk writes should wait, or they will stall all others.
  bool compaction_is_behind() const;

  // For StoreScrubber, from one thread; these two block. Errors: not_found (it is no table of the database), corrupt.
  Result<void> verify_table(const std::string& name) const;
  void maintain() const;
  // The tables that may have keys with this prefix.
  std::set<std::string> tables_with(const std::string& prefix) const;
  // Reads of some of their keys fail.
  std::set<std::string> corrupt_tables() const;
  StoreFiles files() const;
  // Whether the unreadable keys from `first` to `last`, with their views' prefixes, may be given up. On any thread.
  using GapFilter = std::function<bool(std::string_view first, std::string_view last)>;
  // From now on, forward scans omit such keys instead of failing. Null: they omit none.
  void set_salvage(GapFilter may_skip) const;

  // Memory in use by caches and memory tables, of all databases that share them, and this one's bytes on disk.
  size_t memory_bytes() const;
  size_t disk_bytes() const;
  // Of a database in a directory: looks at the file system now. From any thread.
  struct DiskSpace {
    uint64_t available_bytes = 0;
    bool nearly_full = false;  // see OrderedStore
    bool full = false;
  };
  DiskSpace disk_space() const;
  // Until then, the reserve leaves room on a full file system for the small files that a node writes when it starts.
  void finish_start();

 private:
  explicit RocksStore(std::shared_ptr<RocksDatabase> database);
  std::shared_ptr<RocksDatabase> database_;
};

}  // namespace cairn::kv
