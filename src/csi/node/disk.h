// A block device, and the file system on it.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace cairn::csi {

Result<uint64_t> disk_bytes(const std::string& device);
// A read-only mount of a device file does not prevent writes, so this is set on the device itself.
Result<bool> is_disk_read_only(const std::string& device);
Result<void> set_disk_read_only(const std::string& device, bool read_only);
// Overwrites unused space beyond `offset`, and discards it again. Errors: no_space, if the volume's pool is full.
Result<void> check_disk_has_room(const std::string& device, uint64_t offset);

struct FormatOrder {
  std::string type{};  // empty: ext4, or what the disk has
  bool may_format = false;
  // A file that exists while the disk is being formatted, so that a repetition may overwrite what mkfs has left.
  std::string marker{};
  // The marker's content. One of an earlier attachment counts for nothing: another node may have used the disk since.
  std::string attachment{};
  // A file that gets the volume's id once it has a file system. `may_format` stays set for as long as the volume is
  // attached, even if it loses its superblock meanwhile.
  std::string record{};
  std::string volume{};
};

// Returns the type of the disk's file system. It creates one only if it may, blkid recognizes nothing, and both ends of
// the disk read as zeroes. Errors: condition_failed, if the disk has or may have something else.
Result<std::string> ensure_file_system(const std::string& device, const FormatOrder& order);
Result<void> remove_format_marker(const std::string& path);

}  // namespace cairn::csi
