#include "csi/node/node_service.h"

#include <fmt/core.h>
#include <sys/statvfs.h>

#include <algorithm>

#include "csi/common/capacity.h"
#include "csi/node/disk.h"
#include "csi/node/file_system.h"
#include "csi/node/system.h"

namespace cairn::csi {
namespace {

// The size of a target.
constexpr int64_t kMaxVolumesOfNode = 1024;

Error not_mounted(const std::string& volume_id, const std::string& path) {
  return {Errc::not_found, fmt::format("the volume {} is not staged or published at {}", volume_id, path)};
}

Mount prefer_writable(const MountTable& table, const Mount& mount) {
  const auto writable = std::ranges::find_if(
      table.all(), [&mount](const Mount& other) { return other.shows_same_as(mount) && !other.read_only; });
  return writable == table.all().end() ? mount : *writable;
}

VolumeMount find_raw_mount(const MountTable& table, const VolumeHandle& volume) {
  for (const Mount& mount : table.all()) {
    if (!mount.is_nvme_file()) continue;
    VolumeMount found = VolumeMount::at(table, mount.point, volume);
    if (found.state == VolumeMount::State::present) return found;
  }
  return {};
}

void add_usage(v1::NodeGetVolumeStatsResponse& response, v1::VolumeUsage::Unit unit, uint64_t total, uint64_t used,
               uint64_t available) {
  v1::VolumeUsage& usage = *response.add_usage();
  usage.set_unit(unit);
  usage.set_total(static_cast<int64_t>(total));
  usage.set_used(static_cast<int64_t>(used));
  usage.set_available(static_cast<int64_t>(available));
}

Result<void> measure_volume(const VolumeMount& found, v1::NodeGetVolumeStatsResponse& response) {
  if (found.state == VolumeMount::State::fenced)
    return Error(Errc::unavailable, "the volume has been detached from this node: delete the pod");
  if (found.mount.is_nvme_file()) {
    TRY(const uint64_t bytes, disk_bytes(found.device));
    add_usage(response, v1::VolumeUsage::BYTES, bytes, 0, 0);
    return {};
  }
  struct statvfs space{};
  if (::statvfs(found.mount.point.c_str(), &space) != 0) return os_error("the file system does not respond");
  add_usage(response, v1::VolumeUsage::BYTES, space.f_blocks * space.f_frsize,
            (space.f_blocks - space.f_bfree) * space.f_frsize, space.f_bavail * space.f_frsize);
  add_usage(response, v1::VolumeUsage::INODES, space.f_files, space.f_files - space.f_ffree, space.f_ffree);
  return {};
}

}  // namespace

Result<void> NodeService::check_path(const std::string& path, const char* field) {
  TRY(require_field(path, field));
  if (path.starts_with('/') && !path.contains('\0')) return {};
  return Error(Errc::invalid_argument, fmt::format("{} must be an absolute path", field));
}

Result<v1::NodeGetCapabilitiesResponse> NodeService::capabilities(const v1::Empty& /*request*/) {
  using Rpc = v1::NodeServiceCapability::RPC;
  v1::NodeGetCapabilitiesResponse response;
  for (const Rpc::Type type : {Rpc::STAGE_UNSTAGE_VOLUME, Rpc::GET_VOLUME_STATS, Rpc::EXPAND_VOLUME,
                               Rpc::VOLUME_CONDITION, Rpc::SINGLE_NODE_MULTI_WRITER, Rpc::VOLUME_MOUNT_GROUP}) {
    response.add_capabilities()->mutable_rpc()->set_type(type);
  }
  return response;
}

Result<v1::NodeGetInfoResponse> NodeService::info(const v1::Empty& /*request*/) {
  v1::NodeGetInfoResponse response;
  response.set_node_id(options_.node.to_string());
  response.set_max_volumes_per_node(kMaxVolumesOfNode);
  return response;
}

Result<v1::NodeExpandVolumeResponse> NodeService::expand_volume(const v1::NodeExpandVolumeRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(require_field(request.volume_path(), "volume_path"));
  TRY(const Capacity capacity, Capacity::parse(request.capacity_range()));
  TRY(const VolumeHandle volume, VolumeHandle::parse(request.volume_id()));
  TRY(const auto guard, locks_.lock(request.volume_id()));
  TRY(const MountTable table, MountTable::read());
  VolumeMount found = VolumeMount::at(table, request.volume_path(), volume);
  // For a raw volume, the kubelet passes the path of the last pod that it has started, which may have gone.
  if (found.state == VolumeMount::State::absent) found = find_raw_mount(table, volume);
  if (found.state != VolumeMount::State::present) return not_mounted(request.volume_id(), request.volume_path());
  v1::NodeExpandVolumeResponse response;
  if (volume.protocol == Protocol::nfs) return response;

  TRY(const uint64_t bytes, options_.nvme.await_size(found.device, volume.id, capacity.required_bytes));
  response.set_capacity_bytes(static_cast<int64_t>(bytes));
  if (found.mount.is_nvme_file()) return response;
  const Mount writable = prefer_writable(table, found.mount);
  if (writable.read_only)
    return Error(Errc::condition_failed, "a file system that is staged read-only can't grow: mount it writable once");
  TRY(grow_file_system(found.device, writable.type, writable.point));
  return response;
}

Result<v1::NodeGetVolumeStatsResponse> NodeService::volume_stats(const v1::NodeGetVolumeStatsRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(require_field(request.volume_path(), "volume_path"));
  TRY(const VolumeHandle volume, VolumeHandle::parse(request.volume_id()));
  // A file system hangs while its storage is down. That must neither collect threads nor hold up the other calls.
  const auto guard = locks_.lock("the statistics of " + request.volume_id());
  if (!guard && volume.protocol == Protocol::nfs) return guard.error();
  TRY(const MountTable table, MountTable::read());
  VolumeMount found = VolumeMount::at(table, request.volume_path(), volume);
  if (found.state == VolumeMount::State::absent)
    found = VolumeMount::at(table, raw_staging_path(request.volume_path()), volume);
  if (!found.belongs_to_volume()) return not_mounted(request.volume_id(), request.volume_path());

  v1::NodeGetVolumeStatsResponse response;
  Result<void> health;
  if (guard) health = measure_volume(found, response);
  if (health && !found.device.empty()) health = options_.nvme.check_progress(found.device, volume.id);
  if (health && !guard) return guard.error();
  if (health && volume.protocol == Protocol::nvme && !found.mount.is_nvme_file())
    health =
        check_file_system_health(found.device, prefer_writable(table, found.mount), log_stalls_, options_.clock.now());
  // The kubelet discards the condition of a response without a usage.
  if (response.usage().empty()) add_usage(response, v1::VolumeUsage::BYTES, 0, 0, 0);
  response.mutable_volume_condition()->set_abnormal(!health);
  response.mutable_volume_condition()->set_message(health ? "the node sees no fault" : health.error().message());
  return response;
}

}  // namespace cairn::csi
