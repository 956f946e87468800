#include "node/salvage/device_salvager.h"

#include <fmt/core.h>

#include <utility>

#include "base/log.h"
#include "engine/recovery.h"
#include "node/devices/device_file.h"
#include "node/devices/device_seat.h"
#include "node/directory/files.h"
#include "replica/copy_audit.h"

namespace cairn::node {

Task<Result<std::unique_ptr<OwnDevice>>> DeviceSalvager::open(DeviceSetup setup, std::string path) {
  if (!path.starts_with('/') || !exists(path))
    co_return Error(Errc::invalid_argument, fmt::format("'{}' is not the absolute path of a device or file", path));
  CO_TRY(auto disk,
         co_await offload(helpers_, setup.reactor, [&] { return find_or_create_device(path, setup.settings); }));
  CO_TRY(const auto info, co_await recognise_device(setup, disk));
  const Error no_fragments(Errc::invalid_argument, fmt::format("{} holds no fragments of a coded pool", path));
  if (!info || !info->has_store) co_return no_fragments;
  if (node_.groups().map().find_device(info->device) != nullptr) {
    co_return Error(
        Errc::invalid_argument,
        fmt::format("{0} still belongs to the cluster; to use it with its data: cairn device add {0}", path));
  }
  auto device = std::make_unique<OwnDevice>(std::move(disk), *info);
  CO_TRY(device->store, co_await offload(helpers_, setup.reactor, [&]() -> Result<std::unique_ptr<DeviceStore>> {
           TRY(auto store, DeviceStore::open(device->disk, device->info, setup.store_options()));
           if (!store->is_complete()) return no_fragments;
           return store;
         }));
  co_return device;
}

Task<Result<void>> DeviceSalvager::start(DeviceSetup setup, std::string path) {
  if (status_.running && status_.path == path) co_return Result<void>();
  if (status_.running)
    co_return Error(Errc::busy,
                    fmt::format("this node is still reading {}; wait for that, or use another node", status_.path));
  CO_TRY(auto device, co_await open(setup, path));
  if (scope_.token().cancelled()) co_return Error(Errc::unavailable, "the node is stopping");
  status_ = {.path = std::move(path), .running = true, .shards = device->info.geometry.shard_count};
  scope_.spawn(&DeviceSalvager::run, this, setup, std::move(device));
  co_return Result<void>();
}

Task<Result<void>> DeviceSalvager::read_shards(DeviceSetup setup, const OwnDevice* device) {
  DeviceSeat seat({.reactor = setup.reactor, .store = setup.directory_store, .helpers = helpers_}, *device);
  Result<void> first_error;
  for (const std::vector shards = seat.shards(); const StorageNode::Seat& one : shards) {
    if (scope_.token().cancelled()) co_return Error(Errc::cancelled, "the node has stopped");
    const auto shard = co_await engine::recover_shard({setup.reactor, *one.registry, setup.pool, one.device, one.store},
                                                      one.extent, object::salvage_options(), one.loan);
    Result<void> done = shard ? Result<void>() : shard.error();
    if (shard) {
      seat.stores().settle_space();
      const Result<void> repaired = co_await replica::salvage_pages(&node_.groups(), shard->get(),
                                                                    &status_.counts.repaired_pages, scope_.token());
      done = co_await node_.janitor().salvage(shard->get(), &status_.counts, scope_.token());
      if (done) done = repaired;
      co_await (*shard)->close();
    }
    if (first_error && !done)
      first_error = std::move(done).error().with_context(fmt::format("shard {}", one.extent.shard));
    ++status_.done_shards;
  }
  co_return first_error;
}

Task<void> DeviceSalvager::run(DeviceSetup setup, std::unique_ptr<OwnDevice> device) {
  const Result<void> done = co_await read_shards(setup, device.get());
  co_await offload(helpers_, setup.reactor, [&device] { device.reset(); });
  status_.running = false;
  if (!done) status_.problem = done.error().to_string();
  LOG(info, "took {} fragments back from {}{}", status_.counts.restored, status_.path,
      done ? "" : "; " + status_.problem);
}

}  // namespace cairn::node
