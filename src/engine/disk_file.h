// DiskFile: a block device or a file that serves as one, opened for this process alone. Opened once, used by one
// UringDevice per reactor.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/fd.h"
#include "base/status.h"
#include "engine/device/mapped_file.h"

namespace cairn {
class OffloadPool;
}  // namespace cairn

namespace cairn::engine {

class DiskQueue;

class DiskFile {
 public:
  enum class Access : uint8_t {
    read_write,
    read_only,
    read_unlocked,  // read-only, even if it is in use
  };

  // With O_DIRECT where the file system has it, and locked: O_EXCL on a block device (which also refuses one that is
  // mounted), flock on a file. Errors: busy (in use by another process), not_found, permission_denied, unsupported
  // (neither a file nor a block device; blocks larger than ours), invalid_argument (too small).
  // `rotational` overrides what sysfs says.
  static Result<DiskFile> open(const std::string& path, std::optional<bool> rotational = {},
                               Access access = Access::read_write);
  // Makes a file of `size` bytes with its space allocated, so that writes can't run out of it later. Fails with
  // already_exists rather than touch what is there.
  static Result<DiskFile> create(const std::string& path, uint64_t size);

  const std::string& path() const { return path_; }
  int fd() const { return fd_.get(); }
  // Whole blocks.
  uint64_t size_bytes() const { return size_; }
  bool is_block_device() const { return block_device_; }
  // Its own number, or that of a file's file system.
  dev_t backing_device() const { return backing_device_; }
  // A hard disk, or a file on one.
  bool is_rotational() const { return rotational_; }
  bool is_solid_state() const { return solid_state_; }
  DiskQueue& queue() const { return *queue_; }
  // A block device that says so, or a sparse file. A file whose space was allocated keeps it: giving it up would let
  // later writes fail for lack of it.
  bool supports_discard() const { return discard_; }
  // The thread for discards of a block device that supports them; else null.
  OffloadPool* discard_helper() const { return discard_helper_.get(); }
  // False on a file system without O_DIRECT: slower, and as durable, because a flush reaches the disk all the same.
  bool direct() const { return direct_; }

  // io_uring starts a write to a FUSE file in the submitting thread, because such a file can be polled. FUSE then waits
  // for the inode's lock, which a flush or a synchronous write holds until its server responds.
  bool writes_block_submitter() const { return on_fuse_; }

  // On tmpfs: for trying things out, and for measuring what is not the disk.
  bool in_memory() const { return in_memory_; }
  // Of one in memory that isn't sparse; else null.
  const MappedFile* mapped() const { return mapped_.get(); }

  // A durable write is best asked for with it (O_DSYNC), not followed by a flush. On a file whose disk has a volatile
  // cache and no forced unit access, the file system flushes on a worker of the kernel's that has to wait for a
  // processor: 4 ms beside other load, where a flush of our own took 0.1.
  bool has_durable_writes() const { return durable_writes_; }

  // A flush has failed, on whichever reactor: no other one may vouch for anything now (block_device.h).
  bool flush_failed() const { return flush_failed_->load(std::memory_order_acquire); }
  void set_flush_failed() const { flush_failed_->store(true, std::memory_order_release); }

 private:
  Result<void> look();

  std::string path_;
  Fd fd_;
  uint64_t size_ = 0;
  dev_t backing_device_ = 0;
  bool block_device_ = false;
  bool rotational_ = false;
  bool solid_state_ = false;
  bool discard_ = false;
  bool direct_ = true;
  bool durable_writes_ = false;
  bool in_memory_ = false;
  bool on_fuse_ = false;
  std::unique_ptr<MappedFile> mapped_;
  std::shared_ptr<OffloadPool> discard_helper_;
  std::shared_ptr<DiskQueue> queue_;
  // Shared by its reactors: looked at once per flush, written once in the file's life. A message between
  // reactors would come too late for a flush that ends at the same moment.
  // cairn-allow(lock): as above
  std::unique_ptr<std::atomic<bool>> flush_failed_ = std::make_unique<std::atomic<bool>>(false);
};

// Whether two paths lead to one file or block device, by whatever names. False when one of them doesn't exist.
bool same_device(const std::string& a, const std::string& b);

}  // namespace cairn::engine
