#include "csi/node/volume_mount.h"

#include <sys/stat.h>

#include <optional>

#include "csi/common/names.h"
#include "csi/node/mounts.h"
#include "csi/node/nvme_sysfs.h"

namespace cairn::csi {

VolumeMount VolumeMount::at(const MountTable& table, const std::string& path, const VolumeHandle& volume) {
  const Mount* mount = table.at(path);
  if (mount == nullptr) return {};
  if (volume.protocol == Protocol::nfs)
    return {mount->is_nfs() && mount->source.ends_with(":/" + volume.name) ? State::present : State::foreign, *mount};

  dev_t number = mount->device;
  if (mount->is_nvme_file()) {
    // Its number may belong to another disk by now.
    if (mount->root.ends_with("//deleted")) return {State::fenced, *mount};
    struct stat status{};
    if (::stat(mount->point.c_str(), &status) != 0 || !S_ISBLK(status.st_mode)) return {State::foreign, *mount};
    number = status.st_rdev;
  } else if (!mount->source.starts_with("/dev/nvme")) {
    return {State::foreign, *mount};
  }
  const std::optional<NvmeDisk> disk = NvmeDisk::with_number(number);
  if (!disk) return {State::fenced, *mount};
  if (disk->uuid != uuid_text(volume.id)) return {State::foreign, *mount};
  return {State::present, *mount, disk->device, disk->namespace_id};
}

Result<bool> unmount_volume(const std::string& path, const VolumeHandle& volume) {
  for (;;) {
    TRY(const MountTable table, MountTable::read());
    const VolumeMount found = VolumeMount::at(table, path, volume);
    if (!found.belongs_to_volume()) return found.state == VolumeMount::State::absent;
    TRY(unmount(found.mount.point));
  }
}

}  // namespace cairn::csi
