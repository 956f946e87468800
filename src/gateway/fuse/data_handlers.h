// DataHandlers: open files, with their data and their locks.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "gateway/fuse/appends.h"
#include "gateway/fuse/lock_order.h"
#include "gateway/fuse/mount_state.h"
#include "gateway/fuse/name_handlers.h"

namespace cairn::fuse {

class DataHandlers {
 public:
  // What a lock does about a conflict.
  struct LockMode {
    bool waits = false;
    bool drops_old = false;  // as flock() does, or two upgrades would wait for each other
  };

  DataHandlers(MountState& mount, NameHandlers& names, Notifier& notifier)
      : mount_(mount), names_(names), appends_(mount.files.loop(), notifier), lock_order_(mount.files.loop()) {}

  Task<void> open(fuse_req_t request, fuse_ino_t id, file::Operation operation, fuse_file_info info);
  Task<void> truncate(fuse_req_t request, fuse_ino_t id, uint64_t handle, file::AttributeChanges changes);
  Task<void> read(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset, uint32_t size);
  Task<void> write(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset, std::string_view borrowed);
  Task<void> sync(fuse_req_t request, fuse_ino_t id, uint64_t handle);
  Task<void> test_lock(fuse_req_t request, fuse_ino_t id, file::Lock lock);
  Task<void> set_lock(fuse_req_t request, fuse_ino_t id, uint64_t handle, file::Lock lock, LockMode mode);
  Task<void> flush(fuse_req_t request, LockOwner owner, uint64_t handle);
  Task<void> release(fuse_req_t request, fuse_ino_t id, uint64_t handle);

 private:
  // Whether the handle bypasses pages that may be mapped, and the kernel doesn't write them back first.
  bool misses_pages(fuse_ino_t id, uint64_t handle) const;
  Task<file::Status> store(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset,
                           std::string_view borrowed);
  Task<file::Reply> request_lock(fuse_ino_t id, uint64_t handle, file::Lock lock, client::CallContext call);
  // With a handle, it unlocks only if the owner took its latest lock through that.
  Task<void> unlock_all(LockOwner owner, std::optional<uint64_t> handle = std::nullopt);

  MountState& mount_;
  NameHandlers& names_;
  Appends appends_;
  LockOrder lock_order_;
  uint64_t last_handle_ = 0;
};

}  // namespace cairn::fuse
