// The part of Handlers that sets POSIX ACLs. The kernel enforces them, and the leader keeps the mode in step.
#include <algorithm>
#include <utility>
#include <vector>

#include "gateway/fuse/handlers.h"

namespace cairn::fuse {
namespace {

// From /proc. Empty for a process that this one can't see.
std::vector<gid_t> groups_of(fuse_req_t request) {
  for (std::vector<gid_t> groups(64);;) {
    const auto room = static_cast<int>(groups.size());
    const int count = ::fuse_req_getgroups(request, room, groups.data());
    groups.resize(static_cast<size_t>(std::max(count, 0)));
    if (count <= room) return groups;
  }
}

}  // namespace

Task<void> Handlers::set_acl(fuse_req_t request, fuse_ino_t id, file::op::SetXattr change) {
  // An earlier release would store it, and not enforce it.
  if (!files_.has_recovery_format()) co_return fail(request, file::Status::unsupported);
  file::Request wanted = request_for(request, id, std::move(change));
  // They decide whether the set-group-id bit stays. libfuse doesn't pass on the kernel's flag for that.
  if (wanted.caller.uid != 0) wanted.caller.groups = groups_of(request);
  RequestWait wait(requests_, request);
  fail(request, (co_await inodes_.call(std::move(wanted), wait.context())).status);
}

}  // namespace cairn::fuse
