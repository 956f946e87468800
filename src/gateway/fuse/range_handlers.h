// RangeHandlers: lseek(), fallocate() and copy_file_range().
//
// The kernel holds the inode's lock during each, but no page lock. It writes back and drops the pages of a range that
// changes. Before a seek it does neither.
//
// Requests that bypass CachingClient recall this mount's own leases, so small files without holes avoid them.
#pragma once

#include <cstdint>

#include "gateway/fuse/mount_state.h"

namespace cairn::fuse {

class RangeHandlers {
 public:
  struct Position {
    fuse_ino_t id = 0;
    uint64_t handle = 0;
    uint64_t offset = 0;
  };

  explicit RangeHandlers(MountState& mount) : mount_(mount) {}

  Task<void> seek(fuse_req_t request, Position from, bool hole);
  Task<void> allocate(fuse_req_t request, Position from, uint64_t length, int mode);
  Task<void> copy_range(fuse_req_t request, Position from, Position to, uint64_t length);

 private:
  Task<file::Reply> find_data_or_hole(file::Request wanted, uint64_t offset, bool hole, client::CallContext call);
  Task<file::Reply> copy_by_reading(file::Request wanted, file::FileClient::CloneRange range, client::CallContext call);
  // Before a reply that makes the kernel raise the file's size to `end`.
  Task<void> note_growth(file::Reply& reply, PageCache::Tick asked, uint64_t end);

  MountState& mount_;
};

}  // namespace cairn::fuse
