#include "node/devices/device_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "engine/uring_device.h"
#include "node/devices/concurrently.h"
#include "node/devices/device_file.h"
#include "node/devices/outdated_copies.h"
#include "node/directory/files.h"
#include "node/groups/complete_keys.h"
#include "node/reactors/part_status.h"
#include "reactor/offload.h"

namespace cairn::node {
namespace {

// Fails if none of the shards could be opened.
Result<void> check_opened(const OwnDevice& device, const std::vector<DeviceSeat::Figures>& figures) {
  size_t broken = 0;
  const Error* why = nullptr;
  for (const DeviceSeat::Figures& of_part : figures) {
    broken += of_part.broken_shards.size();
    if (why == nullptr && !of_part.broken_shards.empty()) why = &of_part.broken_shards.front();
  }
  if (broken == device.info.geometry.shard_count && !device.stays_open) return *why;
  if (broken > 0) {
    LOG(error, "device {}: {} of its {} shards can't be opened: {}", device.disk.path(), broken,
        device.info.geometry.shard_count, why->message());
  }
  return {};
}

Task<void> open_shards_of(Part* part, const OwnDevice* device, Result<DeviceSeat::Figures>* result) {
  *result = co_await part->devices().open(device);
}

}  // namespace

DeviceSet::DeviceSet(const NodeContext& node, NodeMap& map, OwnDevices& found, std::vector<MissingDevice> missing,
                     StartProgress& progress)
    : node_(node),
      map_(map),
      progress_(progress),
      open_(found),
      missing_(missing.begin(), missing.end()),
      changing_(node.home(), 1),
      stores_({.parts = node.parts,
               .devices = open_,
               .changing = changing_,
               .map = map.current(),
               .setup = [this] { return setup(); },
               .helpers = node.helpers,
               .control_store = map.control_store(),
               .records = map.records()}) {}

Task<Result<void>> DeviceSet::start() {
  CO_TRY(co_await lock());
  const Turn turn(changing_);
  CO_TRY(co_await open_found_devices());
  // Nobody has been served yet, so the store has every key that it had at the last stop.
  CompleteKeys complete(map_.control_store());
  std::vector<Id128> opened;
  opened.reserve(open_.size());
  for (const auto& device : open_) opened.push_back(device->info.device);
  CO_TRY(co_await complete.withdraw(std::move(opened)));
  for (MissingDevice& device : missing_) {
    CO_TRY(device.keys_complete, co_await complete.has(device.id));
    metrics_.add_missing(device.id);
    co_await add_placeholders(device);
  }
  co_await store_journal_positions(node_, map_.current());
  started_ = true;
  co_return Result<void>();
}

// A device whose shards can't be opened counts as missing, unless there is no other one.
Task<Result<void>> DeviceSet::open_found_devices() {
  progress_.begin("recovering shards", paths_of(open_));
  // Each replay holds one block of its reactor's pool while it asks for smaller ones.
  const size_t limit = node_.parts.first().pool().total_bytes() / (2 * mem::kMaxBlock);
  StepResults results = co_await run_concurrently(
      node_.home(), open_.size(), [this](size_t index) { return open_found_device(open_[index].get()); }, limit);
  size_t i = 0;
  for (Result<void>& opened : results) {
    if (opened) {
      ++i;
    } else if (open_.size() > 1 && means_missing(opened.code())) {
      co_await take_offline(open_[i].get(), std::move(opened).error(), Requests::retry);
    } else {
      co_return opened;
    }
  }
  co_return Result<void>();
}

Task<Result<void>> DeviceSet::open_found_device(const OwnDevice* device) {
  Result<void> opened = co_await open_on_parts(device);
  progress_.finish(device->disk.path());
  co_return opened;
}

Task<Result<void>> DeviceSet::prepare_close(const OwnDevice* device) {
  // If a device's first MiB has been zeroed unnoticed, only memory has the root of its file table.
  if (device->is_self_contained() && device->store->files().health()) {
    DeviceStore& store = *device->store;
    co_await offload(store.helpers(), node_.home(), [&store] { store.files().scrub_table(); });
  }
  if (count() < 2 || co_await stores_.directory_has_all_keys(device)) co_return Result<void>();
  co_return Error(Errc::unavailable);
}

Task<void> DeviceSet::close() {
  if (!started_) co_return;
  const StepResults has_all_keys =
      co_await run_concurrently(node_.home(), open_.size(), [this](size_t i) { return prepare_close(open_[i].get()); });
  if (count() < 2) co_return;  // without its only device no node starts
  std::vector<Id128> all;
  for (size_t i = 0; i < open_.size(); ++i) {
    if (has_all_keys[i]) all.push_back(open_[i]->info.device);
  }
  const Result<void> recorded = co_await CompleteKeys(map_.control_store()).enter(std::move(all));
  if (!recorded) LOG(error, "while stopping: {}", recorded.error().message());
}

DeviceSetup DeviceSet::setup() const {
  return {.reactor = node_.home(),
          .pool = node_.parts.first().pool(),
          .rng = node_.rng,
          .settings = node_.settings,
          .machine = node_.machine,
          .directory = node_.directory,
          .directory_store = node_.store,
          .hung_disks = node_.hung_disks,
          .map_epoch = map_.current().epoch,
          .map = &map_.current()};
}

Result<OwnDevice*> DeviceSet::find(Id128 device) const {
  for (const auto& own : open_) {
    if (own->info.device == device) return own.get();
  }
  if (const MissingDevice* gone = find_missing(device)) return gone->answer();
  return Error(Errc::not_found, fmt::format("this node has no device {}", device.to_string()));
}

const MissingDevice* DeviceSet::find_missing(Id128 device) const {
  const auto found = std::ranges::find(missing_, device, &MissingDevice::id);
  return found == missing_.end() ? nullptr : &*found;
}

MissingDevice& DeviceSet::missing_entry(Id128 device) {
  const auto found = std::ranges::find(missing_, device, &MissingDevice::id);
  ASSERT(found != missing_.end());
  return *found;
}

Task<DeviceSet::Condition> DeviceSet::condition_of(Id128 device) const {
  Condition condition;
  co_await node_.parts.visit([&](Part& part) {
    const PartStatus status = status_of(part);
    condition.hangs |= !part.storage().device_watch().health(device);
    for (const auto& [id, shard] : status.shards) {
      if (id != device) continue;
      condition.used_bytes += shard.used_bytes;
      if (shard.health != "ok") condition.trouble = shard.health;
      condition.fenced = condition.fenced || shard.health.starts_with(errc_name(Errc::device_fenced));
    }
    condition.working_groups +=
        static_cast<uint32_t>(std::ranges::count_if(status.groups, [&](const admin::GroupStatus& group) {
          return group.device == device && group.health == "ok";
        }));
  });
  co_return condition;
}

Task<Result<void>> DeviceSet::open_on_parts(const OwnDevice* device) {
  std::vector<Result<DeviceSeat::Figures>> results(node_.parts.count());
  co_await node_.parts.in_parallel([&](Part& part) { return open_shards_of(&part, device, &results[part.index()]); });
  std::vector<DeviceSeat::Figures> figures;
  for (auto& result : results) {
    if (!result) co_return std::move(result).error();
    figures.push_back(*std::move(result));
  }
  CO_TRY(check_opened(*device, figures));
  metrics_.add_open(*device, std::move(figures));
  co_return Result<void>{};
}

Task<void> DeviceSet::close_on_parts(Id128 device) {
  if (find_missing(device) == nullptr) metrics_.remove(device);
  stores_.forget(device);
  (void)co_await node_.parts.in_turn([device](Part& part) { return part.devices().leave(device); });
}

Task<void> DeviceSet::add_placeholders(MissingDevice device) {
  (void)co_await node_.parts.in_turn([&device](Part& part) { return part.devices().add_placeholders(device); });
}

Task<std::unique_ptr<OwnDevice>> DeviceSet::close_open(OwnDevice* device) {
  co_await close_on_parts(device->info.device);
  co_await close_store(device);
  const auto listed = std::ranges::find(open_, device, &std::unique_ptr<OwnDevice>::get);
  ASSERT(listed != open_.end());
  std::unique_ptr<OwnDevice> closed = std::move(*listed);
  open_.erase(listed);
  co_return closed;
}

Task<Result<void>> DeviceSet::attach(std::unique_ptr<OwnDevice> device) {
  ASSERT(is_locked());
  ASSERT(find(device->info.device).code() == Errc::not_found);
  OwnDevice* own = open_.emplace_back(std::move(device)).get();
  CO_TRY(co_await NoKeyCopy(map_.control_store()).enter({own->info.device}));
  CO_TRY(co_await create_first_store(setup(), node_.helpers, *own));
  CO_TRY(co_await map_.records().add(own));
  co_return co_await open_on_parts(own);
}

Task<void> DeviceSet::expect(MissingDevice device) {
  ASSERT(is_locked());
  ASSERT(find(device.id).code() == Errc::not_found);
  missing_.push_back(device);
  metrics_.add_missing(device.id);
  co_await add_placeholders(std::move(device));
}

Task<std::unique_ptr<OwnDevice>> DeviceSet::detach(Id128 device) {
  ASSERT(is_locked());
  if (const Result<OwnDevice*> own = find(device)) co_return co_await close_open(*own);
  co_await close_on_parts(device);
  metrics_.remove(device);
  std::erase_if(missing_, [device](const MissingDevice& gone) { return gone.id == device; });
  co_return nullptr;
}

Task<Result<void>> DeviceSet::take_back(std::unique_ptr<OwnDevice> own) {
  ASSERT(is_locked());
  const Id128 id = own->info.device;
  MissingDevice& gone = missing_entry(id);
  OwnDevice* device = own.get();
  CompleteKeys complete(map_.control_store());
  CO_TRY(co_await complete.withdraw({id}));  // from now on there may be changes
  co_await close_on_parts(id);               // its placeholders; requests are retried meanwhile
  open_.push_back(std::move(own));
  Result<void> opened;
  if (device->is_self_contained()) opened = co_await map_.records().add(device);
  if (opened) opened = co_await open_on_parts(device);
  if (!opened) {
    co_await close_open(device);
    if (gone.keys_complete) (void)co_await complete.enter({id});
    gone.why = opened.error();
    co_await add_placeholders(gone);
    co_return opened;
  }
  const Result<void> noted =
      co_await node_.blocking([&] { return node_.directory.remember_device({id, device->disk.path()}); });
  if (!noted) LOG(warn, "device {}: {}", device->disk.path(), noted.error().message());
  co_await store_journal_positions(node_, map_.current());  // a rebuild resets them
  LOG(info, "device {} ({}) is back", device->disk.path(), id.to_string());
  std::erase_if(missing_, [id](const MissingDevice& other) { return other.id == id; });
  map_.rebalancer().wake();
  co_return Result<void>{};
}

Task<void> DeviceSet::take_offline(OwnDevice* device, Error why, Requests requests) {
  ASSERT(is_locked());
  const control::DeviceEntry* entry = map_.current().find_device(device->info.device);
  MissingDevice offline{.id = device->info.device,
                        .path = device->disk.path(),
                        .shards = entry == nullptr ? device->info.geometry.shard_count : entry->shards,
                        .first_shard = entry == nullptr ? device->first_shard : entry->first_shard,
                        .why = std::move(why)};
  co_await close_open(device);
  missing_.push_back(offline);
  metrics_.add_missing(offline.id);
  if (requests == Requests::fail) co_await add_placeholders(std::move(offline));
}

Task<Result<void>> DeviceSet::bring_online(Id128 device) {
  ASSERT(is_locked());
  MissingDevice& offline = missing_entry(device);
  (void)co_await wait_until_released(offline.path);
  auto found = co_await find_again(setup(), node_.helpers, offline);
  if (found) co_return co_await take_back(*std::move(found));
  offline.why = found.error();
  co_await close_on_parts(device);
  co_await add_placeholders(offline);
  co_return std::move(found).error();
}

Task<void> DeviceSet::close_store(OwnDevice* device) {
  co_await map_.records().remove(device);
  std::unique_ptr<DeviceStore> store = std::move(device->store);
  co_await node_.blocking([&store] { store.reset(); });
}

Task<Result<void>> DeviceSet::erase(const OwnDevice* device) const {
  Registry registry;
  engine::UringDevice ring(node_.home(), device->disk, registry);
  co_return co_await engine::blank_device({ring, setup().pool});
}

// A killed process keeps its device for a moment. Each step of an add must get the same answer about what is on it.
Task<Result<void>> DeviceSet::wait_until_released(std::string path) const {
  CO_TRY(node_.hung_disks.check(path));
  if (!exists(path)) co_return Result<void>{};
  CO_TRY(co_await node_.blocking([&] { return find_or_create_device(path, node_.settings); }));
  co_return Result<void>{};
}

Task<Result<void>> DeviceSet::check_erasable(Id128 device) {
  size_t kept = 0;
  co_await node_.parts.visit([&](Part& part) {
    for (const replica::KeptCopy& copy : part.storage().groups().kept_copies())
      kept += copy.place.device == device ? 1 : 0;
  });
  if (kept == 0) co_return Result<void>();
  co_return Error(Errc::busy,
                  fmt::format("it keeps old copies of {} groups until the remaining copies are verified", kept));
}

}  // namespace cairn::node
