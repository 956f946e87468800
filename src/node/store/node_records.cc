#include "node/store/node_records.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log.h"
#include "control/cluster_map.h"
#include "node/rotation/rotation_file.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"
#include "replica/fitness.h"

namespace cairn::node {

Result<void> write_node_record(DeviceStore& store, NodeRecord record, const std::string& directory) {
  if (auto last = store.current_record(); last && *last && (*last)->node == record.node) {
    record.files = std::move((*last)->files);
  }
  // First, so that the secrets are at least as new as its sequence number.
  copy_rotation_file(directory, record);
  TRY(record.read_files(directory));
  if (!store.files().keeps_spare_root()) store.files().keep_spare_root();
  return store.write_record(record.encode());
}

NodeRecords::NodeRecords(Reactor& reactor, kv::OrderedStore& control_store, std::string directory, NodeRecord record,
                         const OwnDevices& devices)
    : reactor_(reactor),
      maps_(reactor, control_store),
      directory_(std::move(directory)),
      record_(std::move(record)),
      writing_(reactor, 1) {
  for (const auto& device : devices) {
    if (device->is_self_contained()) epochs_[device.get()] = record_.map_epoch;
  }
}

Task<Result<void>> NodeRecords::replace(control::ClusterMap map) {
  CO_TRY(co_await writing_.take());
  const Turn turn(writing_);
  const uint64_t epoch = map.epoch;
  std::string encoded = map.encode();
  CO_TRY(co_await maps_.replace(std::move(map)));
  record_.map_epoch = epoch;
  record_.map = std::move(encoded);
  co_await write_outdated();
  co_return Result<void>{};
}

Task<Result<void>> NodeRecords::write_to(const OwnDevice* device) {
  DeviceStore& store = *device->store;
  const NodeRecord record = record_;
  CO_TRY(co_await offload(store.helpers(), reactor_, [&] { return write_node_record(store, record, directory_); }));
  epochs_[device] = record.map_epoch;
  co_return Result<void>{};
}

Task<void> NodeRecords::write_in_background(const OwnDevice* device) {
  Result<void> written;
  while (written && epochs_.at(device) != record_.map_epoch) written = co_await write_to(device);
  if (!written) LOG(warn, "device {}: can't store the cluster map: {}", device->disk.path(), written.error().message());
  in_flight_.erase(device);
  written_.set();
  written_.reset();
}

Task<void> NodeRecords::wait_for(const OwnDevice* device, CancelToken cancel) {
  while (in_flight_.contains(device) && co_await written_.wait(cancel)) {
  }
}

Task<void> NodeRecords::write_outdated() {
  std::vector<std::pair<const OwnDevice*, Time>> started;
  for (const auto& [device, epoch] : epochs_) {
    if (epoch == record_.map_epoch || in_flight_.contains(device) || !device->store->files().health()) continue;
    in_flight_.insert(device);
    writers_.spawn(&NodeRecords::write_in_background, this, device);
    started.emplace_back(device, std::min(reactor_.now(), device->store->oldest_request()));
  }
  for (const auto& [device, since] : started) {
    Deadline hangs(reactor_, since + replica::kDeviceHungAfter);
    co_await wait_for(device, hangs.token());
  }
}

Task<Result<void>> NodeRecords::add(const OwnDevice* device) {
  if (before_add_) CO_TRY(co_await before_add_(device->info.device));
  CO_TRY(co_await writing_.take());
  const Turn turn(writing_);
  co_return co_await write_to(device);
}

Task<void> NodeRecords::remove(const OwnDevice* device) {
  (void)co_await writing_.take();
  const Turn turn(writing_);
  co_await wait_for(device, {});
  epochs_.erase(device);
}

Task<Result<void>> NodeRecords::rewrite() {
  CO_TRY(co_await writing_.take());
  const Turn turn(writing_);
  const auto not_stored = [](const OwnDevice* device) {
    return Error(Errc::unavailable,
                 "device " + device->disk.path() + " has not stored the secrets; if it hangs, detach it");
  };
  // That write has read the files before the change.
  if (!in_flight_.empty()) co_return not_stored(*in_flight_.begin());
  for (auto& item : epochs_) item.second = UINT64_MAX;
  co_await write_outdated();
  for (const auto& [device, epoch] : epochs_) {
    if (epoch != record_.map_epoch && device->store->files().health()) co_return not_stored(device);
  }
  co_return Result<void>{};
}

Task<void> NodeRecords::catch_up() {
  (void)co_await writing_.take();
  const Turn turn(writing_);
  co_await write_outdated();
}

}  // namespace cairn::node
