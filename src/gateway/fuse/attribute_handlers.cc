#include "gateway/fuse/attribute_handlers.h"

#include <sys/syscall.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <utility>
#include <vector>

#include "file/acl.h"
#include "file/windows_acl.h"
#include "gateway/fuse/calling_threads.h"
#include "gateway/fuse/request_wait.h"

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

void answer_xattr(fuse_req_t request, std::string_view value, size_t room) {
  if (room == 0) {
    ::fuse_reply_xattr(request, value.size());
  } else if (room < value.size()) {
    ::fuse_reply_err(request, ERANGE);
  } else {
    ::fuse_reply_buf(request, value.data(), value.size());
  }
}

}  // namespace

// The leader sets the times when it stores a write, and stat() must not show earlier ones that would change by
// themselves. chown() asks only for the mode, and tar would pay a commit for each file. Samba keeps the times
// of open files itself.
Task<void> AttributeHandlers::get_attributes(fuse_req_t request, fuse_ino_t id) {
  if (mount_.client.is_dirty({id}) && !mount_.smb) {
    RequestWait wait(mount_.requests, request);
    // Not late in execve(): its first check of the file has flushed it, and no writer can have come since.
    const std::optional<SystemCall> caller = co_await system_call_of(mount_.files.loop(), thread_of(request));
    const bool shows_times = !caller || (caller->number != SYS_fchown && caller->number != SYS_fchownat);
    if (shows_times && co_await mount_.client.flush({id}, wait.context().cancel) != file::Status::ok)
      co_return mount_.fail(request, file::Status::unavailable);
  }
  co_await mount_.call(request, id, file::op::GetAttributes(), Answer::attributes);
}

Task<void> AttributeHandlers::get_xattr(fuse_req_t request, fuse_ino_t id, file::Operation operation, size_t room) {
  const auto* one = std::get_if<file::op::GetXattr>(&operation);
  const bool is_acl = one != nullptr && file::is_acl_name(one->name);
  if (is_acl) mount_.kernel.note_acl(id);
  mount_.unbuffered.note_xattr_request(thread_of(request));
  RequestWait wait(mount_.requests, request);
  const file::Reply reply =
      co_await mount_.inodes.call(mount_.request_for(request, id, std::move(operation)), wait.context());
  if (is_acl) mount_.kernel.limit_acl_to_lease(id);
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  answer_xattr(request, reply.data, room);
}

Task<void> AttributeHandlers::set_acl(fuse_req_t request, fuse_ino_t id, file::op::SetXattr change) {
  file::Request wanted = mount_.request_for(request, id, std::move(change));
  // They decide whether the set-group-id bit stays. libfuse doesn't pass on the kernel's flag for that.
  if (wanted.caller.uid != 0) wanted.caller.groups = groups_of(request);
  RequestWait wait(mount_.requests, request);
  mount_.fail(request, (co_await mount_.inodes.call(std::move(wanted), wait.context())).status);
}

Task<void> AttributeHandlers::get_windows_acl(fuse_req_t request, fuse_ino_t id, size_t room) {
  RequestWait wait(mount_.requests, request);
  // Samba asks at each open. Unlike op::GetAcls, these calls are answered from the cache.
  const file::Reply found =
      co_await mount_.inodes.call(mount_.request_for(request, id, file::op::GetAttributes()), wait.context());
  if (!found.ok() || !found.file.after)
    co_return mount_.fail(request, found.ok() ? file::Status::io_error : found.status);
  const bool is_directory = found.file.after->is_directory();
  file::AclPair acls{file::Acl::of_mode(found.file.after->mode)};
  for (const std::string_view name : {file::kAccessAcl, file::kDefaultAcl}) {
    if (name == file::kDefaultAcl && !is_directory) break;
    const file::op::GetXattr wanted{std::string(name)};
    const file::Reply reply = co_await mount_.inodes.call(mount_.request_for(request, id, wanted), wait.context());
    if (reply.status == file::Status::no_xattr) continue;
    const std::optional<file::Acl> acl = file::Acl::parse(reply.data);
    if (!reply.ok() || !acl) co_return mount_.fail(request, reply.ok() ? file::Status::io_error : reply.status);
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

Task<void> AttributeHandlers::set_windows_acl(fuse_req_t request, fuse_ino_t id, std::string value) {
  RequestWait wait(mount_.requests, request);
  const file::Reply found =
      co_await mount_.inodes.call(mount_.request_for(request, id, file::op::GetAttributes()), wait.context());
  if (!found.ok()) co_return mount_.fail(request, found.status);
  if (!found.file.after) co_return mount_.fail(request, file::Status::io_error);
  // The kernel doesn't know this attribute. So it has not checked the caller, and would keep the old mode and ACL.
  if (const uid_t caller = ::fuse_req_ctx(request)->uid; caller != 0 && caller != found.file.after->uid)
    co_return mount_.fail(request, file::Status::not_permitted);
  XdrReader reader(value);
  const std::optional<file::Aces> aces = file::read_aces(reader);
  const auto acls = aces ? file::posix_acls_of_windows(*aces, *found.file.after) : std::nullopt;
  if (!acls) co_return mount_.fail(request, file::Status::invalid);
  const std::string inherited = acls->inherited ? acls->inherited->bytes() : std::string();
  file::Request wanted = mount_.request_for(request, id, file::op::SetAcls{acls->access.bytes(), inherited});
  if (wanted.caller.uid != 0) wanted.caller.groups = groups_of(request);
  const file::Status status = (co_await mount_.inodes.call(std::move(wanted), wait.context())).status;
  mount_.kernel.note_acl(id);
  mount_.kernel.forget_acl(id);
  mount_.fail(request, status);
}

}  // namespace cairn::fuse
