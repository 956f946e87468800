#include "gateway/fuse/name_handlers.h"

#include <fcntl.h>

#include <cerrno>
#include <utility>

#include "gateway/fuse/request_wait.h"
#include "gateway/fuse/smb_names.h"

namespace cairn::fuse {

Task<void> NameHandlers::close_later(file::Node node) {
  (void)co_await mount_.files.loop().sleep(RetryingThreads::kRetryTime, mount_.requests.token());
  co_await mount_.client.close_file(node, mount_.context());
}

Task<file::Reply> NameHandlers::find(fuse_req_t request, fuse_ino_t parent, std::string name,
                                     client::CallContext call) {
  const bool holds = mount_.retrying.contains(thread_of(request));
  for (;;) {
    file::Request wanted = mount_.request_for(request, parent, file::op::Lookup{name});
    file::Reply found = co_await mount_.inodes.call(wanted, call);
    if (!holds || !found.ok() || found.file.after->is_directory()) co_return found;
    wanted.node = found.node;
    wanted.operation = file::op::Open();
    const file::Reply held = co_await mount_.client.open(std::move(wanted), call);
    if (held.status == file::Status::stale) continue;
    if (held.ok()) mount_.requests.spawn(&NameHandlers::close_later, this, found.node);
    mount_.retrying.count_file(thread_of(request));
    co_return found;
  }
}

Task<file::Reply> NameHandlers::find_version(fuse_req_t request, fuse_ino_t parent, std::string name,
                                             client::CallContext call) {
  const file::Reply described =
      co_await mount_.client.call(mount_.request_for(request, file::kRootInode, file::op::Describe()), call);
  if (!described.ok() || !described.config) co_return described;
  const auto versions = name_versions(described.config->snapshots);
  const auto version = versions.find(name);
  if (version == versions.end()) co_return file::Reply{.status = file::Status::not_found};
  co_return co_await find(request, parent, version->second.name, call);
}

Task<file::Status> NameHandlers::list_versions(fuse_req_t request, uint64_t cookie, file::Reply& page,
                                               client::CallContext call) {
  // Beyond the cookies of the first names, which go by the snapshots' numbers.
  constexpr uint64_t kFirstCookie = uint64_t{1} << 40;
  const file::Reply described =
      co_await mount_.client.call(mount_.request_for(request, file::kRootInode, file::op::Describe()), call);
  if (!described.ok() || !described.config) co_return described.status;
  for (const auto& [name, snapshot] : name_versions(described.config->snapshots)) {
    const uint64_t own = kFirstCookie + static_cast<uint64_t>(snapshot.created_unix_ns / 1'000'000'000);
    if (own <= cookie) continue;
    file::DirectoryEntry& entry = page.entries.emplace_back();
    entry.name = name;
    entry.node = {file::kRootInode, snapshot.number};
    entry.type = file::FileType::directory;
    entry.cookie = own;
  }
  co_return file::Status::ok;
}

Task<void> NameHandlers::lookup(fuse_req_t request, fuse_ino_t parent, std::string name) {
  RequestWait wait(mount_.requests, request);
  const PageCache::Tick asked = mount_.cache.tick();
  // Only for a file handle does the kernel look up "." of any kind of file, and "..". It keeps neither name.
  file::Reply reply;
  if (name == ".") {
    reply = co_await mount_.client.call(mount_.request_for(request, parent, file::op::GetAttributes()), wait.context());
  } else if (mount_.smb && parent == file::kSnapshotsInode && name.starts_with(kVersionPrefix)) {
    reply = co_await find_version(request, parent, name, wait.context());
  } else {
    reply = co_await find(request, parent, name, wait.context());
  }
  // After any other error, fuse_dentry_revalidate() drops the name, and with it all that is mounted below.
  if (reply.status == file::Status::unavailable && !mount_.requests.token().cancelled()) {
    ::fuse_reply_err(request, EINTR);
    co_return;
  }
  if (name == "." || name == "..") name.clear();
  if (reply.ok() && reply.file.after->is_directory() && !name.empty())
    co_await mount_.kernel.leave_old_name(reply.node.file_id(), {parent, name}, ::fuse_req_ctx(request)->pid);
  co_await mount_.refresh(reply, asked, PageCache::Use::attributes);
  mount_.kernel.note_lookup({parent, name}, thread_of(request));
  mount_.answer(request, reply, Answer::entry, false, {parent, std::move(name)});
}

// The kernel checks no permissions of a file that it takes for new, and doesn't truncate it. The owner's are
// simple enough to check here.
Task<file::Reply> NameHandlers::open_existing(fuse_req_t request, fuse_ino_t parent, std::string name, int flags,
                                              client::CallContext call) {
  file::Reply found = co_await find(request, parent, std::move(name), call);
  if (!found.ok()) co_return found;
  const file::Caller caller{.uid = ::fuse_req_ctx(request)->uid};
  const file::Attributes& attributes = *found.file.after;
  const bool writes = (flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY;
  const uint32_t rights = (writes ? file::kMayWrite : 0) | ((flags & O_ACCMODE) != O_WRONLY ? file::kMayRead : 0);
  if (attributes.type != file::FileType::regular || attributes.uid != caller.uid || !caller.may(rights, attributes))
    co_return file::Reply{.status = file::Status::exists};
  const file::op::SetAttributes truncation{{.size = 0, .mtime = file::AttributeChanges::kNow}};
  file::Request wanted = mount_.request_for(request, found.node.inode, truncation);
  if ((flags & O_TRUNC) != 0) found = co_await mount_.client.call(wanted, call);
  if (!found.ok()) co_return found;
  wanted.operation = file::op::Open();
  co_return co_await mount_.client.open(std::move(wanted), call);
}

Task<void> NameHandlers::list(fuse_req_t request, fuse_ino_t id, size_t room, uint64_t cookie, bool plus) {
  const auto bytes_of = [&](const char* name) {
    return plus ? ::fuse_add_direntry_plus(request, nullptr, 0, name, nullptr, 0)
                : ::fuse_add_direntry(request, nullptr, 0, name, nullptr, 0);
  };
  const bool wants_attributes = plus && mount_.client.has_leases() && mount_.node_of(id).snapshot == 0;
  const file::op::ReadDirectory wanted{cookie, static_cast<uint32_t>(room / bytes_of(".")), wants_attributes};
  RequestWait wait(mount_.requests, request);
  file::Reply reply = co_await mount_.inodes.call(mount_.request_for(request, id, wanted), wait.context());
  if (reply.ok() && mount_.smb && id == file::kSnapshotsInode && reply.entries.empty())
    reply.status = co_await list_versions(request, cookie, reply, wait.context());
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  std::string bytes(room, '\0');
  size_t used = 0;
  for (const file::DirectoryEntry& entry : reply.entries) {
    const std::string name = mount_.smb ? escape_name(entry.name) : entry.name;
    if (bytes_of(name.c_str()) > room - used) break;
    fuse_entry_param file{};  // Without a node id, the kernel takes only the name and the type.
    file.attr.st_ino = entry.node.visible_id();
    file.attr.st_mode = mode_of(entry.type);
    if (entry.attributes && mount_.may_keep(entry.node, *entry.attributes) &&
        mount_.client.is_name_leased(reply.node, entry.name, entry.node, KernelCache::kLifetime)) {
      file = mount_.entry_of(request, entry.node, *entry.attributes, false, {id, name});
    }
    const auto next = static_cast<off_t>(entry.cookie);
    used += plus ? ::fuse_add_direntry_plus(request, &bytes[used], room - used, name.c_str(), &file, next)
                 : ::fuse_add_direntry(request, &bytes[used], room - used, name.c_str(), &file.attr, next);
  }
  ::fuse_reply_buf(request, bytes.data(), used);
  mount_.kernel.note_sent();
}

}  // namespace cairn::fuse
