#include "csi/node/xfs.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <map>
#include <utility>

#include "base/fd.h"
#include "csi/common/text.h"
#include "csi/node/mount_table.h"
#include "csi/node/system.h"

namespace cairn::csi {
namespace {

// It tells the freeze of an interrupted expansion from that of a backup's hook.
constexpr const char* kGrowingMarker = "trusted.cairn.growing";

// The kernel's struct xfs_fsop_geom, which its exported headers lack.
struct XfsGeometry {
  uint32_t block_bytes;
  uint32_t realtime_extent_blocks;
  uint32_t group_blocks;
  uint32_t groups;
  uint32_t log_blocks;
  std::array<uint32_t, 2> before_inode_percent;
  uint32_t max_inode_percent;
  uint64_t data_blocks;
  std::array<uint32_t, 18> before_sick;
  uint32_t sick;
  std::array<uint32_t, 35> rest;
};
static_assert(sizeof(XfsGeometry) == 256);

// The kernel's struct xfs_ag_geometry.
struct XfsGroupGeometry {
  uint32_t number;
  std::array<uint32_t, 4> before_sick;
  uint32_t sick;
  std::array<uint32_t, 26> rest;
};
static_assert(sizeof(XfsGroupGeometry) == 128);

// The kernel's struct xfs_growfs_data.
struct XfsGrowth {
  uint64_t data_blocks;
  uint32_t max_inode_percent;
};

Result<Fd> open_root(const std::string& path) {
  Fd root(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return os_error("open " + path);
  return root;
}

Result<XfsGeometry> read_geometry(const Fd& root) {
  XfsGeometry geometry{};
  if (::ioctl(root.get(), _IOR('X', 126, XfsGeometry), &geometry) != 0) return os_error("read the geometry of XFS");
  return geometry;
}

bool has_sick_group(const Fd& root, uint32_t groups) {
  for (uint32_t number = 0; number < groups; ++number) {
    XfsGroupGeometry group{};
    group.number = number;
    // The call reads the group's headers, and fails if they are corrupt.
    const bool known = ::ioctl(root.get(), _IOWR('X', 61, XfsGroupGeometry), &group) == 0;
    if (known ? group.sick != 0 : errno == EUCLEAN || errno == EBADMSG) return true;
  }
  return false;
}

Result<bool> has_stale_superblock(const std::string& device, const XfsGeometry& geometry, uint32_t first_group) {
  constexpr size_t kMaxSectorBytes = 4096, kDataBlocksOffset = 8;
  // XFS writes past the disk's page cache.
  const Fd disk(::open(device.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  if (!disk) return os_error("open " + device);
  alignas(kMaxSectorBytes) std::array<uint8_t, kMaxSectorBytes> sector{};
  const size_t bytes = std::min<size_t>(sector.size(), geometry.block_bytes);
  for (uint64_t group = std::max(first_group, 1U); group < geometry.groups; ++group) {
    const auto offset = static_cast<off_t>(group * geometry.group_blocks * geometry.block_bytes);
    if (std::cmp_not_equal(::pread(disk.get(), sector.data(), bytes, offset), bytes))
      return os_error("read a backup superblock of " + device);
    uint64_t blocks = 0;
    for (size_t i = 0; i < sizeof(blocks); ++i) blocks = blocks << 8 | sector[kDataBlocksOffset + i];
    if (blocks != geometry.data_blocks) return true;
  }
  return false;
}

// They are written after the new size and outside the log. xfs_repair would go back to the size that most of them
// have, and drop all files beyond it.
Result<void> update_backup_superblocks(const std::string& device, const Fd& root) {
  TRY(const XfsGeometry geometry, read_geometry(root));
  TRY(const bool is_stale, has_stale_superblock(device, geometry, 1));
  XfsGrowth same_size{geometry.data_blocks, geometry.max_inode_percent};
  if (is_stale && ::ioctl(root.get(), _IOW('X', 110, XfsGrowth), &same_size) != 0)
    return os_error("update the backup superblocks of " + device);
  return {};
}

// Linux can fail to replay a log that holds an expansion. Freezing writes it in place.
Result<void> freeze_and_thaw(const std::string& device, const Fd& root) {
  constexpr const char* kRetrySeconds = "10";
  // XFS retries failed writes for ever by default, so the freeze would never end on a node that is fenced meanwhile.
  std::map<std::string, std::string> timeouts;
  for (const char* error : {"EIO", "default"}) {
    const std::string setting = fmt::format("/sys/fs/xfs/{}/error/metadata/{}/retry_timeout_seconds",
                                            device.substr(device.rfind('/') + 1), error);
    // An interrupted attempt leaves its own value.
    const std::string before = read_text(setting).value_or(kRetrySeconds);
    timeouts[setting] = before == kRetrySeconds ? "-1" : before;
    std::ofstream(setting) << kRetrySeconds;
  }
  Result<void> thawed;
  if (::ioctl(root.get(), FIFREEZE, 0) == 0 && ::ioctl(root.get(), FITHAW, 0) != 0 && errno != EINVAL)
    thawed = os_error("thaw " + device);
  for (const auto& [setting, seconds] : timeouts) std::ofstream(setting) << seconds;
  return thawed;
}

bool thaw_if_interrupted(const Fd& root) {
  if (::fgetxattr(root.get(), kGrowingMarker, nullptr, 0) < 0) return false;
  ::ioctl(root.get(), FITHAW, 0);
  return true;
}

Result<void> expand(const std::string& device, const std::string& path, const Fd& root, bool is_smaller) {
  const bool was_interrupted = thaw_if_interrupted(root);
  if (!is_smaller && !was_interrupted) return {};
  TRY(const XfsGeometry old, read_geometry(root));
  // A full file system may refuse it, and must still grow.
  ::fsetxattr(root.get(), kGrowingMarker, "", 0, 0);
  Result<void> grown = is_smaller ? run_tool({"xfs_growfs", "-d", path}) : Result<void>();
  if (!grown && read_geometry(root).value_or(old).data_blocks == old.data_blocks) {
    // In a full pool, a freeze would wait for space, and block the deletions that could free it.
    if (!was_interrupted) ::fremovexattr(root.get(), kGrowingMarker);
    return grown;
  }
  TRY(freeze_and_thaw(device, root));
  ::fremovexattr(root.get(), kGrowingMarker);
  return grown;
}

}  // namespace

Result<XfsState> read_xfs_state(const std::string& path) {
  TRY(const Fd root, open_root(path));
  TRY(const XfsGeometry geometry, read_geometry(root));
  return XfsState{.bytes = geometry.data_blocks * geometry.block_bytes,
                  .log_bytes = uint64_t{geometry.log_blocks} * geometry.block_bytes,
                  .has_errors = geometry.sick != 0 || has_sick_group(root, geometry.groups)};
}

Result<bool> is_xfs_expansion_unfinished(const std::string& device, const std::string& path) {
  TRY(const Fd root, open_root(path));
  TRY(const XfsGeometry geometry, read_geometry(root));
  return has_stale_superblock(device, geometry, geometry.groups - 1);
}

Result<void> grow_xfs(const std::string& device, const std::string& path, bool is_smaller) {
  TRY(const Fd root, open_root(path));
  const Result<void> grown = expand(device, path, root, is_smaller);
  const Result<void> updated = update_backup_superblocks(device, root);
  return grown ? updated : grown;
}

void thaw_interrupted_xfs_expansions() {
  const Result<MountTable> table = MountTable::read();
  if (!table) return;
  for (const Mount& mount : table->all()) {
    if (mount.type != "xfs" || !mount.source.starts_with("/dev/nvme")) continue;
    if (const Result<Fd> root = open_root(mount.point)) thaw_if_interrupted(*root);
  }
}

}  // namespace cairn::csi
