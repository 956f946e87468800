// The part of a start that brings the data directory and the self-contained devices into agreement.
#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "node/cluster/cluster_setup.h"
#include "node/devices/concurrently.h"
#include "node/groups/complete_keys.h"
#include "node/process/process.h"
#include "node/process/waiting.h"
#include "node/store/incarnation.h"
#include "node/store/node_records.h"

namespace cairn::node {
namespace {

Task<Result<void>> create_store_and_report(const DeviceSetup* setup, OffloadPool* helpers, OwnDevice* device) {
  Result<void> created = co_await create_first_store(*setup, *helpers, *device);
  setup->progress->finish(device->disk.path());
  co_return created;
}

Task<Result<void>> create_first_stores(const DeviceSetup* setup, const OwnDevices* devices) {
  OffloadPool helpers("cairn-format", devices->size());
  setup->progress->begin("creating metadata stores", paths_of(*devices), StartProgress::Announce::if_slow);
  const DeviceStep create = [&](size_t i) { return create_store_and_report(setup, &helpers, (*devices)[i].get()); };
  co_return first_failure(co_await run_concurrently(setup->reactor, devices->size(), create));
}

}  // namespace

Result<control::ClusterMap> Process::accept_map(upgrade::RaisedMap read) {
  migrates_from_ = read.was_old() ? std::optional(read.stored_format) : std::nullopt;
  if (read.was_old() && read.map.is_cluster()) TRY(enrolment_.check_migration(read, *directory_));
  return std::move(read.map);
}

Result<std::optional<FoundNode>> Process::find_on_devices() {
  std::vector<std::string> paths = line_.settings.values().device_paths;
  if (paths.empty()) paths.push_back(directory_->default_device_path());
  for (const KnownDevice& known : directory_->devices()) {
    if (std::ranges::find(paths, known.path) == paths.end()) paths.push_back(known.path);
  }
  return find_node({progress_, hung_disks_}, std::move(paths), directory_->identity().node_id,
                   line_.allow_missing_devices);
}

Result<void> Process::find_own_devices(SetupReactor& setup, kv::OrderedStore& control,
                                       std::optional<control::ClusterMap>& stored) {
  const Id128 self = directory_->identity().node_id;
  const auto wait = [this](auto future) { return wait_while_starting(signals_, std::move(future)); };
  const auto open_devices_of_map = [&]() -> Result<void> {
    DeviceSetup with = device_setup(setup, stored->epoch);
    with.map = &*stored;
    TRY(auto found, wait(setup.worker().call(&find_devices, std::cref(with), devices_of(*stored, self))));
    devices_ = std::move(found.devices);
    missing_devices_ = std::move(found.missing);
    return {};
  };
  const auto is_ahead = [&](const auto& device) {
    if (!device->is_self_contained()) return false;
    const NodeRecord& record = *device->store->found_record();
    return record.node == self && (record.map_epoch > stored->epoch || record.incarnation > incarnation_);
  };
  if (stored) {
    TRY(open_devices_of_map());
    if (std::ranges::none_of(devices_, is_ahead)) return {};
    LOG(warn, "the data directory is older than the devices, which have been used without it");
    devices_.clear();
  }
  TRY(const auto found, find_on_devices());
  if (!found) {
    return Error(Errc::corrupt,
                 "the cluster map is missing from the metadata store although this node has been used, and no device "
                 "has it: restore the data directory from a backup");
  }
  const bool had_map = stored.has_value();
  if (!had_map || found->record.map_epoch >= stored->epoch) {
    TRY(upgrade::RaisedMap recorded, upgrade::read_map(found->record.map));
    TRY(stored, accept_map(std::move(recorded)));
  }
  for (const KnownDevice& device : found->devices) TRY(directory_->remember_device(device));
  // In this order, a crash in between leaves a directory that is still known to be out of date.
  TRY(wait(setup.worker().call(&adopt_recovered, &control, *stored, self, had_map)));
  incarnation_ = std::max(incarnation_, found->record.incarnation);
  TRY(wait(setup.worker().call(&save_incarnation, &control, incarnation_)));
  return open_devices_of_map();
}

NodeRecord Process::node_record() const {
  return {.node = directory_->identity().node_id,
          .incarnation = incarnation_,
          .map_epoch = map_.epoch,
          .map = map_.encode()};
}

Result<void> Process::set_up_device_stores(SetupReactor& setup, kv::OrderedStore& control, bool first_start) {
  const auto wait = [this](auto future) { return wait_while_starting(signals_, std::move(future)); };
  if (first_start) {
    NoKeyCopy marks(control);
    std::vector<Id128> ids;
    for (const auto& device : devices_) ids.push_back(device->info.device);
    TRY(wait(setup.worker().call(&CompleteKeys::enter, &marks, std::move(ids))));
  }
  TRY(wait(setup.worker().call(&save_incarnation, &control, ++incarnation_)));
  const DeviceSetup with = device_setup(setup, map_.epoch);
  if (first_start) TRY(wait(setup.worker().call(&create_first_stores, &with, &devices_)));
  const NodeRecord record = node_record();
  StepResults written(devices_.size());
  progress_.begin("storing the cluster map", paths_of(devices_));
  run_on_threads(devices_.size(), [&](size_t i) {
    const OwnDevice& device = *devices_[i];
    if (first_start || device.is_self_contained())
      written[i] = write_node_record(*device.store, record, directory_->path());
    progress_.finish(device.disk.path());
  });
  for (size_t i = 0; i < devices_.size(); ++i) {
    if (written[i]) continue;
    Error why = std::move(written[i]).error().with_context(fmt::format("device {}", devices_[i]->disk.path()));
    if (first_start) return why;
    LOG(error, "can't store the cluster map: {}", why.message());
  }
  return {};
}

}  // namespace cairn::node
