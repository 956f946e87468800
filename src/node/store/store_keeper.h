// StoreKeeper: puts each device's metadata where it belongs, in the background on reactor 0.
//
//   in the data directory ──► copying ──in sync──► record written ──► on the device
//
// The data directory's part is then deleted, or becomes the key copy: a single node with several devices keeps the
// groups' keys there too, so that they outlive a lost device (lost_groups.h). The copy is compared with the device at
// each start, because the two stores don't lose the same writes in a crash.
//
// No progress is recorded. After a restart, a copy finds what it has already by comparing.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "admin/node_view.h"
#include "node/devices/device_setup.h"
#include "node/groups/complete_keys.h"
#include "node/reactors/parts.h"
#include "node/store/node_records.h"
#include "node/store/shard_stores.h"

namespace cairn::node {

class StoreKeeper {
 public:
  // All outlive it.
  struct Context {
    const Parts& parts;
    const OwnDevices& devices;
    Semaphore& changing;  // no device comes or goes while this is held
    const control::ClusterMap& map;
    std::function<DeviceSetup()> setup;
    OffloadPool& helpers;
    kv::OrderedStore& control_store;
    NodeRecords& records;
  };
  explicit StoreKeeper(Context context)
      : context_(std::move(context)), no_key_copy_(context_.control_store), unreclaimed_(context_.control_store) {}

  Task<void> run(CancelToken cancel);
  // The device's shards have been closed.
  void forget(Id128 device) { states_.erase(device); }
  // When no key changes any more: whether the data directory has all keys of the device.
  Task<bool> directory_has_all_keys(const OwnDevice* device);
  admin::DeviceStoreStatus status(const OwnDevice& device) const;

 private:
  enum class Stage : uint8_t {
    in_directory,
    migrating,
    switching,  // the record may be durable, so there is no way back
    on_device,
    copying_keys,
    keys_copied,
    directory_cleared,
  };
  struct State {
    Stage stage = Stage::in_directory;
    uint64_t total_bytes = 0;
    uint64_t left_bytes = 0;
    std::string problem{};
    Time next_step{};
  };

  Reactor& reactor() const { return context_.parts.home(); }
  Task<Result<ShardStores::Progress>> on_parts(const OwnDevice* device, ShardStores::Step step);
  // Returns whether there is more to do at once.
  Task<bool> tend(OwnDevice* device);
  Task<Result<void>> step(OwnDevice* device, State* state);
  Task<Result<void>> start_migration(OwnDevice* device, State* state);
  Task<Result<void>> migrate_some(OwnDevice* device, State* state);
  Task<Result<void>> switch_to_device(OwnDevice* device, State* state);
  Task<Result<void>> copy_some_keys(OwnDevice* device, State* state);
  Task<Result<void>> clear_directory(OwnDevice* device, State* state);
  Task<Result<void>> for_each_prefix(const OwnDevice* device,
                                     Result<void> (kv::RocksStore::*action)(const std::string&) const);
  // While a single node with several devices has keys without replicas.
  bool wants_key_copy() const;

  const Context context_;
  NoKeyCopy no_key_copy_;
  UnreclaimedMetadata unreclaimed_;
  std::map<Id128, State> states_;
};

}  // namespace cairn::node
