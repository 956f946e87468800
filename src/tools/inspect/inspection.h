// Inspection: a device and, where one is given, its store, opened for reading only, and what cairn-inspect tells of
// them.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/metrics.h"
#include "base/rng.h"
#include "base/status.h"
#include "kv/device_files.h"
#include "kv/rocks_store.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/offload.h"
#include "reactor/reactor.h"
#include "tools/inspect/check.h"
#include "tools/inspect/checkpoint_view.h"
#include "tools/inspect/chunk_list.h"
#include "tools/inspect/device_view.h"
#include "tools/inspect/read_only_device.h"
#include "tools/inspect/store_check.h"

namespace cairn::inspect {

// What a journal holds, all of it: what the checkpoint has already, too.
struct JournalView {
  engine::Superblock superblock;
  engine::Replay replay;
};

// A chunk as its map has it, and which of its pages are as they were written.
struct ChunkView {
  uint32_t shard = 0;
  engine::Chunk chunk;
  engine::ShardLayout layout;
  std::vector<uint16_t> bad;  // by slot, a bit a page: doesn't match its CRC, or can't be read
};

class Inspection {
 public:
  // A device that is in use is asked for again for two seconds: the kernel lets go of
  // a process's files some time after its end. Errors: those of ReadOnlyDevice and view_device().
  static Result<std::unique_ptr<Inspection>> open(const std::string& device);
  Inspection(const Inspection&) = delete;
  Inspection& operator=(const Inspection&) = delete;
  ~Inspection() = default;

  const DeviceView& device() const { return view_; }
  // The device's own metadata store, or if it has none, the one in `directory`. Errors: invalid_argument (`directory`
  // is needed, and empty), those of DeviceFiles and RocksStore.
  Result<void> open_store(const std::string& directory);

  Result<SuperblockView> superblocks(uint32_t shard);
  Result<JournalView> journal(uint32_t shard);
  // not_found when no shard's checkpoint has it. With a store only, as check().
  Result<ChunkView> chunk(engine::ChunkId id);
  // With a store only, too.
  Result<ChunkList> chunks(uint32_t shard, engine::ChunkId after, size_t limit);
  Result<ShardReport> check(uint32_t shard, Progress progress);
  // As much of it as open_store() could open.
  std::vector<std::string> check_store() { return inspect::check_store(files_.get(), store_.get()); }

 private:
  explicit Inspection(mem::Arena arena) : arena_(std::move(arena)), helpers_("inspect", 1) {}
  std::unique_ptr<kv::OrderedStore> view_of(uint32_t shard);
  std::unique_ptr<kv::OrderedStore> view_of_number(uint32_t number);
  uint32_t find_first_shard();
  Task<Result<JournalView>> read_journal(engine::ShardExtent extent);
  Task<Result<ChunkView>> read_chunk(kv::OrderedStore* store, engine::ShardExtent extent, engine::ChunkId id);

  mem::Arena arena_;
  SystemRng rng_;
  Registry registry_;
  OffloadPool helpers_;
  std::unique_ptr<Reactor> reactor_;
  std::unique_ptr<mem::Pool> pool_;
  std::unique_ptr<ReadOnlyDevice> device_;
  std::optional<kv::PosixDevice> raw_device_;
  std::unique_ptr<kv::DeviceFiles> files_;
  std::unique_ptr<kv::RocksStore> store_;
  DeviceView view_;
  uint32_t first_shard_ = 0;  // the number of the device's shard 0 on its node
};

}  // namespace cairn::inspect
