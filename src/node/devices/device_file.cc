#include "node/devices/device_file.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "base/units.h"
#include "node/directory/files.h"
#include "node/machine/resources.h"
#include "node/process/patience.h"

namespace cairn::node {
namespace {

Result<void> create(const std::string& path, const NodeSettings& settings) {
  const std::string folder = parent_of(path);
  if (folder == "/dev" || folder.starts_with("/dev/")) {
    return Error(Errc::not_found, fmt::format("device.path={}: there is no such device", path));
  }
  struct statvfs space{};
  if (::statvfs(folder.c_str(), &space) != 0)
    return file_error(errno, "access the parent directory of device.path,", folder);
  TRY(const uint64_t size, resolve_device_size(settings, uint64_t{space.f_bavail} * space.f_frsize));

  // No user would choose this name, so a file that has it was left by a crash.
  const std::string temporary = path + ".cairn-incomplete";
  remove_file(temporary);
  if (auto made = engine::DiskFile::create(temporary, size); !made) {
    return std::move(made.error()).with_context(fmt::format("allocating {} for {}", format_size(size), path));
  }
  if (::rename(temporary.c_str(), path.c_str()) != 0) {
    const int failed = errno;
    remove_file(temporary);
    return file_error(failed, "rename the new device file to", path);
  }
  return sync_directory(folder);
}

}  // namespace

Result<void> check_device_path(const std::string& path) {
  const size_t open = path.find('{');
  if (open == std::string::npos || path.find("..", open) > path.rfind('}') || !path.contains('}') || exists(path))
    return {};
  return Error(Errc::invalid_argument,
               fmt::format("device.path={}: ranges are not expanded; list the devices with commas", path));
}

Result<engine::DiskFile> open_disk(const std::string& path, const NodeSettings& settings) {
  if (settings.device_rotational == "auto") return engine::DiskFile::open(path);
  return engine::DiskFile::open(path, settings.device_rotational == "true");
}

Result<engine::DiskFile> find_or_create_device(const std::string& path, const NodeSettings& settings) {
  TRY(check_device_path(path));
  if (!exists(path)) TRY(create(path, settings));
  return while_busy(seconds(5), [&] { return open_disk(path, settings); });
}

Result<void> close_device_to_others(const engine::DiskFile& disk) {
  struct stat status{};
  if (::fstat(disk.fd(), &status) != 0) return file_error(errno, "access the device", disk.path());
  // The node may have its own access through the group, as it has to most block devices.
  const bool needs_group = disk.is_block_device() || (status.st_uid != ::geteuid() && ::geteuid() != 0);
  const mode_t others = needs_group ? 007 : 077;
  if ((status.st_mode & others) == 0 || ::fchmod(disk.fd(), status.st_mode & 0777 & ~others) == 0) return {};
  return Error(
      Errc::permission_denied,
      fmt::format("device {0} is open to all users, and the node may not change that: chmod o= {0}", disk.path()));
}

bool is_path_of(const engine::DiskFile& disk, const std::string& path) {
  if (!engine::same_device(disk.path(), path)) return false;
  struct stat opened{};
  struct stat named{};
  if (::fstat(disk.fd(), &opened) != 0 || ::stat(path.c_str(), &named) != 0) return true;
  if (disk.is_block_device()) return opened.st_rdev == named.st_rdev;
  return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

dev_t device_number_of(const engine::DiskFile& disk) {
  struct stat opened{};
  return disk.is_block_device() && ::fstat(disk.fd(), &opened) == 0 ? opened.st_rdev : 0;
}

}  // namespace cairn::node
