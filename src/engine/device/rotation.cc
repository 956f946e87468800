#include "engine/device/rotation.h"

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <vector>

#include "base/fd.h"

namespace cairn::engine {
namespace {

std::string attribute_head(const std::string& path) {
  const Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::array<char, 64> bytes{};
  const ssize_t size = fd ? ::read(fd.get(), bytes.data(), bytes.size()) : 0;
  return {bytes.data(), static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

std::vector<std::string> underlying_devices(const std::string& folder) {
  std::vector<std::string> found;
  DIR* directory = ::opendir((folder + "/slaves").c_str());
  if (directory == nullptr) return found;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream
  while (const dirent* entry = ::readdir(directory)) {
    if (entry->d_name[0] != '.') found.push_back(folder + "/slaves/" + entry->d_name);
  }
  ::closedir(directory);
  return found;
}

// SBC-4, Block Device Characteristics VPD page: 0 is "not reported", and 1 is "non-rotating".
bool reports_rotation_rate(const std::string& folder) {
  const std::string page = attribute_head(folder + "/device/vpd_pgb1");
  if (page.size() < 6) return false;
  const int rpm = static_cast<uint8_t>(page[4]) * 256 + static_cast<uint8_t>(page[5]);
  return rpm > 0x400 && rpm < 0xffff;
}

std::string whole_disk_folder(const std::string& folder) {
  return attribute_head(folder + "/partition").empty() ? folder : folder + "/..";
}

}  // namespace

bool is_hard_disk(const std::string& folder) {
  const std::string disk = whole_disk_folder(folder);
  if (!attribute_head(disk + "/queue/rotational").starts_with('1')) return false;
  const std::vector<std::string> below = underlying_devices(disk);
  return below.empty() ? reports_rotation_rate(disk) : std::ranges::all_of(below, is_hard_disk);
}

bool is_solid_state_disk(const std::string& folder) {
  return attribute_head(whole_disk_folder(folder) + "/queue/rotational").starts_with('0');
}

}  // namespace cairn::engine
