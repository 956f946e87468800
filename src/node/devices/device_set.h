// DeviceSet: the devices of a running node, and the steps that open and close one on all reactors. On reactor 0.
//
//        attach()            take_offline()              expect()
//       ─────────► open ─────────────────────► missing ◄──────────
//                       ◄─────────────────────
//                     take_back(), bring_online()                     detach() from either
//
// Invariants:
// - Between steps, a device is either open or missing.
// - Only the holder of lock() takes a step. Pointers to a device stay valid until a step is taken with that device.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/devices/device_setup.h"
#include "node/devices/health/device_metrics.h"
#include "node/groups/node_map.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/store/store_keeper.h"
#include "reactor/turn.h"

namespace cairn::node {

class DeviceSet final : public NodeService {
 public:
  // What the shards of a device say.
  struct Condition {
    uint64_t used_bytes = 0;
    std::optional<std::string> trouble;  // why it takes no writes
    bool fenced = false;
    bool hangs = false;
    uint32_t working_groups = 0;
  };

  // The process owns `found`, because devices must outlive the reactors.
  DeviceSet(const NodeContext& node, NodeMap& map, OwnDevices& found, std::vector<MissingDevice> missing,
            StartProgress& progress);

  // Opens the devices, and recovers their groups.
  Task<Result<void>> start() override;
  // Repairs the file tables, and records of which devices the data directory has all keys.
  Task<void> close() override;
  bool has_started() const { return started_; }

  const OwnDevices& open() const { return open_; }
  const std::list<MissingDevice>& missing() const { return missing_; }
  size_t count() const { return open_.size() + missing_.size(); }
  // Errors: device_fenced (it is missing), not_found.
  Result<OwnDevice*> find(Id128 device) const;
  const MissingDevice* find_missing(Id128 device) const;
  // Errors: busy (it has dropped copies that the remaining ones may still need).
  Task<Result<void>> check_erasable(Id128 device);
  Task<Condition> condition_of(Id128 device) const;
  DeviceSetup setup() const;
  DeviceMetrics& metrics() { return metrics_; }
  StoreKeeper& stores() { return stores_; }

  // A Turn on changing() releases it. Errors: closed (the node is stopping).
  Semaphore::Awaiter lock() { return changing_.take(1, map_.stopping()); }
  Semaphore& changing() { return changing_; }
  bool is_locked() const { return changing_.available() == 0; }

  // Opens a device that has just been formatted. It is listed also after an error.
  Task<Result<void>> attach(std::unique_ptr<OwnDevice> device);
  // Lists a device as missing, with placeholders that give its groups' clients the reason.
  Task<void> expect(MissingDevice device);
  // Closes it and drops it from the set. Returns it if it was open.
  Task<std::unique_ptr<OwnDevice>> detach(Id128 device);
  // Opens a missing device. After an error it is still missing.
  Task<Result<void>> take_back(std::unique_ptr<OwnDevice> own);
  // The same, from its last path.
  Task<Result<void>> bring_online(Id128 device);
  enum class Requests : uint8_t { fail, retry };
  Task<void> take_offline(OwnDevice* device, Error why, Requests requests);

  // For devices that are not open.
  Task<void> close_store(OwnDevice* device);
  Task<Result<void>> erase(const OwnDevice* device) const;
  Task<Result<void>> wait_until_released(std::string path) const;

 private:
  Task<Result<void>> open_found_devices();
  Task<Result<void>> open_found_device(const OwnDevice* device);
  // Fails if the data directory lacks some of the device's keys.
  Task<Result<void>> prepare_close(const OwnDevice* device);
  Task<Result<void>> open_on_parts(const OwnDevice* device);
  Task<void> close_on_parts(Id128 device);
  Task<void> add_placeholders(MissingDevice device);
  Task<std::unique_ptr<OwnDevice>> close_open(OwnDevice* device);
  MissingDevice& missing_entry(Id128 device);

  const NodeContext& node_;
  NodeMap& map_;
  StartProgress& progress_;
  OwnDevices& open_;
  std::list<MissingDevice> missing_;
  DeviceMetrics metrics_;
  Semaphore changing_;
  StoreKeeper stores_;
  bool started_ = false;
};

}  // namespace cairn::node
