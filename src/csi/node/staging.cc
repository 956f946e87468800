// The node service mounts a volume once for all its pods.
#include <fcntl.h>
#include <fmt/core.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/log.h"
#include "csi/node/disk.h"
#include "csi/node/file_system.h"
#include "csi/node/mounts.h"
#include "csi/node/node_service.h"
#include "csi/node/system.h"

namespace cairn::csi {
namespace {

// The mount hides it, but it is removed before that.
std::string format_marker(const std::string& staging, const VolumeHandle& volume) {
  return fmt::format("{}/formatting-{}", staging, volume.id.to_string());
}

bool is_staged_as(const Mount& mount, const Capability& capability) {
  if (capability.raw || mount.is_nvme_file()) return capability.raw == mount.is_nvme_file();
  return mount.read_only == capability.read_only &&
         (mount.is_nfs() || capability.fs_type.empty() || capability.fs_type == mount.type);
}

// A pod is better off with a small file system than with none. The volume's condition reports it.
Result<void> try_to_grow(const std::string& device, const std::string& type, const std::string& path) {
  Result<void> grown = grow_file_system(device, type, path);
  if (grown || grown.code() == Errc::corrupt) return grown;
  LOG(warn, "can't grow the file system on {}: {}", device, grown.error().message());
  return {};
}

// Unmounting writes nothing back while another mount namespace or process holds the file system. With NFS, dirty pages
// of a former mapping hold it too. The detach that follows would cut off those writes. After an error they are lost
// anyway, and the volume must still be released.
void flush(const VolumeMount& found) {
  if (found.state != VolumeMount::State::present) return;
  const Fd file(::open(found.mount.point.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file || (found.mount.is_nvme_file() ? ::fsync(file.get()) : ::syncfs(file.get())) != 0)
    LOG(warn, "{}", os_error("flush " + found.mount.point).message());
}

}  // namespace

Result<v1::Empty> NodeService::stage_volume(const v1::NodeStageVolumeRequest& request) {
  const std::string& staging = request.staging_target_path();
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(check_path(staging, "staging_target_path"));
  TRY(const Capability requested, Capability::parse(request.volume_capability()));
  TRY(const VolumeHandle volume, VolumeHandle::parse(request.volume_id()));
  const Capability capability = requested.as_published(request.publish_context(), volume.protocol);
  TRY(capability.check_served_by(volume.protocol, Errc::condition_failed));
  TRY(const PublishContext context, PublishContext::parse(request.publish_context(), volume.protocol));
  TRY(const auto guard, locks_.lock(request.volume_id()));

  TRY(const MountTable table, MountTable::read());
  VolumeMount found = VolumeMount::at(table, staging, volume);
  if (found.state == VolumeMount::State::absent) found = VolumeMount::at(table, raw_staging_path(staging), volume);
  if (found.state == VolumeMount::State::foreign)
    return Error(Errc::already_exists, fmt::format("something else is mounted at {}", found.mount.point));
  // The disk of an earlier attachment, which the kernel has not removed yet.
  if (!found.device.empty() && found.namespace_id != context.namespace_id) found.state = VolumeMount::State::fenced;
  if (found.state == VolumeMount::State::present) {
    if (!is_staged_as(found.mount, capability) && !is_staged_as(found.mount, requested))
      return Error(Errc::already_exists, fmt::format("the volume is staged at {} with another capability", staging));
    // The first attempt may have ended between mounting and growing.
    if (!found.device.empty() && !capability.raw && !found.mount.read_only)
      TRY(try_to_grow(found.device, found.mount.type, staging));
    return v1::Empty();
  }
  if (found.state == VolumeMount::State::fenced) TRY(unmount_volume(found.mount.point, volume));
  TRY(stage(volume, staging, capability, context));
  options_.network_mounts.update();
  return v1::Empty();
}

Result<void> NodeService::stage(const VolumeHandle& volume, const std::string& staging, const Capability& capability,
                                const PublishContext& context) {
  if (::mkdir(staging.c_str(), 0750) != 0 && errno != EEXIST) return os_error("create " + staging);
  if (volume.protocol == Protocol::nfs) return mount_nfs(context.servers.front(), volume.name, staging, capability);
  TRY(const OpenDisk disk, options_.nvme.open_volume(context, volume.id));
  const std::string& device = disk.device;
  if (capability.raw) return bind_mount(device, raw_staging_path(staging), true, false);
  // Namespace IDs are reused, which bounds the number of records.
  const FormatOrder order{.type = capability.fs_type,
                          .may_format = context.may_format && !capability.read_only,
                          .marker = format_marker(staging, volume),
                          .attachment = std::to_string(context.namespace_id),
                          .record = fmt::format("{}/formatted-{}", options_.state_directory, context.namespace_id),
                          .volume = volume.id.to_string()};
  TRY(const std::string type, ensure_file_system(device, order));
  TRY(recover_journal(device, type));
  if (!capability.read_only) TRY(repair_file_system(device, type));
  TRY(mount_disk(device, type, staging, capability));
  // A clone may be larger than its source, and the volume may have grown while it was not staged.
  Result<void> usable = capability.read_only ? Result<void>() : try_to_grow(device, type, staging);
  if (!usable) TRY(unmount(staging));
  return usable;
}

Result<v1::Empty> NodeService::unstage_volume(const v1::NodeUnstageVolumeRequest& request) {
  const std::string& staging = request.staging_target_path();
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(check_path(staging, "staging_target_path"));
  TRY(const VolumeHandle volume, VolumeHandle::parse(request.volume_id()));
  TRY(const auto guard, locks_.lock(request.volume_id()));
  const std::string raw = raw_staging_path(staging);
  TRY(const MountTable before, MountTable::read());
  for (const std::string& path : {staging, raw}) flush(VolumeMount::at(before, path, volume));
  TRY(const bool is_free, unmount_volume(staging, volume));
  if (!is_free || volume.protocol == Protocol::nfs) return v1::Empty();
  options_.network_mounts.update();

  TRY(const MountTable table, MountTable::read());
  if (const VolumeMount found = VolumeMount::at(table, raw, volume); !found.device.empty())
    TRY(set_disk_read_only(found.device, false));
  TRY(const bool is_raw_free, unmount_volume(raw, volume));
  // The kubelet removes the directory, which must be empty for that.
  if (is_raw_free) TRY(remove_mount_point(raw));
  TRY(remove_format_marker(format_marker(staging, volume)));
  return v1::Empty();
}

}  // namespace cairn::csi
