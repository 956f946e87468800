#include "node/admin/admin_view.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <set>

#include "base/alarms.h"
#include "cluster/recovery/hidden_writes.h"
#include "control/placement.h"
#include "erasure/scrub/mismatch_record.h"
#include "node/admin/scrub_progress.h"
#include "node/directory/files.h"
#include "node/faults/fault_detector.h"
#include "node/monitoring/metrics_page.h"
#include "node/network/srpc_transports.h"
#include "node/reactors/part_status.h"
#include "version/build_version.h"

namespace cairn::node {
namespace {

// Checking a full node can take days. The limit ends a check whose client has left; each call has its own timeout.
constexpr Duration kOrphanTime = seconds(int64_t{7} * 86'400);
// Longer than a disk takes to spin up, or to retry a bad sector.
constexpr Duration kDrainHangsAfter = seconds(30);

// What keeps a draining device from being removed: its replicas, and the dropped copies that await their audits.
struct DrainRemainder {
  std::set<engine::GroupId> groups;
  bool advances = false;
  std::string obstacle;
};

void add_drain_remainder(StorageNode& storage, Id128 device, DrainRemainder& remainder) {
  // This reactor may not have the map that drops a copy yet.
  const control::ClusterMap& map = storage.groups().map();
  for (uint32_t group = 0; group < map.group_count(); ++group) {
    if (std::ranges::count(map.groups[group].replicas, device, &control::ReplicaEntry::device) == 0) continue;
    remainder.groups.insert(engine::GroupId(group));
    remainder.advances = true;
  }
  const auto& stalled = storage.groups().fitness().stalled_devices;
  const bool hangs = stalled.contains(device) && stalled.at(device) >= kDrainHangsAfter;
  for (const replica::KeptCopy& copy : storage.groups().kept_copies()) {
    if (copy.place.device != device) continue;
    remainder.groups.insert(copy.group);
    if (copy.obstacle.empty() && !hangs) {
      remainder.advances = true;
    } else {
      remainder.obstacle =
          fmt::format("group {}: {}", copy.group.value, hangs ? "the device does not respond" : copy.obstacle);
    }
  }
}

// Clients take a drain for complete when the device has no groups.
void apply_drain_remainder(const DrainRemainder& remainder, admin::DeviceStatus& device) {
  device.groups = std::max(device.groups, static_cast<uint32_t>(remainder.groups.size()));
  if (remainder.advances || remainder.obstacle.empty()) return;
  device.drain.awaits_audit = true;
  device.drain.problem = fmt::format(
      "its data has moved, but it keeps old copies until the remaining ones are verified ({}). See cairn health, or "
      "remove it without erasing it: cairn device remove {} --lost",
      remainder.obstacle, device.id.to_string().substr(0, 8));
}

// Why replicas can't leave the draining devices of this node, or "".
std::string obstacle_to_moves(const cluster::Health& health, Id128 node) {
  for (const cluster::Problem& problem : health.problems) {
    if (problem.code == health_code::kDrainWaiting && problem.node == node) return problem.what + "; " + problem.cure;
  }
  if (health.stalled_moves == 0) return "";
  return health.is_cluster ? "no node has room for its replicas" : "no device has room for its replicas";
}

// Starts a pass on each shard that still owes one, such as those of a device that has returned since the request.
// Returns whether it has started any.
bool start_owed_scrubs(StorageNode& storage, std::map<std::pair<Id128, uint32_t>, uint64_t>& wanted_passes) {
  bool started = false;
  for (const auto& own : storage.shards()) {
    const auto status = own.shard->scrub_status();
    if (status.passes == UINT64_MAX) continue;  // Its device is missing, so the real count is not known yet.
    const uint64_t wanted =
        wanted_passes.try_emplace(std::pair(own.device, own.number), status.passes + 1).first->second;
    if ((status.asked && !status.is_resumed) || status.passes >= wanted) continue;
    own.shard->start_scrub();
    started |= own.shard->scrub_status().asked;
  }
  return started;
}

std::set<Id128> load_owed_scrubs(const std::string& path) {
  const std::string text = read_small_file(path).value_or("");
  std::set<Id128> devices;
  for (const auto line : std::views::split(text, '\n')) {
    if (const auto device = Id128::parse(std::string_view(line))) devices.insert(*device);
  }
  return devices;
}

Result<void> store_owed_scrubs(const std::string& path, const std::set<Id128>& devices) {
  std::string text;
  for (const Id128& device : devices) text += device.to_string() + "\n";
  if (!text.empty()) return write_file_durably(path, text, 0600);
  remove_file(path);
  return {};
}

// Whether the reactor has a fragment that may be the wrong one of a recorded mismatch.
bool holds_suspect_fragment(StorageNode& storage) {
  const control::ClusterMap& map = storage.groups().map();
  const erasure::SuspectParity& suspects = storage.stripes().suspects();
  const auto holds = [&storage](const engine::ChunkId& fragment) {
    return std::ranges::any_of(storage.shards(),
                               [&](const auto& own) { return own.shard->stat(fragment).has_value(); });
  };
  for (const engine::ChunkId& parity : suspects.fragments()) {
    if (!erasure::is_in_coded_pool(map, parity)) continue;
    if (holds(parity)) return true;
    if (!suspects.is_disputed(parity)) continue;
    for (uint32_t position = 0; position < map.code_of(control::pool_of(parity)).data; ++position) {
      if (holds(control::fragment_of(parity, position))) return true;
    }
  }
  return false;
}

void add_scrub_status(StorageNode& storage, admin::ScrubReport& report, std::vector<engine::ScrubStatus>& shards) {
  constexpr size_t kChunksToName = 100;
  for (const auto& own : storage.shards()) {
    const auto status = own.shard->scrub_status();
    report.asked |= status.asked;
    report.passes = std::min(report.passes, status.passes);
    report.missing_shards += status.passes == UINT64_MAX ? 1 : 0;
    shards.push_back(status);
    report.damaged_pages += status.damaged_pages;
    report.repaired_pages += status.repaired_pages;
    for (auto& chunk : own.shard->damaged(kChunksToName)) {
      report.damaged.push_back({.shard = own.number, .id = chunk.chunk.to_string(), .pages = std::move(chunk.pages)});
    }
  }
  report.parity_groups_left += storage.parity_scrub().requested_positions();
  report.asked |= storage.parity_scrub().is_requested();
  // A pass does not find a recorded mismatch again if the stripe lacks a fragment, or a rebuild has made them agree.
  const bool has_recorded =
      std::ranges::count(storage.alarms().list(), health_code::kParityMismatch, &Alarm::code) > 0 ||
      holds_suspect_fragment(storage);
  report.parity_mismatches += std::max<uint64_t>(storage.parity_scrub().mismatches(), has_recorded ? 1 : 0);
  if (report.parity_incomplete.empty()) report.parity_incomplete = storage.parity_scrub().incomplete_reason();
}

}  // namespace

AdminView::AdminView(const NodeContext& node, const Settings& settings, Time started, DeviceKeeper& devices,
                     ClusterAgent& cluster, block::VolumeManager& volumes, smb::Server& smb,
                     const backup::BackupManager& backups, CancelToken cancel)
    : node_(node),
      settings_(settings),
      started_(started),
      devices_(devices),
      cluster_(cluster),
      volumes_(volumes),
      smb_(smb),
      backups_(backups),
      cancel_(cancel),
      metrics_(fmt::format("version=\"{}\",cluster=\"{}\"", build_version(),
                           node.directory.identity().cluster_id.to_string())) {}

Task<Result<admin::NodeStatus>> AdminView::status() {
  admin::NodeStatus status;
  status.cluster_id = node_.directory.identity().cluster_id;
  status.node_id = node_.directory.identity().node_id;
  status.uptime_seconds = uptime_seconds();
  status.cluster = co_await cluster_.operations().health();
  const auto space = node_.store.disk_space();
  status.store = {.disk_bytes = node_.store.disk_bytes(),
                  .nearly_full = space.nearly_full,
                  .full = space.full,
                  .available_bytes = space.available_bytes,
                  .directory = node_.directory.absolute_path()};
  status.devices = devices_.status();
  status.store.corruption = devices_.corruption().describe();
  status.store.disk_bytes += devices_.store_bytes();
  std::map<Id128, DrainRemainder> remainders;
  co_await node_.parts.visit([&status, &remainders](Part& part) {
    for (const admin::DeviceStatus& device : status.devices) {
      if (device.state == "draining") add_drain_remainder(part.storage(), device.id, remainders[device.id]);
    }
    PartStatus of_part = status_of(part);
    status.reactors.push_back(std::move(of_part.reactor));
    for (auto& [id, shard] : of_part.shards) {
      const auto device = std::ranges::find(status.devices, id, &admin::DeviceStatus::id);
      if (device != status.devices.end()) device->shards.push_back(std::move(shard));
    }
    for (auto& group : of_part.groups) status.groups.push_back(std::move(group));
  });
  const std::string obstacle = obstacle_to_moves(status.cluster, status.node_id);
  for (auto& device : status.devices) {
    std::ranges::sort(device.shards, {}, &admin::ShardStatus::id);
    const bool is_stalled = device.groups > 0 && !obstacle.empty();
    apply_drain_remainder(remainders[device.id], device);
    if (!status.cluster.is_redundant || device.state != "draining" || device.groups == 0) continue;
    device.drain = {.left_bytes = 0,
                    .eta_seconds = static_cast<uint64_t>(status.cluster.eta.seconds()),
                    .problem = is_stalled ? obstacle : device.drain.problem,
                    .awaits_audit = device.drain.awaits_audit && !is_stalled};
    for (const auto& shard : device.shards) device.drain.left_bytes += shard.used_bytes;
  }
  std::ranges::sort(status.groups, {}, &admin::GroupStatus::id);
  for (const auto& [service, address] : node_.endpoints) status.gateways.push_back({service, address});
  status.network_encryption = network_encryption(node_.settings, node_.storage().client().map());
  status.links = node_.storage().faults().links();
  co_return status;
}

std::vector<admin::ConfigRow> AdminView::config() const {
  std::vector<admin::ConfigRow> rows;
  for (const auto& row : settings_.rows()) {
    rows.push_back({.name = std::string(row.setting->name),
                    .value = row.value,
                    .default_value = std::string(row.setting->default_text),
                    .origin = row.origin,
                    .type = row.setting->type_text(),
                    .help = std::string(row.setting->help)});
  }
  return rows;
}

std::string AdminView::metrics() {
  std::vector<Registry::Source> sources = {
      {&metrics_.update({.uptime_seconds = uptime_seconds(),
                         .ready = ready().has_value(),
                         .store_memory_bytes = node_.store.memory_bytes(),
                         .store_disk_bytes = node_.store.disk_bytes() + devices_.store_bytes(),
                         .store_available_bytes = node_.store.disk_space().available_bytes}),
       ""}};
  for (const auto& part : node_.parts.all()) {
    sources.push_back({&part->registry(), "reactor=\"" + std::to_string(part->index()) + "\""});
  }
  devices_.add_metrics(sources);
  return metrics_page(sources, node_.settings.metrics_labels) + backups_.metrics();
}

uint64_t AdminView::uptime_seconds() const {
  return static_cast<uint64_t>((clock_.now() - started_).ns / seconds(1).ns);
}

Result<void> AdminView::ready() const {
  if (!node_.serving.load()) return Error(Errc::unavailable, "starting or stopping");
  return node_.storage().faults().serves();
}

Task<Result<void>> AdminView::checkpoint() {
  return node_.parts.in_turn([](Part& part) { return part.devices().checkpoint(); });
}

Task<Result<admin::ScrubReport>> AdminView::scrub(bool start) { co_return co_await advance_scrub(start, true); }

Task<void> AdminView::follow_requested_scrubs() {
  const std::string path = node_.directory.path() + "/owed_scrubs";
  std::set<Id128> stored = co_await node_.blocking([&] { return load_owed_scrubs(path); });
  if (!stored.empty() && scrub_.number == 0)
    scrub_ = {.number = 1, .is_pending = true, .wanted_passes = {}, .owed_devices = stored, .is_restored = true};
  for (bool is_running = true; is_running;) {
    is_running = (co_await node_.home().sleep(seconds(2), cancel_)).has_value();
    if (is_running && scrub_.is_pending && node_.serving.load()) (void)co_await advance_scrub(false, false);
    const std::set<Id128> owed = scrub_.owed_devices;
    if (owed == stored) continue;
    if (co_await node_.blocking([&] { return store_owed_scrubs(path, owed); })) stored = owed;
  }
}

void AdminView::RequestedScrub::find_owed_devices(StorageNode& storage, std::set<Id128>& found) {
  for (const auto& own : storage.shards()) {
    const std::pair<Id128, uint32_t> key(own.device, own.number);
    const uint64_t passes = own.shard->scrub_status().passes;
    const bool is_missing = passes == UINT64_MAX;
    const bool was_owed = owed_devices.contains(own.device);
    const auto wanted = wanted_passes.find(key);
    const bool is_done = wanted != wanted_passes.end() && (is_missing ? 0 : passes) >= wanted->second;
    if (is_done || (is_restored && !was_owed)) {
      wanted_passes[key] = 0;
    } else if (is_missing || was_owed) {
      found.insert(own.device);
    }
  }
}

Task<admin::ScrubReport> AdminView::advance_scrub(bool start, bool is_shown) {
  admin::ScrubReport report;
  report.passes = UINT64_MAX;
  if (start) scrub_ = {.number = scrub_.number + 1, .is_pending = true, .wanted_passes = {}};
  RequestedScrub request = scrub_;  // A copy, because other reactors change it.
  bool started_any = start;
  std::vector<engine::ScrubStatus> shards;
  std::set<Id128> owed;
  co_await node_.parts.visit([&](Part& part) {
    if (request.is_pending) request.find_owed_devices(part.storage(), owed);
    started_any |= request.is_pending && start_owed_scrubs(part.storage(), request.wanted_passes);
    // A short pass may end before the next visit. Clients wait for `passes` to exceed that of the first response.
    for (const auto& own : part.storage().shards()) {
      const engine::ScrubStatus status = own.shard->scrub_status();
      report.asked |= status.asked;
      report.passes = std::min(report.passes, status.passes);
    }
  });
  co_await node_.parts.visit([&](Part& part) {
    // The parity of a returning device's data is on other devices, which any reactor may have.
    if (started_any) part.storage().parity_scrub().request();
    add_scrub_status(part.storage(), report, shards);
  });
  // At the end of a pass, this marks repairs of metadata as reported to the operator.
  if (is_shown || started_any) devices_.corruption().scrub(started_any, report);
  add_scrub_progress(shards, report);
  request.is_pending &= report.asked || !owed.empty();
  request.owed_devices = std::move(owed);
  if (request.number == scrub_.number) scrub_ = std::move(request);
  co_return report;
}

Task<Result<object::OrphanReport>> AdminView::check_orphans(bool deletes, CancelToken cancel) {
  const object::CallContext context{.deadline = node_.home().now() + kOrphanTime, .cancel = cancel};
  object::Janitor& janitor = node_.storage().janitor();
  if (!deletes) co_return co_await janitor.check_orphans(context);
  CO_TRY(cluster::check_no_hidden_writes(co_await cluster_.operations().survey()));
  CO_TRY(object::OrphanReport report, co_await janitor.delete_orphans(context));
  // That may have taken hours, and the caller goes on with volumes and files.
  CO_TRY(cluster::check_no_hidden_writes(co_await cluster_.operations().survey()));
  co_return report;
}

Task<Result<object::LostReport>> AdminView::find_lost(CancelToken cancel) {
  co_return co_await node_.storage().janitor().find_lost(
      {.deadline = node_.home().now() + kOrphanTime, .cancel = cancel});
}

Task<std::set<engine::ChunkId>> AdminView::corrupt_chunks() {
  std::set<engine::ChunkId> found = co_await node_.storage().fragment_client().all_corrupt_chunks(cancel_);
  std::erase_if(found, [](const engine::ChunkId& chunk) { return !control::VersionedChunk::is(chunk); });
  co_return found;
}

}  // namespace cairn::node
