#include "node/store/directory_recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/blocking_backoff.h"
#include "base/log.h"
#include "control/cluster_map.h"
#include "engine/device_header.h"
#include "engine/sealed_block.h"
#include "node/cluster/cluster_file.h"
#include "node/devices/concurrently.h"
#include "node/directory/files.h"
#include "node/process/patience.h"
#include "node/rotation/rotation_file.h"
#include "node/store/device_store.h"
#include "node/store/directory_repair.h"
#include "node/store/header_check.h"
#include "upgrade/migration.h"

namespace cairn::node {
namespace {

struct RecordOnDevice {
  Id128 device;
  NodeRecord record;
};

// None: it is no self-contained device. The start that follows says what it is.
Result<std::optional<RecordOnDevice>> look_for_record(const std::string& path) {
  using Found = std::optional<RecordOnDevice>;
  if (!exists(path)) return Found();
  auto disk = while_busy(seconds(5), [&] { return engine::DiskFile::open(path); });
  if (disk.code() == Errc::busy || disk.code() == Errc::permission_denied) return std::move(disk).error();
  if (!disk || disk->size_bytes() < engine::kDeviceHeaderBytes) return Found();
  kv::PosixDevice raw(disk->fd());
  const auto header = read_header(raw).value_or(std::nullopt);
  if (!header || header->version < engine::DeviceHeader::kStoreVersion || header->state != engine::DeviceHeader::ready)
    return Found();
  auto record = DeviceStore::read_record(*disk, header->device);
  if (!record) return std::move(record).error().with_context(fmt::format("device {}", path));
  if (!*record) return Found();
  return std::optional(RecordOnDevice{header->device, **std::move(record)});
}

// Waits for the probe, because a thread that reads a hung disk itself can't be killed.
void wait_for_hung_disk(HungDisks& disks, const std::string& path) {
  if (disks.probe(path)) return;
  LOG(warn,
      "device {} hangs, and the node waits for it to recover its data directory. If that device is lost for good and "
      "the node runs nowhere else, start once with --allow-missing-devices",
      path);
  for (BlockingBackoff backoff({milliseconds(100)}, BlockingBackoff::kForever); !disks.check(path);) backoff.wait();
}

std::vector<Result<std::optional<RecordOnDevice>>> look_for_records(DiskMonitors monitors,
                                                                    const std::vector<std::string>& paths,
                                                                    bool allow_missing) {
  std::vector<Result<std::optional<RecordOnDevice>>> records(paths.size(), std::optional<RecordOnDevice>());
  monitors.progress.begin("reading node records", paths, StartProgress::Announce::if_slow);
  run_on_threads(paths.size(), [&](size_t i) {
    if (!allow_missing) wait_for_hung_disk(monitors.hung_disks, paths[i]);
    const Result<void> responds = allow_missing ? monitors.hung_disks.probe(paths[i]) : Result<void>();
    if (responds) {
      records[i] = look_for_record(paths[i]);
    } else {
      records[i] = responds.error();
    }
    monitors.progress.finish(paths[i]);
  });
  return records;
}

// None: it isn't a valid node.json.
std::optional<std::vector<KnownDevice>> devices_in(std::string_view node_json) {
  const auto document = nlohmann::json::parse(node_json, nullptr, false);
  const auto list = document.find("devices");
  if (list == document.end() || !list->is_array()) return std::nullopt;
  std::vector<KnownDevice> devices;
  for (const auto& entry : *list) {
    if (!entry.contains("id") || !entry.contains("path") || !entry["id"].is_string() || !entry["path"].is_string()) {
      return std::nullopt;
    }
    devices.push_back(
        {Id128::parse(entry["id"].get<std::string>()).value_or(Id128{}), entry["path"].get<std::string>()});
  }
  return devices;
}

// Of the node's devices in the newest map, with their last paths.
Result<std::vector<KnownDevice>> not_found_yet(const FoundNode& found) {
  TRY(const upgrade::RaisedMap recorded, upgrade::read_map(found.record.map));
  const control::ClusterMap& map = recorded.map;
  if (map.find_node(found.record.node) == nullptr) {
    return Error(Errc::condition_failed,
                 fmt::format("device {} belongs to a node that was removed from its cluster, and its data is out of "
                             "date; zero its first MiB to use it again",
                             found.devices.front().path));
  }
  const auto node_json = found.record.files.find("node.json");
  const auto known = devices_in(node_json == found.record.files.end() ? "" : node_json->second);
  if (!known) return Error(Errc::corrupt, "the node record has no valid node.json");
  std::vector<KnownDevice> missing;
  for (const control::DeviceEntry& device : map.devices) {
    if (device.node != found.record.node) continue;
    if (std::ranges::find(found.devices, device.id, &KnownDevice::id) != found.devices.end()) continue;
    const auto last = std::ranges::find(*known, device.id, &KnownDevice::id);
    missing.push_back({device.id, last == known->end() ? "" : last->path});
  }
  return missing;
}

void add_found(std::optional<FoundNode>& found, RecordOnDevice one, const std::string& path) {
  if (!found) found.emplace();
  found->devices.push_back({one.device, path});
  // A rotation changes neither the epoch nor the incarnation.
  const auto rank = [](const NodeRecord& record) {
    return std::make_pair(record.age_rank(), rotation_sequence(record));
  };
  if (rank(one.record) > rank(found->record)) found->record = std::move(one.record);
}

// Returns the devices that are not at their last paths either. One that is found may have a newer map with more.
Result<std::vector<KnownDevice>> look_at_last_paths(DiskMonitors monitors, std::optional<FoundNode>& found,
                                                    std::vector<std::string> tried, bool allow_missing) {
  for (;;) {
    TRY(std::vector<KnownDevice> missing, not_found_yet(*found));
    std::vector<std::string> paths;
    for (const KnownDevice& device : missing) {
      if (std::ranges::find(tried, device.path) != tried.end()) continue;
      tried.push_back(device.path);
      paths.push_back(device.path);
    }
    if (paths.empty()) return missing;
    auto records = look_for_records(monitors, paths, allow_missing);
    for (size_t i = 0; i < paths.size(); ++i) {
      auto& one = records[i];
      if (one && *one && (*one)->record.node == found->record.node) add_found(found, **std::move(one), paths[i]);
    }
  }
}

// Whatever keeps it from reading the devices, the start that follows reports.
Result<void> repair_data_directory(DiskMonitors monitors, const std::string& directory,
                                   std::vector<std::string> paths) {
  TRY(const Fd lock, DataDirectory::take_lock(directory));
  const auto identity = [&] { return read_small_file(directory + "/node.json").value_or(""); };
  auto found = find_node(monitors, paths, {}, true);
  if (!found || !*found || !identity().contains((*found)->record.node.to_string())) {
    // The configured devices may have been replaced by others.
    const std::vector<KnownDevice> devices = devices_in(identity()).value_or(std::vector<KnownDevice>());
    std::vector<std::string> known_paths(devices.size());
    std::ranges::transform(devices, known_paths.begin(), &KnownDevice::path);
    monitors.probe(known_paths);
    for (const KnownDevice& known : devices) {
      if (std::ranges::find(paths, known.path) != paths.end()) continue;
      auto there = find_node(monitors, {known.path}, {}, true);
      if (!there || !*there || (*there)->devices.front().id != known.id) continue;
      found = std::move(there);
      break;
    }
  }
  if (!found || !*found) return {};
  TRY(repair_directory_files(directory, (*found)->record));
  if (!identity().contains((*found)->record.node.to_string())) return {};
  TRY(restore_rotated_secrets(directory, (*found)->record));
  const auto missing = not_found_yet(**found);
  if (!missing || !missing->empty()) return {};
  return set_aside_corrupt_store(directory);
}

}  // namespace

StepResults DiskMonitors::probe(const std::vector<std::string>& paths) const {
  progress.begin("probing devices", paths, StartProgress::Announce::if_slow);
  StepResults results(paths.size());
  run_on_threads(paths.size(), [&](size_t i) {
    results[i] = hung_disks.probe(paths[i]);
    progress.finish(paths[i]);
  });
  return results;
}

Result<std::optional<FoundNode>> find_node(DiskMonitors monitors, std::vector<std::string> paths, Id128 node,
                                           bool allow_missing) {
  std::optional<FoundNode> found;
  std::optional<Error> obstacle;
  auto records = look_for_records(monitors, paths, allow_missing);
  for (size_t i = 0; i < paths.size(); ++i) {
    const std::string& path = paths[i];
    auto& one = records[i];
    if (!one && !obstacle) obstacle = one.error();
    if (!one || !*one || (!node.is_zero() && (*one)->record.node != node)) continue;
    if (found && found->record.node != (*one)->record.node) {
      return Error(Errc::condition_failed,
                   fmt::format("devices {} and {} belong to different nodes: list those of one node in device.path",
                               found->devices.front().path, path));
    }
    add_found(found, **std::move(one), path);
  }
  if (!found && obstacle) return *std::move(obstacle);
  if (!found) return found;
  TRY(const std::vector<KnownDevice> missing, look_at_last_paths(monitors, found, std::move(paths), allow_missing));
  if (missing.empty() || allow_missing) return found;
  return Error(
      Errc::condition_failed,
      fmt::format(
          "the data directory is empty or out of date, and node {} can be recovered only from all its devices, "
          "but device {} (last at {}) is missing, in use, or not self-contained{}. List all in device.path. If "
          "that device is lost for good and the node runs nowhere else, start once with --allow-missing-devices",
          found->record.node.to_string().substr(0, 8), missing.front().id.to_string().substr(0, 8),
          missing.front().path, obstacle ? " (" + obstacle->message() + ")" : ""));
}

uint64_t last_incarnation_at(const std::string& path, Id128 device) {
  const auto found = look_for_record(path);
  return found && *found && (*found)->device == device ? (*found)->record.incarnation : 0;
}

Result<void> recover_data_directory(const CommandLine& line, DiskMonitors monitors) {
  const std::string& directory = line.data_directory;
  std::vector<std::string> paths = line.settings.values().device_paths;
  if (paths.empty()) paths.push_back(directory + "/device0");
  if (exists(directory + "/node.json")) {
    // A first start that was refused leaves an identity without devices, which nobody else knows.
    const auto devices = devices_in(read_small_file(directory + "/node.json").value_or(""));
    if (!devices || !devices->empty()) return repair_data_directory(monitors, directory, std::move(paths));
    if (exists(ClusterFile::path_in(directory))) return {};
  }
  if (line.join) return {};
  TRY(const auto found, find_node(monitors, std::move(paths), {}, line.allow_missing_devices));
  if (!found) return {};
  LOG(info, "recovering node {} from its devices", found->record.node.to_string());
  std::vector<std::pair<std::string, std::string>> files;
  const auto rotation = found->record.files.find(kRotationFileName);
  if (rotation != found->record.files.end()) files.emplace_back(*rotation);
  for (const std::string_view name : NodeRecord::kFileNames) {
    if (const auto file = found->record.files.find(name); file != found->record.files.end()) files.emplace_back(*file);
  }
  return DataDirectory::restore(directory, files);
}

}  // namespace cairn::node
