// DeviceStore: the metadata store on a device: files on space of its shards, a RocksDB database in them, and the record
// of its node.
//
//   format() ─► create_database() ─► header marked ─► filled, if the device has data ─► write_record()
//
// The record is the commit point. A store without one is an incomplete copy, and the device's metadata is in the data
// directory. Before the header is marked, a crash leaves nothing.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "engine/device.h"
#include "engine/disk_file.h"
#include "kv/device_files.h"
#include "kv/integrity/store_scrubber.h"
#include "kv/rocks_store.h"
#include "node/store/node_record.h"
#include "node/store/shared_disk.h"
#include "node/store/store_space.h"
#include "reactor/offload.h"

namespace cairn::node {

// Calls that do I/O block, and so does the destructor. Views are destroyed first.
class DeviceStore {
 public:
  struct Options {
    const kv::RocksStore& directory_store;  // whose cache it shares
    uint64_t write_buffer_bytes = 0;
    Duration scrub_interval{};
  };

  // `disk` outlives the store. Of an `unused` device it takes its first space at once; otherwise the open shards lend
  // it.
  static Result<std::unique_ptr<DeviceStore>> format(const engine::DiskFile& disk, const engine::DeviceInfo& info,
                                                     const Options& options, bool unused);
  // Opens the database, too, if the store is complete. Errors: corrupt, unsupported, io_error.
  static Result<std::unique_ptr<DeviceStore>> open(const engine::DiskFile& disk, const engine::DeviceInfo& info,
                                                   const Options& options);
  // Writes nothing. None: the store is incomplete.
  static Result<std::optional<NodeRecord>> read_record(const engine::DiskFile& disk, Id128 device);

  DeviceStore(const engine::DiskFile& disk, const engine::DeviceInfo& info, const Options& options);

  // Or opens it.
  Result<void> create_database() { return open_database(true); }
  const kv::RocksStore& database() const { return *database_; }
  // The keys of a shard, by its number on the device.
  std::unique_ptr<kv::OrderedStore> view(uint32_t shard, Reactor& reactor, Registry& registry, std::string_view labels);

  // Atomic and durable.
  Result<void> write_record(const std::string& encoded);
  bool is_complete() const { return complete_.load(); }
  // As it was when the store was opened.
  const std::optional<NodeRecord>& found_record() const { return found_record_; }
  // As it is on the device now. None: the store is incomplete.
  Result<std::optional<NodeRecord>> current_record();

  // Of a complete store.
  kv::StoreScrubber& scrubber() { return *scrubber_; }
  // Of files().repaired_pages(): how many a scrub has shown to the operator, and how many need no more mention. On one
  // thread.
  struct {
    uint64_t reported = 0;
    uint64_t acknowledged = 0;
  } repairs_seen;

  kv::DeviceFiles& files() { return *files_; }
  StoreSpace& space() { return space_; }
  // Its own, so that a hung device holds up no other.
  OffloadPool& helpers() { return helpers_; }
  Time oldest_request() const { return device_->oldest_request(); }

 private:
  kv::DeviceFiles::Options file_options(Id128 device, uint64_t device_bytes);
  Result<void> open_database(bool create);
  kv::StoreScrubber::Damage check_header();

  const Id128 id_;
  const Duration scrub_interval_;
  const std::unique_ptr<SharedDisk> device_;
  kv::RocksStore::Options database_options_;
  StoreSpace space_;
  std::unique_ptr<kv::DeviceFiles> files_;
  std::unique_ptr<kv::RocksStore> database_;
  std::optional<kv::StoreScrubber> scrubber_;
  std::optional<NodeRecord> found_record_;
  std::atomic<bool> complete_{false};
  OffloadPool helpers_;
};

}  // namespace cairn::node
