#include "node/devices/hardware/sysfs_disk.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <fstream>

#include "base/printable.h"
#include "base/units.h"
#include "cluster/media_classes.h"
#include "engine/block_device.h"

namespace cairn::node {
namespace {

// Empty if it is missing.
std::string sysfs_text(const std::filesystem::path& file) {
  std::ifstream in(file);
  std::string line;
  std::getline(in >> std::ws, line);
  return printable(line.substr(0, line.find_last_not_of(' ') + 1));
}

uint64_t sysfs_number(const std::filesystem::path& file) {
  return std::strtoull(sysfs_text(file).c_str(), nullptr, 10);
}

std::filesystem::path whole_disk_of(const std::filesystem::path& folder) {
  std::error_code error;
  const std::filesystem::path real = std::filesystem::canonical(folder, error);
  if (error) return folder;
  return sysfs_text(real / "partition").empty() ? real : real.parent_path();
}

std::filesystem::path lowest_disk_of(const std::filesystem::path& disk) {
  std::error_code error;
  const std::filesystem::directory_iterator end;
  std::filesystem::directory_iterator below(disk / "slaves", error);
  if (below == end) return disk;
  const std::filesystem::path first = below->path();
  // All paths of a multipath device lead to the same disk.
  const bool is_one_disk = below.increment(error) == end || sysfs_text(disk / "dm/uuid").starts_with("mpath-");
  return is_one_disk ? lowest_disk_of(whole_disk_of(first)) : disk;
}

// The start of the Block Device Characteristics VPD page, or zeroes.
std::array<char, 9> characteristics_of(const std::filesystem::path& disk) {
  std::array<char, 9> page{};
  std::ifstream(disk / "device/vpd_pgb1", std::ios::binary).read(page.data(), std::ssize(page));
  return page;
}

// A SAS hard disk with two actuators is one target with two LUNs: end_device-0:1/target0:0:1/0:0:1:LUN/block/NAME.
std::optional<std::string> dual_actuator_target_of(const std::filesystem::path& disk) {
  const std::filesystem::path unit = disk.parent_path().parent_path();
  const std::filesystem::path target = unit.parent_path();
  if (!target.parent_path().filename().string().starts_with("end_device-")) return std::nullopt;
  // A controller's volumes may share a target too, but rarely report a rotation rate, whose high byte this is.
  if (characteristics_of(disk)[4] == 0) return std::nullopt;
  const std::string address = unit.filename();
  std::error_code error;
  if (!std::filesystem::exists(target / (address.substr(0, address.rfind(':')) + ":1"), error)) return std::nullopt;
  return target.filename().string();
}

std::set<std::string> drives_below(const std::filesystem::path& disk) {
  std::set<std::string> drives;
  std::error_code error;
  const std::filesystem::directory_iterator end;
  for (std::filesystem::directory_iterator below(disk / "slaves", error); !error && below != end;
       below.increment(error))
    drives.merge(drives_below(whole_disk_of(below->path())));
  if (!drives.empty()) return drives;
  if (const auto target = dual_actuator_target_of(disk)) return {*target};
  const std::string parent = disk.parent_path().filename();
  return {parent.starts_with("nvme") ? parent : disk.filename().string()};
}

// Empty for a conventional disk.
std::string zone_model_of(const std::filesystem::path& disk) {
  if (std::string model = sysfs_text(disk / "queue/zoned"); model != "none") return model;
  // Newer kernels report "none" for a host-aware disk, but its Block Device Characteristics page has the ZONED field.
  return (characteristics_of(disk)[8] & 0x30) == 0x10 ? "host-aware" : "";
}

}  // namespace

std::optional<SysfsDisk> SysfsDisk::read(const std::filesystem::path& folder) {
  const std::filesystem::path top = whole_disk_of(folder);
  const std::string rotates = sysfs_text(top / "queue/rotational");
  if (rotates.empty()) return std::nullopt;
  const std::filesystem::path lowest = lowest_disk_of(top);
  // The NVMe driver caps the physical block at the atomic write unit, so only the minimum I/O size shows the write
  // granularity of a large QLC drive.
  return SysfsDisk{.rotational = rotates == "1",
                   .zoned = zone_model_of(top),
                   .write_unit_bytes = std::max(sysfs_number(top / "queue/physical_block_size"),
                                                sysfs_number(top / "queue/minimum_io_size")),
                   .name = lowest.filename(),
                   .sequence = sysfs_text(lowest / "diskseq"),
                   .vendor = sysfs_text(lowest / "device/vendor"),
                   .model = sysfs_text(lowest / "device/model"),
                   .serial = sysfs_text(lowest / "device/serial"),
                   .drives = drives_below(top)};
}

std::optional<SysfsDisk> SysfsDisk::at(const std::string& path) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || !S_ISBLK(status.st_mode)) return std::nullopt;
  return with_number(status.st_rdev);
}

std::optional<SysfsDisk> SysfsDisk::with_number(dev_t number) {
  return read(fmt::format("/sys/dev/block/{}:{}", major(number), minor(number)));
}

std::string SysfsDisk::media(bool is_hard_disk) const {
  if (is_hard_disk) return cluster::kHddClass;
  return rotational ? "" : cluster::kSsdClass;
}

Result<void> SysfsDisk::check_usable(const std::string& path) const {
  if (zoned.empty()) return {};
  return Error(Errc::unsupported,
               fmt::format("{} is a zoned disk ({}): its zones must be written sequentially, and Cairn overwrites data "
                           "in place; use a conventional disk",
                           path, zoned));
}

std::optional<std::string> SysfsDisk::write_unit_warning() const {
  if (write_unit_bytes <= engine::kBlockBytes) return std::nullopt;
  return fmt::format(
      "its write unit is {}, so it amplifies the 4 KiB writes of volumes, files and journals; it is best used for "
      "large objects",
      format_size_exact(write_unit_bytes));
}

bool is_on_dm_crypt(const std::filesystem::path& folder) {
  const std::filesystem::path disk = whole_disk_of(folder);
  // Mappings of dm-verity and dm-integrity also begin with "CRYPT-".
  const std::string uuid = sysfs_text(disk / "dm/uuid");
  if (uuid.starts_with("CRYPT-LUKS") || uuid.starts_with("CRYPT-PLAIN")) return true;
  std::error_code error;
  const std::filesystem::directory_iterator end;
  std::filesystem::directory_iterator below(disk / "slaves", error);
  if (below == end) return false;
  for (; !error && below != end; below.increment(error)) {
    if (!is_on_dm_crypt(below->path())) return false;
  }
  return !error;
}

bool is_on_dm_crypt(dev_t number) {
  return is_on_dm_crypt(fmt::format("/sys/dev/block/{}:{}", major(number), minor(number)));
}

}  // namespace cairn::node
