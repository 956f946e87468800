#include "engine/disk_file.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>

#include "base/log.h"
#include "engine/block_device.h"
#include "engine/device/rotation.h"
#include "engine/disk_queue.h"
#include "reactor/offload.h"
#include "reactor/offload_start.h"

namespace cairn::engine {
namespace {

Error in_use(const std::string& path) {
  return Error(Errc::busy, "device '" + path +
                               "' is in use by another process (a running cairnd, or mounted): stop "
                               "it, or choose another device");
}

std::string sysfs_folder_of(dev_t device) {
  return "/sys/dev/block/" + std::to_string(major(device)) + ":" + std::to_string(minor(device));
}

// What the disk's queue says in sysfs, or nothing.
std::string read_queue(dev_t device, const char* name) {
  const std::string base = sysfs_folder_of(device);
  // A partition's queue is its disk's.
  for (const char* queue : {"/queue/", "/../queue/"}) {
    const Fd fd(::open((base + queue + name).c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd) continue;
    char text[32] = {};
    const ssize_t n = ::read(fd.get(), text, sizeof text - 1);
    return n > 0 ? std::string(text, static_cast<size_t>(n)) : std::string();
  }
  return {};
}

uint64_t read_queue_number(dev_t device, const char* name) {
  const std::string text = read_queue(device, name);
  uint64_t value = 0;
  (void)std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

}  // namespace

Result<DiskFile> DiskFile::open(const std::string& path, std::optional<bool> rotational, Access access) {
  DiskFile file;
  file.path_ = path;
  const std::string what = "open device '" + path + "'";
  struct stat status{};
  if (::stat(path.c_str(), &status) < 0) return error_from_errno(errno, what);
  if (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode)) {
    return Error(Errc::unsupported, what + ": neither a file nor a block device");
  }
  file.block_device_ = S_ISBLK(status.st_mode);
  file.backing_device_ = file.block_device_ ? status.st_rdev : status.st_dev;
  const bool writes = access == Access::read_write;
  const bool locks = access != Access::read_unlocked;
  const int flags = (writes ? O_RDWR : O_RDONLY) | O_CLOEXEC | (locks && file.block_device_ ? O_EXCL : 0);
  file.fd_ = Fd(::open(path.c_str(), flags | O_DIRECT));
  if (!file.fd_ && errno == EINVAL) {
    file.direct_ = false;
    file.fd_ = Fd(::open(path.c_str(), flags));
    if (file.fd_) LOG(warn, "device '{}': its file system does not support O_DIRECT; using the page cache", path);
  }
  if (!file.fd_) {
    if (errno == EBUSY) return in_use(path);
    return error_from_errno(errno, what);
  }
  if (locks && !file.block_device_ && ::flock(file.fd_.get(), LOCK_EX | LOCK_NB) < 0) {
    if (errno == EWOULDBLOCK) return in_use(path);
    return error_from_errno(errno, "lock device '" + path + "'");
  }
  TRY(file.look());
  const std::string sysfs = sysfs_folder_of(file.block_device_ ? status.st_rdev : status.st_dev);
  file.rotational_ = rotational.value_or(is_hard_disk(sysfs));
  file.solid_state_ = rotational ? !*rotational : file.in_memory_ || is_solid_state_disk(sysfs);
  file.queue_ = std::make_shared<DiskQueue>(file.rotational_);
  if (file.block_device_ && file.discard_) {
    const auto helper = std::make_shared<std::optional<OffloadPool>>();
    TRY(start_offload_pool(*helper, "cairn-discard", 1));
    file.discard_helper_ = std::shared_ptr<OffloadPool>(helper, &**helper);
  }
  if (writes && file.in_memory_ && !file.discard_) {
    // An optimisation only.
    if (auto mapped = MappedFile::map(file.fd(), file.size_)) file.mapped_ = *std::move(mapped);
  }
  return file;
}

Result<DiskFile> DiskFile::create(const std::string& path, uint64_t size) {
  const std::string what = "create device file '" + path + "' of " + std::to_string(size) + " bytes";
  if (size == 0 || size % kBlockBytes != 0) {
    return Error(Errc::invalid_argument, what + ": not a multiple of " + std::to_string(kBlockBytes));
  }
  {
    const Fd fd(::open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!fd) return error_from_errno(errno, what);
    int error = ::fallocate(fd.get(), 0, 0, static_cast<off_t>(size)) < 0 ? errno : 0;
    if (error == EOPNOTSUPP) error = ::posix_fallocate(fd.get(), 0, static_cast<off_t>(size));
    if (error == 0 && ::fsync(fd.get()) < 0) error = errno;
    if (error != 0) {
      // Ours, made a moment ago.
      (void)::unlink(path.c_str());
      return error_from_errno(error, what);
    }
  }
  return open(path);
}

Result<void> DiskFile::look() {
  const std::string what = "device '" + path_ + "'";
  struct stat status{};
  if (::fstat(fd_.get(), &status) < 0) return error_from_errno(errno, what);
  uint64_t bytes = 0;
  uint32_t block = 512;
  if (block_device_) {
    int logical = 0;
    if (::ioctl(fd_.get(), BLKGETSIZE64, &bytes) < 0 || ::ioctl(fd_.get(), BLKSSZGET, &logical) < 0) {
      return error_from_errno(errno, what);
    }
    block = static_cast<uint32_t>(logical);
    discard_ = read_queue_number(status.st_rdev, "discard_max_bytes") > 0;
    durable_writes_ = true;
  } else {
    bytes = static_cast<uint64_t>(status.st_size);
    discard_ = static_cast<uint64_t>(status.st_blocks) * 512 < bytes;
    struct statfs system{};
    in_memory_ = ::fstatfs(fd_.get(), &system) == 0 && system.f_type == TMPFS_MAGIC;
    on_fuse_ = system.f_type == FUSE_SUPER_MAGIC;
    durable_writes_ = in_memory_ || read_queue_number(status.st_dev, "fua") > 0 ||
                      read_queue(status.st_dev, "write_cache").starts_with("write through");
    struct statx more{};
    if (direct_ && ::statx(fd_.get(), "", AT_EMPTY_PATH, STATX_DIOALIGN, &more) == 0 &&
        (more.stx_mask & STATX_DIOALIGN) != 0 && more.stx_dio_offset_align > 0) {
      block = more.stx_dio_offset_align;
    }
  }
  if (block > kBlockBytes || kBlockBytes % block != 0) {
    return Error(Errc::unsupported, what + " has blocks of " + std::to_string(block) + " bytes; at most " +
                                        std::to_string(kBlockBytes) + " are supported");
  }
  size_ = bytes / kBlockBytes * kBlockBytes;
  if (size_ == 0)
    return Error(Errc::invalid_argument, what + " is too small: it has " + std::to_string(bytes) + " bytes");
  return {};
}

bool same_device(const std::string& a, const std::string& b) {
  struct stat first{};
  struct stat second{};
  if (::stat(a.c_str(), &first) < 0 || ::stat(b.c_str(), &second) < 0) return false;
  if (S_ISBLK(first.st_mode) && S_ISBLK(second.st_mode)) return first.st_rdev == second.st_rdev;
  return first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

}  // namespace cairn::engine
