// The node service gives a pod a staged volume.
#include <fmt/core.h>

#include <algorithm>

#include "csi/node/disk.h"
#include "csi/node/mounts.h"
#include "csi/node/node_service.h"
#include "csi/node/volume_group.h"

namespace cairn::csi {
namespace {

Result<void> admit_publication(const MountTable& table, const VolumeMount& staged, const Capability& capability,
                               bool read_only) {
  const auto other = std::ranges::find_if(table.all(), [&staged](const Mount& mount) {
    return mount.shows_same_as(staged.mount) && mount.point != staged.mount.point;
  });
  const bool is_first = other == table.all().end();
  if (!is_first && capability.single_publication) {
    return Error(Errc::condition_failed,
                 fmt::format("the volume is published at {}, and its access mode allows one pod", other->point));
  }
  if (!capability.raw) {
    if (read_only || !staged.mount.read_only) return {};
    return Error(Errc::condition_failed, "the volume is staged read-only, so it can't be published writable");
  }
  if (is_first) return set_disk_read_only(staged.device, read_only);
  TRY(const bool is_read_only, is_disk_read_only(staged.device));
  if (is_read_only == read_only) return {};
  return Error(Errc::condition_failed,
               "a raw volume can't be read-only for one pod and writable for another on the same node");
}

}  // namespace

Result<v1::Empty> NodeService::publish_volume(const v1::NodePublishVolumeRequest& request) {
  const std::string& target = request.target_path();
  const std::string& staging = request.staging_target_path();
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(check_path(target, "target_path"));
  TRY(const Capability requested, Capability::parse(request.volume_capability()));
  if (staging.empty()) return Error(Errc::condition_failed, "the request has no staging_target_path");
  TRY(const VolumeHandle volume, VolumeHandle::parse(request.volume_id()));
  const Capability capability = requested.as_published(request.publish_context(), volume.protocol);
  TRY(capability.check_served_by(volume.protocol, Errc::condition_failed));
  TRY(const auto guard, locks_.lock(request.volume_id()));

  TRY(const MountTable table, MountTable::read());
  const VolumeMount staged = VolumeMount::at(table, capability.raw ? raw_staging_path(staging) : staging, volume);
  const bool read_only = request.readonly() || capability.read_only;
  const VolumeMount found = VolumeMount::at(table, target, volume);
  if (found.state == VolumeMount::State::foreign)
    return Error(Errc::already_exists, fmt::format("something else is mounted at {}", target));
  if (found.state == VolumeMount::State::present) {
    if (found.mount.read_only == read_only && found.mount.is_nvme_file() == capability.raw) return v1::Empty();
    return Error(Errc::already_exists, fmt::format("the volume is published at {} in another way", target));
  }
  // Otherwise the pod would get an empty directory of the node.
  if (staged.state != VolumeMount::State::present) {
    return Error(Errc::condition_failed,
                 fmt::format("the volume is not staged at {} with this access type, or has been detached", staging));
  }
  TRY(admit_publication(table, staged, capability, read_only));
  if (found.state == VolumeMount::State::fenced) TRY(unmount_volume(target, volume));
  if (capability.group && !read_only) {
    const auto give = volume.protocol == Protocol::nfs ? give_shared_root_to_group : give_files_to_group;
    TRY(give(staged.mount.point, *capability.group));
  }
  TRY(bind_mount(staged.mount.point, target, capability.raw, read_only));
  options_.network_mounts.update();
  return v1::Empty();
}

Result<v1::Empty> NodeService::unpublish_volume(const v1::NodeUnpublishVolumeRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(check_path(request.target_path(), "target_path"));
  TRY(const VolumeHandle volume, VolumeHandle::parse(request.volume_id()));
  TRY(const auto guard, locks_.lock(request.volume_id()));
  TRY(const bool is_free, unmount_volume(request.target_path(), volume));
  if (!is_free) {
    return Error(Errc::condition_failed,
                 fmt::format("something else than the volume is mounted at {}", request.target_path()));
  }
  TRY(remove_mount_point(request.target_path()));
  return v1::Empty();
}

}  // namespace cairn::csi
