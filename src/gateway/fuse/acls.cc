// The part of Handlers that sets POSIX ACLs. The kernel enforces them, and the leader keeps the mode in step.
#include <algorithm>
#include <utility>
#include <vector>

#include "file/windows_acl.h"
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
  file::Request wanted = request_for(request, id, std::move(change));
  // They decide whether the set-group-id bit stays. libfuse doesn't pass on the kernel's flag for that.
  if (wanted.caller.uid != 0) wanted.caller.groups = groups_of(request);
  RequestWait wait(requests_, request);
  fail(request, (co_await inodes_.call(std::move(wanted), wait.context())).status);
}

Task<void> Handlers::get_windows_acl(fuse_req_t request, fuse_ino_t id, size_t room) {
  RequestWait wait(requests_, request);
  // Samba asks at each open. Unlike op::GetAcls, these calls are answered from the cache.
  const file::Reply found = co_await inodes_.call(request_for(request, id, file::op::GetAttributes()), wait.context());
  if (!found.ok() || !found.file.after) co_return fail(request, found.ok() ? file::Status::io_error : found.status);
  const bool is_directory = found.file.after->is_directory();
  file::AclPair acls{file::Acl::of_mode(found.file.after->mode)};
  for (const std::string_view name : {file::kAccessAcl, file::kDefaultAcl}) {
    if (name == file::kDefaultAcl && !is_directory) break;
    const file::op::GetXattr wanted{std::string(name)};
    const file::Reply reply = co_await inodes_.call(request_for(request, id, wanted), wait.context());
    if (reply.status == file::Status::no_xattr) continue;
    const std::optional<file::Acl> acl = file::Acl::parse(reply.data);
    if (!reply.ok() || !acl) co_return fail(request, reply.ok() ? file::Status::io_error : reply.status);
    if (name == file::kAccessAcl) {
      acls.access = *acl;
    } else {
      acls.inherited = acl;
    }
  }
  XdrWriter value;
  file::write_aces(value, file::windows_aces_of(acls, is_directory));
  answer_xattr(request, value.bytes(), room);
}

Task<void> Handlers::set_windows_acl(fuse_req_t request, fuse_ino_t id, std::string value) {
  RequestWait wait(requests_, request);
  const file::Reply found = co_await inodes_.call(request_for(request, id, file::op::GetAttributes()), wait.context());
  if (!found.ok()) co_return fail(request, found.status);
  if (!found.file.after) co_return fail(request, file::Status::io_error);
  // The kernel doesn't know this attribute. So it has not checked the caller, and would keep the old mode and ACL.
  if (const uid_t caller = ::fuse_req_ctx(request)->uid; caller != 0 && caller != found.file.after->uid)
    co_return fail(request, file::Status::not_permitted);
  XdrReader reader(value);
  const std::optional<file::Aces> aces = file::read_aces(reader);
  const auto acls = aces ? file::posix_acls_of_windows(*aces, *found.file.after) : std::nullopt;
  if (!acls) co_return fail(request, file::Status::invalid);
  const std::string inherited = acls->inherited ? acls->inherited->bytes() : std::string();
  file::Request wanted = request_for(request, id, file::op::SetAcls{acls->access.bytes(), inherited});
  if (wanted.caller.uid != 0) wanted.caller.groups = groups_of(request);
  const file::Status status = (co_await inodes_.call(std::move(wanted), wait.context())).status;
  kernel_.note_acl(id);
  kernel_.forget_acl(id);
  fail(request, status);
}

}  // namespace cairn::fuse
