// What sysfs says about a block device. Reading it sends no command to the disk, but may block.
#pragma once

#include <sys/types.h>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <set>
#include <string>

#include "base/status.h"

namespace cairn::node {

struct SysfsDisk {
  // `folder` is an entry of /sys/dev/block. None: it has no request queue.
  static std::optional<SysfsDisk> read(const std::filesystem::path& folder);
  // None also if the path is not a block device.
  static std::optional<SysfsDisk> at(const std::string& path);
  static std::optional<SysfsDisk> with_number(dev_t number);

  // "hdd", "ssd", or "" if it is unknown. Virtual disks claim to rotate too, so DiskFile::is_rotational() must agree.
  std::string media(bool is_hard_disk) const;
  // Errors: unsupported, for a zoned disk.
  Result<void> check_usable(const std::string& path) const;
  std::optional<std::string> write_unit_warning() const;

  bool rotational = false;
  std::string zoned{};  // "host-managed" or "host-aware"; empty for a conventional disk
  uint64_t write_unit_bytes = 0;

  // Of the whole disk below partitions and device-mapper targets, if there is only one.
  std::string name{};      // "sda"
  std::string sequence{};  // differs for a disk that takes over the name
  std::string vendor{};
  std::string model{};
  std::string serial{};

  // All drives below it. The namespaces of an NVMe drive have the name of its controller or subsystem.
  std::set<std::string> drives{};
};

// Whether every way down from the block device passes through dm-crypt.
bool is_on_dm_crypt(const std::filesystem::path& folder);
bool is_on_dm_crypt(dev_t number);

}  // namespace cairn::node
