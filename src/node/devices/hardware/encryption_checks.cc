#include "node/devices/hardware/encryption_checks.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "node/devices/hardware/sysfs_disk.h"

namespace cairn::node {
namespace {

// What doesn't exist would be created on the file system of its nearest ancestor.
bool is_path_encrypted(const std::string& path) {
  std::error_code error;
  std::filesystem::path nearest = std::filesystem::absolute(path, error);
  struct stat status{};
  while (::stat(nearest.c_str(), &status) != 0) {
    if (!nearest.has_relative_path()) return false;
    nearest = nearest.parent_path();
  }
  return is_on_dm_crypt(S_ISBLK(status.st_mode) ? status.st_rdev : status.st_dev);
}

Error unencrypted_error(const std::string& what) {
  return {Errc::condition_failed,
          fmt::format("device.encryption=required, but {} is not on dm-crypt; unlock or mount its encrypted device, "
                      "or prepare one with cairn device encrypt",
                      what)};
}

}  // namespace

Result<void> check_device_encryption(const NodeSettings& settings, const std::string& path) {
  if (!requires_encryption(settings) || is_path_encrypted(path)) return {};
  return unencrypted_error("the device " + path);
}

std::string find_unencrypted_host_storage(const std::string& data_directory) {
  if (!is_path_encrypted(data_directory)) return "the data directory " + data_directory;
  std::ifstream swaps("/proc/swaps");
  for (std::string line; std::getline(swaps, line);) {
    const std::string path = line.substr(0, line.find_first_of(" \t"));
    if (path.starts_with('/') && !path.starts_with("/dev/zram") && !is_path_encrypted(path))
      return "the swap area " + path;
  }
  return {};
}

Result<void> check_host_encryption(const NodeSettings& settings, const std::string& data_directory) {
  if (!requires_encryption(settings)) return {};
  const std::string plain = find_unencrypted_host_storage(data_directory);
  return plain.empty() ? Result<void>() : unencrypted_error(plain);
}

}  // namespace cairn::node
