#include "node/salvage/device_salvager.h"

#include <fmt/core.h>

#include <optional>
#include <utility>

#include "base/log.h"
#include "base/reason.h"
#include "control/position_owners.h"
#include "engine/salvage_reader.h"
#include "engine/spare_root.h"
#include "engine/uring_device.h"
#include "kv/salvage_store.h"
#include "node/devices/device_seat.h"
#include "node/directory/files.h"
#include "node/machine/task_limit.h"
#include "node/process/patience.h"
#include "node/store/headerless_device.h"
#include "reactor/offload.h"
#include "replica/copy_audit.h"

namespace cairn::node {

struct DeviceSalvager::Source {
  // These three block.
  Result<void> open_disk(const std::string& path, engine::DiskFile::Access access) {
    TRY(disk, while_busy(seconds(5), [&] { return engine::DiskFile::open(path, {}, access); }));
    return {};
  }
  Result<void> identify(const Result<std::optional<engine::DeviceInfo>>& header, Id128 cluster) {
    const bool is_damaged = header.code() == Errc::already_exists || header.code() == Errc::corrupt;
    if (!header && !is_damaged && header.code() != Errc::io_error) return header.error();
    auto found = header.value_or(std::nullopt);
    if (!found) found = identify_by_store(disk, cluster);
    // The header's error would advise erasing the disk.
    if (!found && (is_damaged || (header && has_unidentified_data(disk)))) {
      return Error(is_damaged ? header.code() : Errc::invalid_argument,
                   fmt::format("{} has neither an intact header nor readable metadata of this cluster", disk.path()));
    }
    if (!found && !header) return header.error();
    if (!found || !found->has_store) return no_fragments();
    info = *found;
    return {};
  }
  Result<void> open_store(const kv::RocksStore& directory_store) {
    auto mounted = kv::DeviceFiles::mount(
        raw.emplace(disk.fd()), {.device = info.device, .read_only = true, .spare_root_slot = engine::kSpareRootSlot});
    // Without a file table, the journals still locate the latest fragments.
    if (mounted.code() == Errc::unsupported) return mounted.error();
    if (mounted) files = *std::move(mounted);
    if (files != nullptr && !files->size_of(engine::kNodeRecordFile)) return no_fragments();
    TRY(store, kv::SalvageStore::open(files.get(), directory_store.resources()));
    return {};
  }
  Error no_fragments() const {
    return {Errc::invalid_argument, fmt::format("{} holds no fragments of a coded pool", disk.path())};
  }

  engine::DiskFile disk;
  engine::DeviceInfo info;
  bool is_member = false;  // the node may write to it meanwhile
  std::set<uint32_t> shards;
  std::optional<kv::PosixDevice> raw;
  std::unique_ptr<kv::DeviceFiles> files;
  std::unique_ptr<kv::SalvageStore> store;
};

Task<Result<std::unique_ptr<DeviceSalvager::Source>>> DeviceSalvager::open(DeviceSetup setup, std::string path,
                                                                           CorruptShards corrupt) {
  using Access = engine::DiskFile::Access;
  if (!path.starts_with('/') || !exists(path))
    co_return Error(Errc::invalid_argument, fmt::format("'{}' is not the absolute path of a device or file", path));
  CO_TRY(co_await offload(helpers_, setup.reactor, [] { return check_threads_for_device(); }));
  auto device = std::make_unique<Source>();
  // The node itself has the lock of a member, or may need it.
  CO_TRY(co_await offload(helpers_, setup.reactor, [&] { return device->open_disk(path, Access::read_unlocked); }));
  const auto header = co_await recognise_device(setup, device->disk);
  const Id128 cluster = setup.directory.identity().cluster_id;
  CO_TRY(co_await offload(helpers_, setup.reactor, [&] { return device->identify(header, cluster); }));
  const engine::DeviceInfo& info = device->info;
  device->is_member = node_.groups().map().find_device(info.device) != nullptr;
  for (uint32_t shard = 0; shard < info.geometry.shard_count; ++shard) {
    if (!device->is_member || corrupt[info.device].contains(shard)) device->shards.insert(shard);
  }
  if (device->shards.empty()) {
    co_return Error(
        Errc::invalid_argument, Reason::device_in_cluster,
        fmt::format("{0} still belongs to the cluster; to use it with its data: cairn device add {0}", path));
  }
  if (!device->is_member)
    CO_TRY(co_await offload(helpers_, setup.reactor, [&] { return device->open_disk(path, Access::read_only); }));
  CO_TRY(co_await offload(helpers_, setup.reactor, [&] { return device->open_store(setup.directory_store); }));
  co_return device;
}

Task<Result<void>> DeviceSalvager::start(DeviceSetup setup, std::string path, CorruptShards corrupt) {
  if (status_.running && status_.path == path) co_return Result<void>();
  if (status_.running)
    co_return Error(Errc::busy,
                    fmt::format("this node is still reading {}; wait for that, or use another node", status_.path));
  CO_TRY(auto device, co_await open(setup, path, std::move(corrupt)));
  if (scope_.token().cancelled()) co_return Error(Errc::unavailable, "the node is stopping");
  status_ = {.path = std::move(path), .running = true, .shards = static_cast<uint32_t>(device->shards.size())};
  scope_.spawn(&DeviceSalvager::run, this, setup, std::move(device));
  co_return Result<void>();
}

Task<Result<void>> DeviceSalvager::read_shard(DeviceSetup setup, const Source* device, uint32_t number) {
  if (scope_.token().cancelled()) co_return Error(Errc::cancelled, "the node has stopped");
  if (control::owns_positions(node_.groups().map(), device->info.device, number)) {
    co_return Error(Errc::condition_failed,
                    fmt::format("no other device has taken over its fragments. Remove the device first, which does not "
                                "erase it: cairn device remove {}",
                                device->info.device.to_string().substr(0, 8)));
  }
  Registry registry;
  engine::UringDevice disk(setup.reactor, device->disk, registry);
  const auto store = device->store->view(DeviceSeat::store_prefix(number), setup.reactor, registry);
  const bool may_be_stale = device->is_member || device->store->may_be_stale();
  CO_TRY(const auto shard,
         co_await engine::SalvageReader::open({setup.pool, disk, *store, may_be_stale}, device->info.extent(number)));
  const Result<void> repaired =
      co_await replica::salvage_pages(&node_.groups(), shard.get(), &status_.counts.repaired_pages, scope_.token());
  CO_TRY(co_await node_.janitor().salvage(shard.get(), &status_.counts, scope_.token()));
  co_return repaired ? shard->check_complete() : repaired;
}

Task<void> DeviceSalvager::run(DeviceSetup setup, std::unique_ptr<Source> device) {
  Result<void> done;
  for (const uint32_t number : device->shards) {
    Result<void> read = co_await read_shard(setup, device.get(), number);
    // Corruption must not hide an error that another attempt may cure.
    if (!read && (done || done.code() == Errc::corrupt))
      done = std::move(read).error().with_context(fmt::format("shard {}", number));
    ++status_.done_shards;
  }
  co_await offload(helpers_, setup.reactor, [&device] { device.reset(); });
  status_.running = false;
  if (!done) status_.problem = done.error().to_string();
  status_.reason = done.reason();
  LOG(info, "took {} fragments back from {}{}", status_.counts.restored, status_.path,
      done ? "" : "; " + status_.problem);
}

}  // namespace cairn::node
