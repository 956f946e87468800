#include "csi/node/file_system.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "base/fd.h"
#include "base/log.h"
#include "base/printable.h"
#include "base/units.h"
#include "csi/common/text.h"
#include "csi/node/disk.h"
#include "csi/node/system.h"
#include "csi/node/xfs.h"
#include "csi/node/xfs_log.h"

namespace cairn::csi {
namespace {

// XFS can't add fewer than 64 blocks.
constexpr uint64_t kMinGrowthBytes = 256 * kKiB;
// Both file systems leave out a last group that would be too small.
constexpr uint64_t kMaxUnusableBytes = 16 * kMiB;

struct FileSystemState {
  uint64_t bytes = 0;
  bool has_errors = false;
  bool needs_recovery = false;  // ext4 only
  uint64_t log_bytes = 0;       // XFS only
};

// A mounted ext4 keeps its superblock in the device's page cache, so this is current.
Result<FileSystemState> read_ext4_state(const std::string& device) {
  constexpr ssize_t kSuperblockBytes = 1024;  // also its offset
  constexpr size_t kBlocksLow = 0x04, kLogBlockSize = 0x18, kState = 0x3a, kFeatures = 0x60, kBlocksHigh = 0x150;
  constexpr uint64_t kErrorState = 0x02, kRecoveryFeature = 0x04, k64BitFeature = 0x80, kMaxLogBlockSize = 6;
  std::array<uint8_t, kSuperblockBytes> block{};
  const Fd disk(::open(device.c_str(), O_RDONLY | O_CLOEXEC));
  if (!disk || ::pread(disk.get(), block.data(), block.size(), kSuperblockBytes) != kSuperblockBytes)
    return os_error("read the superblock of " + device);
  const auto word = [&block](size_t offset) {
    uint64_t value = 0;
    for (size_t i = 0; i < 4; ++i) value |= uint64_t{block[offset + i]} << (8 * i);
    return value;
  };
  const uint64_t blocks = word(kBlocksLow) | ((word(kFeatures) & k64BitFeature) != 0 ? word(kBlocksHigh) << 32 : 0);
  return FileSystemState{.bytes = blocks * (kKiB << std::min(word(kLogBlockSize), kMaxLogBlockSize)),
                         .has_errors = (word(kState) & kErrorState) != 0,
                         .needs_recovery = (word(kFeatures) & kRecoveryFeature) != 0};
}

Error needs_manual_repair(std::string_view problem, const std::string& device) {
  return {Errc::condition_failed, fmt::format("{}: make sure that its pool has free space, take a snapshot, and run "
                                              "'e2fsck -f {}' in the driver's pod on this node",
                                              problem, device)};
}

// Whether the superblock of ext4's journal has a value other than 0 in that field.
Result<bool> journal_has(const std::string& device, std::string_view name) {
  const std::string label = fmt::format("\nJournal {}:", name);
  TRY(const ToolResult result, try_tool({"env", "LC_ALL=C", "dumpe2fs", "-f", "-h", device}));
  const size_t field = result.output.find(label);
  if (field == std::string::npos && result.exit_code != 0)
    return Error(Errc::unavailable, fmt::format("dumpe2fs can't read the journal of {}: {}", device, result.errors));
  if (field == std::string::npos) return false;
  const size_t value = result.output.find_first_not_of(' ', field + label.size());
  return value != std::string::npos && result.output[value] != '0';
}

// It gets no mount point, so a crash of the driver leaves nothing behind.
Result<void> mount_and_release_ext4(const std::string& device) {
  const Fd context(::fsopen("ext4", FSOPEN_CLOEXEC));
  if (!context || ::fsconfig(context.get(), FSCONFIG_SET_STRING, "source", device.c_str(), 0) != 0 ||
      ::fsconfig(context.get(), FSCONFIG_SET_FLAG, "ro", nullptr, 0) != 0)
    return os_error("prepare a mount of " + device);
  if (::fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0) return {};
  // No tool can erase the journal while a container has it mounted, or while the disk is read-only.
  if (errno == EBUSY || errno == EROFS) return {};
  if (errno == EUCLEAN) return needs_manual_repair("the kernel finds the file system corrupt", device);
  return Error(Errc::unavailable,
               os_error("replay the journal").message() +
                   "; if the volume's pool is full, free space, and don't run e2fsck before, which would lose files; "
                   "otherwise see the node's kernel log");
}

DiskActivity read_xfs_log_activity(const std::string& device, uint64_t log_bytes) {
  const std::string log = fmt::format("/sys/fs/xfs/{}/log/", device.substr(device.rfind('/') + 1));
  const std::string head = read_text(log + "log_head_lsn").value_or("");
  return xfs_log_activity(head, read_text(log + "log_tail_lsn").value_or(""), log_bytes);
}

// The kernel finishes an expansion even after resize2fs was killed.
Result<void> check_no_ext4_expansion(const std::string& path) {
  const Fd root(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return os_error("open " + path);
  // EXT4_IOC_GROUP_EXTEND takes the expansion's lock before it finds that it has no argument.
  if (::ioctl(root.get(), _IOW('f', 7, uint64_t), nullptr) != 0 && errno == EBUSY)
    return Error(Errc::busy, "the file system is already being expanded");
  return {};
}

Result<FileSystemState> read_file_system_state(const std::string& device, const std::string& type,
                                               const std::string& path) {
  if (type != "xfs") return read_ext4_state(device);
  TRY(const XfsState state, read_xfs_state(path));
  return FileSystemState{.bytes = state.bytes, .has_errors = state.has_errors, .log_bytes = state.log_bytes};
}

}  // namespace

// In a full pool a replay fails, whereas erasing the journal succeeds. Only the kernel then keeps the journal.
Result<void> recover_journal(const std::string& device, const std::string& type) {
  if (type != "ext4") return {};
  TRY(const FileSystemState state, read_ext4_state(device));
  if (state.needs_recovery) return mount_and_release_ext4(device);
  // An unmount whose writes fail leaves this, and any mount would discard the entries.
  TRY(const bool is_unfinished, journal_has(device, "start"));
  if (is_unfinished)
    return needs_manual_repair("the file system's journal has changes that a mount would lose", device);
  return {};
}

Result<void> repair_file_system(const std::string& device, const std::string& type) {
  constexpr int kErrorsLeft = 4;
  constexpr int kNotChecked = 8;
  // XFS has no unattended repair, and verifies its metadata as it reads it.
  if (type != "ext4") return {};
  TRY(const ToolResult result, try_tool({"e2fsck", "-p", device}));
  if (result.exit_code == 0) return {};
  LOG(warn, "e2fsck of {} exited with {}: {}", device, result.exit_code, printable(result.errors + result.output));
  if (result.exit_code < kErrorsLeft) return {};
  // A container may still have it mounted, or it may have features that only the kernel knows.
  TRY(const FileSystemState state, read_ext4_state(device));
  if (result.exit_code >= kNotChecked && !state.has_errors) return {};
  return needs_manual_repair("the file system has errors that can't be repaired unattended", device);
}

Result<void> grow_file_system(const std::string& device, const std::string& type, const std::string& path) {
  // Before its size is read, because the space beyond that size is overwritten below.
  if (type == "ext4") TRY(check_no_ext4_expansion(path));
  TRY(const uint64_t bytes, disk_bytes(device));
  TRY(const FileSystemState state, read_file_system_state(device, type, path));
  const bool is_smaller = bytes >= state.bytes + kMinGrowthBytes;
  if (type == "xfs") return grow_xfs(device, path, is_smaller);
  // After a failed expansion, the cached superblock may have a size that the disk lacks.
  if (state.has_errors)
    return Error(Errc::io_error, "the file system has errors: stop all the volume's pods, so that it is repaired");
  if (!is_smaller) return {};
  // If its journal aborts meanwhile, ext4 writes the new size without the new groups.
  TRY(check_disk_has_room(device, state.bytes));
  Result<void> grown = run_tool({"resize2fs", device});
  if (grown || !read_ext4_state(device).value_or(FileSystemState()).has_errors) return grown;
  return Error(Errc::corrupt, "the expansion has left errors in the file system: " + grown.error().message());
}

Result<void> check_file_system_health(const std::string& device, const Mount& mount, StallDetector& log_stalls,
                                      Time now) {
  const auto damaged = [](std::string_view how) {
    return Error(
        Errc::io_error,
        fmt::format(
            "the file system {}: see the node's kernel log, and stop all the volume's pods, so that it is mounted anew",
            how));
  };
  // statfs still succeeds after a shutdown.
  if (::getxattr(mount.point.c_str(), "user.cairn", nullptr, 0) < 0 && errno == EIO) return damaged("has shut down");
  if (!mount.read_only && mount.refuses_writes) return damaged("has become read-only");
  TRY(const FileSystemState state, read_file_system_state(device, mount.type, mount.point));
  if (state.has_errors) return damaged("has errors");
  if (mount.type == "ext4" && !mount.read_only) {
    // ext4 itself notices that only with its next change.
    TRY(const bool has_aborted, journal_has(device, "errno"));
    if (has_aborted) return damaged("has aborted its journal");
  }
  if (mount.type == "xfs" && log_stalls.is_stalled(device, read_xfs_log_activity(device, state.log_bytes), now))
    return Error(Errc::io_error, "the file system's log is full, so changes wait: free space in the volume's pool");
  TRY(const uint64_t bytes, disk_bytes(device));
  if (bytes < state.bytes) return damaged("is larger than its disk");
  if (mount.type == "xfs" && !mount.read_only) {
    TRY(const bool is_unfinished, is_xfs_expansion_unfinished(device, mount.point));
    if (is_unfinished)
      return Error(Errc::io_error,
                   "the file system's expansion is unfinished, so xfs_repair would lose files: if that lasts, free "
                   "space in its pool, and stop all the volume's pods, so that it is mounted anew");
  }
  if (mount.read_only || bytes <= state.bytes + kMaxUnusableBytes) return {};
  return Error(Errc::io_error, fmt::format("the file system has only {} of the volume's {} bytes: unless it is being "
                                           "expanded, the driver's log says why",
                                           state.bytes, bytes));
}

}  // namespace cairn::csi
