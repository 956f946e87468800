#include "csi/node/disk.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <utility>
#include <vector>

#include "base/fd.h"
#include "base/log.h"
#include "base/units.h"
#include "csi/common/text.h"
#include "csi/node/system.h"

namespace cairn::csi {
namespace {

Result<void> control_disk(const std::string& device, unsigned long request, void* argument) {
  const Fd disk(::open(device.c_str(), O_RDONLY | O_CLOEXEC));
  if (!disk || ::ioctl(disk.get(), request, argument) != 0) return os_error(device);
  return {};
}

// The type of a file system or a partition table. Empty: blkid recognizes nothing, or can't read the disk.
Result<std::string> probe_disk(const std::string& device) {
  constexpr int kNothingFound = 2;
  TRY(const ToolResult result, try_tool({"blkid", "--probe", "--output", "export", device}));
  if (result.exit_code == kNothingFound && result.errors.empty()) return std::string();
  if (result.exit_code != 0) {
    return Error(Errc::condition_failed, fmt::format("blkid can't tell what {} holds, and exited with {}: {}", device,
                                                     result.exit_code, result.errors));
  }
  std::string found = "unknown data";
  for (const std::string_view line : split_text(result.output, '\n')) {
    if (line.starts_with("TYPE=")) return std::string(line.substr(5));
    if (line.starts_with("PTTYPE=")) found = "a partition table";
  }
  return found;
}

Result<bool> has_blank_ends(const std::string& device) {
  const Fd disk(::open(device.c_str(), O_RDONLY | O_CLOEXEC));
  const off_t size = disk ? ::lseek(disk.get(), 0, SEEK_END) : -1;
  if (size < 0) return os_error(device);
  std::string piece(std::min<uint64_t>(size, kMiB), '\0');
  bool blank = true;
  for (const off_t offset : {off_t{0}, size - static_cast<off_t>(piece.size())}) {
    const ssize_t bytes = ::pread(disk.get(), piece.data(), piece.size(), offset);
    if (bytes <= 0 || static_cast<size_t>(bytes) != piece.size())
      return os_error("read " + device, bytes < 0 ? errno : EIO);
    blank = blank && piece.find_first_not_of('\0') == std::string::npos;
  }
  return blank;
}

// mkfs.xfs writes the superblock early, with sb_inprogress set. blkid recognizes that, and the kernel never mounts it.
bool is_unfinished_xfs(const std::string& device) {
  constexpr off_t kInProgressOffset = 126;
  const Fd disk(::open(device.c_str(), O_RDONLY | O_CLOEXEC));
  uint8_t in_progress = 0;
  return disk && ::pread(disk.get(), &in_progress, 1, kInProgressOffset) == 1 && in_progress == 1;
}

bool has_content(const std::string& path, const std::string& expected) {
  std::string line;
  std::ifstream file(path);
  return std::getline(file, line) && line == expected;
}

bool was_interrupted(const FormatOrder& order) { return has_content(order.marker, order.attachment); }

Result<void> record_file_system(const FormatOrder& order) {
  const std::filesystem::path directory = std::filesystem::path(order.record).parent_path();
  if (::mkdir(directory.c_str(), 0700) != 0 && errno != EEXIST) return os_error("create " + directory.string());
  const Fd file(::open(order.record.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_SYNC | O_CLOEXEC, 0600));
  if (!file || std::cmp_not_equal(::write(file.get(), order.volume.data(), order.volume.size()), order.volume.size()))
    return os_error("write " + order.record);
  return {};
}

Result<void> format_disk(const std::string& device, const std::string& type, const FormatOrder& order) {
  if (!(std::ofstream(order.marker) << order.attachment << std::flush)) return os_error("create " + order.marker);
  LOG(info, "creating {} on {}", type, device);
  // The volume is empty, so discarding it would only take time. Large extent counts would need Linux 5.19.
  std::vector<std::string> ext4{"mkfs.ext4", "-q", "-m", "0", "-E", "nodiscard", device};
  // With its default for small disks, 1 KiB, ext4 can't grow beyond 1 TiB. Below two groups, it would have no
  // backup superblock.
  if (disk_bytes(device).value_or(0) >= 256 * kMiB) ext4.insert(ext4.begin() + 1, "-b4096");
  Result<void> formatted =
      type == "xfs" ? run_tool({"mkfs.xfs", "-q", "-f", "-K", "-i", "nrext64=0", device}) : run_tool(ext4);
  // What a failed mkfs leaves may pass for a file system, and the next attachment would take it for data.
  if (!formatted) {
    if (const Result<void> discarded = run_tool({"blkdiscard", "-f", device}); !discarded)
      LOG(warn, "{} keeps what mkfs has written: {}", device, discarded.error().message());
  }
  return formatted;
}

}  // namespace

Result<uint64_t> disk_bytes(const std::string& device) {
  uint64_t bytes = 0;
  TRY(control_disk(device, BLKGETSIZE64, &bytes));
  return bytes;
}

Result<bool> is_disk_read_only(const std::string& device) {
  int flag = 0;
  TRY(control_disk(device, BLKROGET, &flag));
  return flag != 0;
}

Result<void> set_disk_read_only(const std::string& device, bool read_only) {
  int flag = read_only ? 1 : 0;
  return control_disk(device, BLKROSET, &flag);
}

Result<void> check_disk_has_room(const std::string& device, uint64_t offset) {
  constexpr uint64_t kAlignment = 64 * kKiB;  // the largest page
  TRY(const uint64_t size, disk_bytes(device));
  // At the end, which an expansion that someone starts right now reaches last.
  offset = std::max(offset, size - std::min(size, kMiB));
  offset = (offset + kAlignment - 1) / kAlignment * kAlignment;
  // Direct, because ext4 would take an error of the disk's page cache for its own.
  const Fd disk(::open(device.c_str(), O_WRONLY | O_DIRECT | O_CLOEXEC));
  // A kernel may forbid writes to a mounted disk.
  if (!disk || offset + kAlignment > size) return {};
  const size_t bytes = std::min(kMiB, (size - offset) / kAlignment * kAlignment);
  const std::unique_ptr<void, decltype(&std::free)> filler(std::aligned_alloc(kAlignment, bytes), &std::free);
  std::memset(filler.get(), 0xff, bytes);
  const bool written = std::cmp_equal(::pwrite(disk.get(), filler.get(), bytes, static_cast<off_t>(offset)), bytes);
  std::array<uint64_t, 2> range{offset, bytes};
  ::ioctl(disk.get(), BLKDISCARD, range.data());
  if (written) return {};
  return Error(Errc::no_space, "the volume refuses writes: free space in its pool, or see 'cairn health'");
}

Result<std::string> ensure_file_system(const std::string& device, const FormatOrder& order) {
  // The controller takes what an interrupted mkfs has written for data.
  const bool may_format = (order.may_format || was_interrupted(order)) && !has_content(order.record, order.volume);
  // Before blkid, which takes a read error for an empty disk.
  TRY(const bool blank, has_blank_ends(device));
  TRY(std::string type, probe_disk(device));
  if (type.empty() || (type == "xfs" && was_interrupted(order) && is_unfinished_xfs(device))) {
    const bool is_empty = blank || was_interrupted(order);
    if (!may_format || !is_empty) {
      return Error(Errc::condition_failed,
                   "the volume has no file system, and is not formatted because it may hold data or is read-only: use "
                   "it with volumeMode Block, or repair or create the file system yourself");
    }
    type = order.type.empty() ? "ext4" : order.type;
    TRY(format_disk(device, type, order));
  }
  if (may_format) TRY(record_file_system(order));
  TRY(remove_format_marker(order.marker));
  if (order.type.empty() ? type == "ext4" || type == "xfs" : type == order.type) return type;
  return Error(Errc::condition_failed, fmt::format("the volume holds {}, not {}, and is left as it is", type,
                                                   order.type.empty() ? "ext4 or xfs" : order.type));
}

Result<void> remove_format_marker(const std::string& path) {
  if (::unlink(path.c_str()) != 0 && errno != ENOENT && errno != ENOTDIR) return os_error("remove " + path);
  return {};
}

}  // namespace cairn::csi
