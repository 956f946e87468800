// The part of Handlers that resolves names.
//
// Another client can remove a file between its lookup and its use. After ESTALE the kernel resolves the path once more,
// and a second ESTALE reaches the program. So that thread's next lookups hold their files open for a while.
#include <fcntl.h>

#include <cerrno>
#include <utility>

#include "gateway/fuse/handlers.h"
#include "gateway/fuse/smb_names.h"

namespace cairn::fuse {

Task<void> Handlers::close_later(file::Node node) {
  (void)co_await files_.loop().sleep(RetryingThreads::kRetryTime, requests_.token());
  co_await client_.close_file(node, context());
}

Task<file::Reply> Handlers::find(fuse_req_t request, fuse_ino_t parent, std::string name, client::CallContext call) {
  const bool holds = retrying_.contains(thread_of(request));
  for (;;) {
    file::Request wanted = request_for(request, parent, file::op::Lookup{name});
    file::Reply found = co_await inodes_.call(wanted, call);
    if (!holds || !found.ok() || found.file.after->is_directory()) co_return found;
    wanted.node = found.node;
    wanted.operation = file::op::Open();
    const file::Reply held = co_await client_.open(std::move(wanted), call);
    if (held.status == file::Status::stale) continue;
    if (held.ok()) requests_.spawn(&Handlers::close_later, this, found.node);
    retrying_.count_file(thread_of(request));
    co_return found;
  }
}

Task<file::Reply> Handlers::find_version(fuse_req_t request, fuse_ino_t parent, std::string name,
                                         client::CallContext call) {
  const file::Reply described =
      co_await client_.call(request_for(request, file::kRootInode, file::op::Describe()), call);
  if (!described.ok() || !described.config) co_return described;
  const auto versions = name_versions(described.config->snapshots);
  const auto version = versions.find(name);
  if (version == versions.end()) co_return file::Reply{.status = file::Status::not_found};
  co_return co_await find(request, parent, version->second.name, call);
}

Task<file::Status> Handlers::list_versions(fuse_req_t request, uint64_t cookie, file::Reply& page,
                                           client::CallContext call) {
  // Beyond the cookies of the first names, which go by the snapshots' numbers.
  constexpr uint64_t kFirstCookie = uint64_t{1} << 40;
  const file::Reply described =
      co_await client_.call(request_for(request, file::kRootInode, file::op::Describe()), call);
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

Task<void> Handlers::lookup(fuse_req_t request, fuse_ino_t parent, std::string name) {
  RequestWait wait(requests_, request);
  const PageCache::Tick asked = cache_.tick();
  // Only for a file handle does the kernel look up "." of any kind of file, and "..". It keeps neither name.
  file::Reply reply;
  if (name == ".") {
    reply = co_await client_.call(request_for(request, parent, file::op::GetAttributes()), wait.context());
  } else if (smb_ && parent == file::kSnapshotsInode && name.starts_with(kVersionPrefix)) {
    reply = co_await find_version(request, parent, name, wait.context());
  } else {
    reply = co_await find(request, parent, name, wait.context());
  }
  // After any other error, fuse_dentry_revalidate() drops the name, and with it all that is mounted below.
  if (reply.status == file::Status::unavailable && !requests_.token().cancelled()) {
    ::fuse_reply_err(request, EINTR);
    co_return;
  }
  if (name == "." || name == "..") name.clear();
  if (reply.ok() && reply.file.after->is_directory() && !name.empty())
    co_await kernel_.leave_old_name(reply.node.file_id(), {parent, name}, ::fuse_req_ctx(request)->pid);
  co_await refresh(reply, asked, PageCache::Use::attributes);
  kernel_.note_lookup({parent, name}, thread_of(request));
  answer(request, reply, Answer::entry, false, {parent, std::move(name)});
}

// The kernel checks no permissions of a file that it takes for new, and doesn't truncate it. The owner's are
// simple enough to check here.
Task<file::Reply> Handlers::open_existing(fuse_req_t request, fuse_ino_t parent, std::string name, int flags,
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
  file::Request wanted = request_for(request, found.node.inode, truncation);
  if ((flags & O_TRUNC) != 0) found = co_await client_.call(wanted, call);
  if (!found.ok()) co_return found;
  wanted.operation = file::op::Open();
  co_return co_await client_.open(std::move(wanted), call);
}

}  // namespace cairn::fuse
