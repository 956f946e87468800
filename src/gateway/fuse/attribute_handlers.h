// AttributeHandlers: attributes, extended attributes and ACLs. The kernel enforces POSIX ACLs, and the leader keeps the
// mode in step.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "gateway/fuse/mount_state.h"

namespace cairn::fuse {

class AttributeHandlers {
 public:
  explicit AttributeHandlers(MountState& mount) : mount_(mount) {}

  Task<void> get_attributes(fuse_req_t request, fuse_ino_t id);
  Task<void> get_xattr(fuse_req_t request, fuse_ino_t id, file::Operation operation, size_t room);
  Task<void> set_acl(fuse_req_t request, fuse_ino_t id, file::op::SetXattr change);

  // Samba's module nfs4acl_xattr reads and sets them as one attribute.
  bool is_windows_acl(std::string_view xattr) const { return mount_.smb && xattr == "system.nfs4_acl"; }
  Task<void> get_windows_acl(fuse_req_t request, fuse_ino_t id, size_t room);
  Task<void> set_windows_acl(fuse_req_t request, fuse_ino_t id, std::string value);

 private:
  MountState& mount_;
};

}  // namespace cairn::fuse
