#include "node/store/store_keeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/units.h"
#include "node/machine/task_limit.h"
#include "reactor/offload.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

constexpr Duration kStoreIdlePause = milliseconds(500);
constexpr Duration kStoreBusyPause = milliseconds(1);
constexpr Duration kCompactionPause = milliseconds(50);
// After a problem, and between checks of a key copy that is in sync.
constexpr Duration kStoreLongPause = seconds(5);

}  // namespace

Task<void> StoreKeeper::run(CancelToken cancel) {
  Time next_catch_up = reactor().now();
  bool busy = false;
  do {
    busy = false;
    // By number: devices come and go meanwhile.
    for (size_t i = 0; i < context_.devices.size() && co_await context_.changing.take(1, cancel); ++i) {
      const Turn turn(context_.changing);
      if (i < context_.devices.size()) busy |= co_await tend(context_.devices[i].get());
    }
    if (!cancel.cancelled() && reactor().now() >= next_catch_up) {
      co_await context_.records.catch_up();
      next_catch_up = reactor().now() + kStoreLongPause;
    }
  } while (co_await reactor().sleep(busy ? kStoreBusyPause : kStoreIdlePause, cancel));
}

Task<Result<ShardStores::Progress>> StoreKeeper::on_parts(const OwnDevice* device, ShardStores::Step step) {
  ShardStores::Progress progress;
  CO_TRY(co_await context_.parts.in_turn(
      [&](Part& part) { return part.devices().run_store_step(device->info.device, step, &progress); }));
  co_return progress;
}

Task<bool> StoreKeeper::tend(OwnDevice* device) {
  const Stage first = device->is_self_contained() ? Stage::on_device : Stage::in_directory;
  State& state = states_.try_emplace(device->info.device, State{.stage = first}).first->second;
  if (reactor().now() >= state.next_step) {
    const Stage before = state.stage;
    const Result<void> done = co_await step(device, &state);
    const std::string problem = done ? "" : done.error().message();
    if (!done && state.problem.empty()) LOG(warn, "device {}: {}", device->disk.path(), problem);
    state.problem = problem;
    if (!done) state.next_step = reactor().now() + kStoreLongPause;
    if (done && state.stage != before) co_return true;
  }
  co_return state.problem.empty() && (state.stage == Stage::migrating || state.stage == Stage::copying_keys);
}

bool StoreKeeper::wants_key_copy() const {
  const control::ClusterMap& map = context_.map;
  const auto has_sole_keys = [&map](const control::GroupEntry& group) {
    return !map.code_of(group.pool) && !group.replicated();
  };
  return !map.is_cluster() && map.devices.size() > 1 && std::ranges::any_of(map.groups, has_sole_keys);
}

Task<Result<void>> StoreKeeper::step(OwnDevice* device, State* state) {
  if (state->stage > Stage::switching) {
    if (!wants_key_copy()) co_return co_await clear_directory(device, state);
    Result<void> copied = co_await copy_some_keys(device, state);
    if (copied) co_return copied;
    co_return std::move(copied).error().with_context("the copy of its keys in the data directory is out of date");
  }
  Result<void> done;
  if (state->stage == Stage::switching) {
    done = co_await switch_to_device(device, state);
  } else if (state->stage == Stage::migrating) {
    done = co_await migrate_some(device, state);
  } else {
    done = co_await start_migration(device, state);
  }
  if (done) co_return done;
  if (state->stage == Stage::migrating) {
    (void)co_await on_parts(device, &ShardStores::stop_copying);
    state->stage = Stage::in_directory;
  }
  co_return std::move(done).error().with_context("its metadata can't move from the data directory to the device");
}

Task<Result<void>> StoreKeeper::start_migration(OwnDevice* device, State* state) {
  const DeviceSetup setup = context_.setup();
  if (device->disk.flush_failed()) co_return Error(Errc::device_fenced, "the device has failed");
  CO_TRY(co_await offload(context_.helpers, reactor(), [] { return check_threads_for_device(); }));
  if (device->store == nullptr) {
    CO_TRY(device->store, co_await offload(context_.helpers, reactor(), [&] {
             return DeviceStore::format(device->disk, device->info, setup.store_options(), false);
           }));
  }
  kv::DeviceFiles& files = device->store->files();
  CO_TRY(files.health());
  CO_TRY(co_await on_parts(device, &ShardStores::begin_lending));
  CO_TRY(const auto size, co_await on_parts(device, &ShardStores::measure));
  state->total_bytes = state->left_bytes = size.bytes_to_copy;
  // An eighth more for the time before compactions have merged the new files.
  const uint64_t needed = files.space_for(size.bytes_to_copy + size.bytes_to_copy / 8);
  if (const auto usage = files.usage(); usage.used_bytes + usage.available_bytes < needed) {
    co_return Error(Errc::no_space, fmt::format("that needs {} more free space there; delete data or add a device",
                                                format_size(needed - usage.used_bytes - usage.available_bytes)));
  }
  CO_TRY(co_await create_store_database(setup, *device));
  // Not worth giving up for: the directory may be full, and the migration is what frees it.
  if (wants_key_copy()) (void)co_await unreclaimed_.enter({device->info.device});
  CO_TRY(co_await on_parts(device, &ShardStores::start_migration));
  LOG(info, "device {}: moving {} of metadata from the data directory to the device", device->disk.path(),
      format_size(size.bytes_to_copy));
  state->stage = Stage::migrating;
  co_return Result<void>{};
}

Task<Result<void>> StoreKeeper::migrate_some(OwnDevice* device, State* state) {
  if (device->store->files().nearly_full()) {
    co_return Error(Errc::no_space, "the device is full; delete data or add a device");
  }
  if (device->store->database().compaction_is_behind()) {
    state->next_step = reactor().now() + kCompactionPause;
    co_return device->store->files().health();
  }
  CO_TRY(const auto copied, co_await on_parts(device, &ShardStores::copy_some));
  CO_TRY(const auto size, co_await on_parts(device, &ShardStores::measure));
  state->left_bytes = std::min(state->total_bytes, size.bytes_to_copy);
  if (!copied.in_sync) co_return Result<void>{};
  CO_TRY(co_await on_parts(device, &ShardStores::prepare_switch));
  state->stage = Stage::switching;
  co_return Result<void>{};
}

Task<Result<void>> StoreKeeper::switch_to_device(OwnDevice* device, State* state) {
  CO_TRY(co_await context_.records.add(device));
  CO_TRY(co_await on_parts(device, &ShardStores::switch_to_device));
  LOG(info, "device {} is self-contained", device->disk.path());
  state->stage = Stage::on_device;
  co_return Result<void>{};
}

Task<Result<void>> StoreKeeper::copy_some_keys(OwnDevice* device, State* state) {
  const DeviceSetup setup = context_.setup();
  CO_TRY(const bool unreclaimed, co_await unreclaimed_.has(device->info.device));
  // Right after a migration the directory has more than the copy, which frees space.
  if (!unreclaimed && setup.directory_store.disk_space().nearly_full) {
    CO_TRY(co_await on_parts(device, &ShardStores::stop_copying));
    state->stage = Stage::on_device;
    co_return Error(Errc::no_space, "the file system there is nearly full");
  }
  if (setup.directory_store.compaction_is_behind()) {
    state->next_step = reactor().now() + kCompactionPause;
    co_return Result<void>{};
  }
  // Also restarts a copy that an error has stopped.
  CO_TRY(co_await on_parts(device, &ShardStores::start_key_copy));
  const Stage before = std::exchange(state->stage, Stage::copying_keys);
  CO_TRY(const auto copied, co_await on_parts(device, &ShardStores::copy_some));
  if (!copied.in_sync) co_return Result<void>{};
  if (before != Stage::keys_copied) CO_TRY(co_await no_key_copy_.withdraw({device->info.device}));
  state->stage = Stage::keys_copied;
  state->next_step = reactor().now() + kStoreLongPause;
  if (!unreclaimed) co_return Result<void>{};
  CO_TRY(co_await for_each_prefix(device, &kv::RocksStore::compact));
  co_return co_await unreclaimed_.withdraw({device->info.device});
}

Task<Result<void>> StoreKeeper::clear_directory(OwnDevice* device, State* state) {
  if (state->stage == Stage::directory_cleared) co_return Result<void>{};
  CO_TRY(const bool marked, co_await no_key_copy_.has(device->info.device));
  if (!marked) CO_TRY(co_await no_key_copy_.enter({device->info.device}));
  CO_TRY(co_await on_parts(device, &ShardStores::stop_copying));
  state->stage = Stage::on_device;
  CO_TRY(co_await for_each_prefix(device, &kv::RocksStore::erase));
  state->stage = Stage::directory_cleared;
  co_return Result<void>{};
}

Task<Result<void>> StoreKeeper::for_each_prefix(const OwnDevice* device,
                                                Result<void> (kv::RocksStore::*action)(const std::string&) const) {
  const kv::RocksStore& store = context_.setup().directory_store;
  for (uint32_t shard = 0; shard < device->info.geometry.shard_count; ++shard) {
    const std::string prefix = DeviceSeat::store_prefix(device->first_shard + shard);
    CO_TRY(co_await offload(context_.helpers, reactor(), [&] { return (store.*action)(prefix); }));
  }
  co_return Result<void>{};
}

Task<bool> StoreKeeper::directory_has_all_keys(const OwnDevice* device) {
  if (!device->is_self_contained()) co_return true;
  const auto flushed = co_await on_parts(device, &ShardStores::flush_key_copy);
  co_return flushed && flushed->in_sync;
}

admin::DeviceStoreStatus StoreKeeper::status(const OwnDevice& device) const {
  admin::DeviceStoreStatus status;
  const auto found = states_.find(device.info.device);
  const State state = found == states_.end() ? State{} : found->second;
  const bool on_device = found == states_.end() ? device.is_self_contained() : state.stage > Stage::switching;
  status.location = on_device ? "device" : "moving";
  status.problem = state.problem;
  status.has_key_copy = state.stage == Stage::keys_copied;
  if (!on_device) {
    status.total_bytes = state.total_bytes;
    status.left_bytes = state.left_bytes;
  }
  if (device.store == nullptr) return status;
  const kv::DeviceFiles& files = device.store->files();
  const auto usage = files.usage();
  status.used_bytes = usage.used_bytes;
  status.reserve_bytes = usage.owned_bytes - usage.used_bytes;
  status.full = on_device && files.full();
  return status;
}

}  // namespace cairn::node
