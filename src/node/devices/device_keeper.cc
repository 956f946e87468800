#include "node/devices/device_keeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/health_codes.h"
#include "base/log.h"
#include "base/reason.h"
#include "cluster/advice.h"
#include "node/devices/device_file.h"
#include "node/devices/hardware/encryption_checks.h"
#include "node/devices/outdated_copies.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

constexpr Duration kLookInterval = seconds(1);
constexpr Duration kNoteInterval = seconds(10);
constexpr Duration kCorruptionInterval = milliseconds(500);

}  // namespace

Task<Result<void>> DeviceKeeper::start() {
  ASSERT(devices_.has_started());
  corruption_.start_directory_scrubber();
  corruption_.raise_alarms();
  co_await eraser_.start();
  {
    CO_TRY(co_await devices_.lock());
    const Turn turn(devices_.changing());
    co_await growth_.grow_enlarged_devices();
    co_await shared_disks_.update();
    co_await update_encryption();
  }
  if (!map_.current().is_cluster()) map_.rebalancer().start();
  for (const MissingDevice& gone : devices_.missing()) log_missing(gone);
  for (const std::string& advice : cluster::protection_advice(map_.current())) LOG(info, "{}", advice);
  scope_.spawn(&DeviceKeeper::watch_latencies, this);
  scope_.spawn(&StoreKeeper::run, &devices_.stores(), map_.stopping());
  scope_.spawn(&DeviceKeeper::watch_devices, this);
  scope_.spawn(&DeviceKeeper::watch_missing, this);
  scope_.spawn(&DeviceKeeper::watch_corruption, this);
  scope_.spawn(&DeviceRebuilder::run, &rebuilder_);
  scope_.spawn(&HardwareMonitor::run, &hardware_);
  co_return Result<void>{};
}

Task<void> DeviceKeeper::stop() {
  co_await node_.parts.visit([](Part& part) { part.storage().stop_moves(); });
  map_.cancel();
  co_await salvager_.close();
  co_await eraser_.close();
  co_await map_.rebalancer().close();
  co_await scope_.join();
  if (!devices_.has_started()) co_return;
  co_await usage_.update();
  co_await store_journal_positions(node_, map_.current());
}

void DeviceKeeper::log_missing(const MissingDevice& gone) const {
  if (map_.current().is_cluster()) {
    LOG(error, "device {} ({}) is missing: {}; other nodes serve its groups. See cairn health", gone.path,
        gone.id.to_string(), gone.why.message());
    return;
  }
  if (map_.replicas_on(gone.id) > 0) {
    LOG(error, "device {} ({}) is missing: {}. See cairn health", gone.path, gone.id.to_string(), gone.why.message());
    return;
  }
  LOG(error,
      "device {} ({}) is missing: {}; its {} groups are unavailable until it returns. To discard its data: cairn "
      "device remove {} --lost",
      gone.path, gone.id.to_string(), gone.why.message(), map_.groups_on(gone.id), gone.id.to_string());
}

Task<void> DeviceKeeper::watch_latencies() {
  do {
    devices_.metrics().sample();
  } while (co_await node_.home().sleep(kLookInterval, map_.stopping()));
}

Task<void> DeviceKeeper::watch_devices() {
  const auto is_plain = [](const auto& own) { return !own->encrypted; };
  Time next_note = node_.home().now();
  while (co_await node_.home().sleep(kLookInterval, map_.stopping())) {
    const bool is_note_due = node_.home().now() >= next_note;
    if (is_note_due) {
      co_await usage_.update();
      next_note = node_.home().now() + kNoteInterval;
    }
    if (!co_await devices_.lock()) continue;
    const Turn turn(devices_.changing());
    co_await moves_.follow_moves();
    co_await wipes_.poll();
    co_await growth_.grow_enlarged_devices();
    co_await shared_disks_.update();
    if (is_note_due || std::ranges::any_of(devices_.open(), is_plain)) co_await update_encryption();
    if (is_note_due) co_await store_journal_positions(node_, map_.current());
  }
}

Task<void> DeviceKeeper::update_encryption() {
  ASSERT(devices_.is_locked());
  bool has_encrypted_disk = false;
  for (const auto& own : devices_.open()) {
    const dev_t number = own->disk.backing_device();
    if (!own->encrypted) own->encrypted = co_await node_.blocking([number] { return is_on_dm_crypt(number); });
    has_encrypted_disk = has_encrypted_disk || (*own->encrypted && own->disk.is_block_device());
  }
  std::string plain;
  if (has_encrypted_disk) {
    plain = co_await node_.blocking([this] { return find_unencrypted_host_storage(node_.directory.absolute_path()); });
  }
  node_.alarms().set("encryption", !plain.empty(),
                     {.code = health_code::kEncryptionIncomplete,
                      .what = fmt::format("it has encrypted devices, but {} is not on dm-crypt", plain),
                      .danger = "that disk may expose the cluster's secrets",
                      .cure = "move it to an encrypted device, then run cairn cluster rotate-keys"});
}

Task<void> DeviceKeeper::watch_missing() {
  while (co_await node_.home().sleep(kLookInterval, map_.stopping())) {
    const std::vector<MissingDevice> due = search_.due();
    for (const MissingDevice& gone : due) {
      if (!co_await search_.responds(gone.path, map_.stopping()) || !co_await devices_.lock()) continue;
      const Turn turn(devices_.changing());
      // The device may belong to another node by now.
      co_await moves_.follow_moves();
      co_await search_.try_open(gone.id);
      co_await shared_disks_.update();
    }
  }
}

Task<void> DeviceKeeper::watch_corruption() {
  while (co_await node_.home().sleep(kCorruptionInterval, map_.stopping())) {
    lossy_drain_.update_filters();
    co_await corruption_.poll();
  }
}

Task<Result<void>> DeviceKeeper::salvage(std::string path) {
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  DeviceSalvager::CorruptShards corrupt;
  co_await node_.parts.visit([&](Part& part) {
    for (const StorageNode::OwnShard& one : part.storage().shards()) {
      if (one.shard->health().code() == Errc::corrupt) corrupt[one.device].insert(one.number);
    }
  });
  // Health names a device by the first eight digits of its id.
  const auto is_named = [&path](Id128 device) { return path.size() >= 8 && device.to_string().starts_with(path); };
  for (const MissingDevice& gone : devices_.missing()) {
    if (is_named(gone.id)) path = gone.path;
    if (gone.why.code() != Errc::corrupt && gone.why.code() != Errc::io_error) continue;
    for (uint32_t shard = 0; shard < gone.shards; ++shard) corrupt[gone.id].insert(shard);
  }
  CO_TRY(co_await node_.hung_disks.probe_async(&node_.home(), path, map_.stopping()));
  for (const auto& own : devices_.open()) {
    if (is_named(own->info.device)) path = own->disk.path();
    if (is_path_of(own->disk, path) && !corrupt.contains(own->info.device))
      co_return Error(Errc::invalid_argument, Reason::device_in_cluster,
                      fmt::format("this node is using {}, so there is nothing to take back", path));
  }
  co_return co_await salvager_.start(devices_.setup(), std::move(path), std::move(corrupt));
}

Task<Result<admin::DeviceCheck>> DeviceKeeper::check(Id128 device) {
  CO_TRY(co_await devices_.lock());  // it can't go meanwhile
  const Turn turn(devices_.changing());
  if (const MissingDevice* gone = devices_.find_missing(device)) {
    co_return admin::DeviceCheck{
        .id = device, .path = gone->path, .problems = {"the device is missing: " + gone->why.message()}};
  }
  CO_TRY(const OwnDevice* own, devices_.find(device));
  admin::DeviceCheck check{.id = device, .path = own->disk.path()};
  corruption_.acknowledge_repairs(*own);
  if (const auto alarm = corruption_.alarm_of(*own)) check.problems.push_back(alarm->what);
  const auto header = co_await recognise_device(devices_.setup(), own->disk);
  // The error for foreign data advises to erase the device.
  if (!header && header.code() != Errc::already_exists) {
    check.problems.push_back(header.error().message());
  } else if (!header || !*header || (*header)->device != device) {
    check.problems.emplace_back(
        "the device header is missing or belongs to another device: something has overwritten it");
  }
  // Health must not lag behind the result.
  co_await wipes_.inspect(own);
  if (!header && own->is_self_contained()) own->store->scrubber().start_pass();
  const auto measured = co_await probe_device(devices_.setup(), own->disk);
  if (!measured) {
    check.problems.push_back("device I/O fails: " + measured.error().to_string());
    co_return check;
  }
  check.read_us = static_cast<uint64_t>(measured->read.us());
  check.flushed_write_us = static_cast<uint64_t>(measured->flushed_write.us());
  check.slowest_us = static_cast<uint64_t>(measured->slowest.us());
  const size_t faults = check.problems.size();
  if (auto warning = warning_of(*measured)) check.problems.push_back(*std::move(warning));
  if (auto slow = devices_.metrics().slowness(device)) check.problems.push_back(*std::move(slow));
  check.latency_problems = check.problems.size() - faults;
  co_return check;
}

uint64_t DeviceKeeper::store_bytes() const {
  uint64_t bytes = 0;
  for (const auto& own : devices_.open()) {
    if (own->is_self_contained()) bytes += own->store->database().disk_bytes();
  }
  return bytes;
}

std::vector<admin::DeviceStatus> DeviceKeeper::status() const {
  std::vector<admin::DeviceStatus> all;
  for (const auto& own : devices_.open()) {
    const Id128 id = own->info.device;
    const control::DeviceEntry* entry = map_.current().find_device(id);
    if (entry == nullptr) continue;  // it comes or goes
    admin::DeviceStatus status{.id = id,
                               .path = own->disk.path(),
                               .size_bytes = own->disk.size_bytes(),
                               .state = entry->draining ? "draining" : "active",
                               .groups = map_.groups_on(id)};
    status.device_class = entry->device_class;
    status.encrypted = own->encrypted;
    status.store = devices_.stores().status(*own);
    if (entry->draining) status.drain = map_.drain_status(id);
    devices_.metrics().fill(status);
    all.push_back(std::move(status));
  }
  for (const MissingDevice& gone : devices_.missing()) {
    all.push_back({.id = gone.id,
                   .path = gone.path,
                   .state = "missing",
                   .missing = gone.why.message(),
                   .groups = map_.groups_on(gone.id)});
  }
  for (admin::DeviceStatus& device : all) device.hardware = hardware_.find(device.id);
  return all;
}

}  // namespace cairn::node
