// StoreSpace: moves space between a device's shards and the files of its metadata store. The files ask on RocksDB's
// threads, and each shard answers on its reactor. Shards lend in proportion to their free space, so they fill together.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <vector>

#include "engine/device.h"
#include "engine/unit_loan.h"
#include "kv/device_files.h"

namespace cairn::node {

// Thread-safe.
class StoreSpace {
 public:
  explicit StoreSpace(const engine::DeviceInfo& info);

  // Once, before any other call and before the files change. Errors: corrupt (they own space outside the data areas).
  Result<void> attach(kv::DeviceFiles& files);
  // Space for the files of a device whose shards have never been used. Before attach().
  kv::DeviceExtents first_space(uint64_t bytes) const;
  // What the shard must regard as lent when it opens.
  std::vector<engine::UnitRun> held_at_opening(uint32_t shard) const { return shards_[shard].held_at_opening; }

  // On the shard's reactor: takes back what the files have returned, and lends what they lack.
  void settle(uint32_t shard, engine::UnitLoan& loan);

  // Each reactor with shards of the device has a function that makes it call settle() soon.
  void add_waker(const void* owner, std::function<void()> waker);
  void remove_waker(const void* owner);
  void wake();

 private:
  struct ShardSpace {
    engine::ShardLayout layout;
    std::vector<engine::UnitRun> held_at_opening{};
    std::vector<engine::UnitRun> returned{};
    uint64_t lendable_bytes = 0;
  };
  // False if the extent is in no data area.
  bool sort_into(std::vector<engine::UnitRun> ShardSpace::* list, kv::DeviceExtent extent);
  void publish(ShardSpace& shard, const engine::UnitLoan& loan);

  const engine::DeviceGeometry geometry_;
  kv::DeviceFiles* files_ = nullptr;
  std::mutex mutex_;
  std::vector<ShardSpace> shards_;
  uint64_t lendable_bytes_ = 0;
  std::mutex wakers_mutex_;  // taken after mutex_
  std::map<const void*, std::function<void()>> wakers_;
};

}  // namespace cairn::node
