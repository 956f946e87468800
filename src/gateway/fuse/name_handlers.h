// NameHandlers: resolves names and lists directories.
//
// Another client can remove a file between its lookup and its use. After ESTALE the kernel resolves the path once more,
// and a second ESTALE reaches the program. So that thread's next lookups hold their files open for a while.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "gateway/fuse/mount_state.h"

namespace cairn::fuse {

class NameHandlers {
 public:
  explicit NameHandlers(MountState& mount) : mount_(mount) {}

  Task<void> lookup(fuse_req_t request, fuse_ino_t parent, std::string name);
  Task<void> list(fuse_req_t request, fuse_ino_t id, size_t room, uint64_t cookie, bool plus);
  // For a request to create a file that another mount has made first.
  Task<file::Reply> open_existing(fuse_req_t request, fuse_ino_t parent, std::string name, int flags,
                                  client::CallContext call);

 private:
  Task<void> close_later(file::Node node);
  Task<file::Reply> find(fuse_req_t request, fuse_ino_t parent, std::string name, client::CallContext call);
  Task<file::Reply> find_version(fuse_req_t request, fuse_ino_t parent, std::string name, client::CallContext call);
  // Fills the pages behind the end of the directory of snapshots with their second names.
  Task<file::Status> list_versions(fuse_req_t request, uint64_t cookie, file::Reply& page, client::CallContext call);

  MountState& mount_;
};

}  // namespace cairn::fuse
