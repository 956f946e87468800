// The part of Handlers for names and attributes.
#include "gateway/fuse/handlers.h"

#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "base/log.h"
#include "file/acl.h"
#include "gateway/fuse/calling_threads.h"
#include "gateway/fuse/page_watcher.h"
#include "gateway/fuse/smb_names.h"

namespace cairn::fuse {
namespace {

constexpr uint32_t kLeaseSeconds = 20;
// With an election, it must still end before CTDB takes the node for dead and lets others open its files.
constexpr uint32_t kSmbLeaseSeconds = 6;
constexpr Duration kSessionTime = seconds(10);
constexpr int64_t kSecond = 1'000'000'000;

mode_t mode_of(file::FileType type) {
  constexpr std::array<mode_t, 8> kModes = {0, S_IFREG, S_IFDIR, S_IFBLK, S_IFCHR, S_IFLNK, S_IFSOCK, S_IFIFO};
  return kModes[std::to_underlying(type)];
}

timespec timespec_of(int64_t unix_ns) {
  const int64_t within = unix_ns % kSecond;
  return {unix_ns / kSecond - (within < 0 ? 1 : 0), within < 0 ? within + kSecond : within};
}

struct stat stat_of(file::Node node, const file::Attributes& attributes) {
  struct stat out{};
  out.st_ino = node.visible_id();
  out.st_mode = mode_of(attributes.type) | attributes.mode;
  out.st_nlink = attributes.links;
  out.st_uid = attributes.uid;
  out.st_gid = attributes.gid;
  out.st_rdev = makedev(attributes.device_major, attributes.device_minor);
  out.st_size = static_cast<off_t>(attributes.size);
  out.st_blksize = 1 << 20;  // Each write is a round trip, so programs should make large ones.
  out.st_blocks = static_cast<blkcnt_t>(attributes.allocated / 512);
  out.st_atim = timespec_of(attributes.atime);
  out.st_mtim = timespec_of(attributes.mtime);
  out.st_ctim = timespec_of(attributes.ctime);
  return out;
}

struct statvfs statvfs_of(const file::Reply& reply) {
  struct statvfs out{};
  out.f_bsize = out.f_frsize = mem::kPage;
  out.f_blocks = (reply.usage.bytes + reply.usage.available_bytes) / mem::kPage;
  out.f_bfree = out.f_bavail = reply.usage.available_bytes / mem::kPage;
  out.f_files = reply.usage.files + reply.usage.available_files;
  out.f_ffree = out.f_favail = reply.usage.available_files;
  out.f_namemax = file::kMaxNameBytes;
  return out;
}

}  // namespace

Handlers::Handlers(mem::Pool& pool, file::FileClient& files, Notifier& notifier, Id128 file_system, bool smb,
                   bool write_back)
    : pool_(pool),
      files_(files),
      file_system_(file_system),
      smb_(smb),
      write_back_(write_back),
      session_(files, file_system, smb ? kSmbLeaseSeconds : kLeaseSeconds, [this] { on_expiry(); }),
      smb_session_(smb ? session_.id() : Id128()),
      cache_(files.loop(), notifier),
      kernel_(files.loop(), notifier, cache_, handshake_),
      client_({files, pool, session_, lease_clock_, wall_clock_, kernel_, file_system, write_back}),
      inodes_(client_),
      late_writes_(client_, cache_),
      appends_(files.loop(), notifier),
      requests_(files.loop()) {}

void Handlers::on_expiry() {
  if (smb_) {
    LOG(warn, "this mount could not reach the file system for {} s, and ends", kSmbLeaseSeconds);
    requests_.cancel();
    return;
  }
  LOG(warn,
      "this mount could not reach the file system for {} s; files that it had locked fail until they are reopened",
      kLeaseSeconds);
  lock_owners_.expire();
}

Task<Result<void>> Handlers::begin() {
  const file::Status status = co_await session_.begin({.deadline = files_.loop().now() + kSessionTime});
  if (status == file::Status::ok) {
    client_.start();
    requests_.spawn(&watch_pages, &files_.loop(), &cache_, &client_, requests_.token());
    co_return Result<void>{};
  }
  if (status == file::Status::no_space) co_return Error(Errc::too_large, "the file system has too many mounts");
  co_return Error(Errc::unavailable, "the file system does not respond; see 'cairn health'");
}

Task<void> Handlers::end() {
  co_await requests_.close();
  const client::CallContext call{.deadline = files_.loop().now() + kSessionTime};
  co_await client_.close(call);
  co_await kernel_.close();
  co_await session_.end(call);
}

file::Request Handlers::request_for(fuse_req_t request, fuse_ino_t id, file::Operation operation) const {
  const fuse_ctx& caller = *::fuse_req_ctx(request);
  if (smb_) unescape_names(operation);
  file::Request wanted{.file_system = file_system_,
                       .node = node_of(id),
                       .caller = {.uid = caller.uid, .gid = caller.gid, .trusted = true, .smb = smb_},
                       .operation = std::move(operation)};
  wanted.session = smb_session_;
  return wanted;
}

client::CallContext Handlers::context() {
  return {.deadline = files_.loop().now() + RequestWait::kLimit, .cancel = requests_.token()};
}

bool Handlers::may_keep(file::Node node, const file::Attributes& attributes) const {
  return client_.is_leased(node, attributes, KernelCache::kLifetime) && cache_.is_current(node.inode, attributes);
}

fuse_entry_param Handlers::entry_of(fuse_req_t request, file::Node node, const file::Attributes& attributes,
                                    bool is_change, const KernelCache::Name& name) {
  fuse_entry_param entry{};
  entry.ino = node.file_id();
  entry.attr = stat_of(node, attributes);
  inodes_.count_lookup(node, attributes);
  if (!is_change && may_keep(node, attributes) && !kernel_.may_have_acl(entry.ino))
    entry.attr_timeout = kernel_.keep_attributes(entry.ino);
  if (attributes.is_directory()) kernel_.directories().count_lookup(entry.ino);
  if (name.second.empty()) return entry;
  if (attributes.is_directory()) kernel_.directories().set(name, entry.ino);
  const bool is_stored_name = !smb_ || escape_name(name.second) == name.second;
  if (is_stored_name && client_.is_name_leased(node_of(name.first), name.second, node, KernelCache::kLifetime))
    entry.entry_timeout = kernel_.keep_name(name, entry.ino, thread_of(request));
  return entry;
}

void Handlers::forget(fuse_ino_t id, uint64_t lookups) {
  cache_.forget(id);
  kernel_.forget_acl(id);
  kernel_.directories().forget(id, lookups);
  if (!inodes_.forget(id, lookups)) return;
  kernel_.forget(id);
  late_writes_.forget_loss(id);
}

void Handlers::fail(fuse_req_t request, file::Status status) {
  if (status == file::Status::stale) of(request).retrying_.add(thread_of(request));
  ::fuse_reply_err(request, file::errno_of(status));
}

Task<void> Handlers::refresh(file::Reply& reply, PageCache::Tick asked, PageCache::Use use) {
  if (reply.ok() && reply.file.after)
    reply.file.after = co_await cache_.refresh(reply.node.file_id(), {*reply.file.after, asked}, use);
}

Task<void> Handlers::call(fuse_req_t request, fuse_ino_t id, file::Operation operation, Answer kind) {
  RequestWait wait(requests_, request);
  const PageCache::Tick asked = cache_.tick();
  if (PageReaders* readers = cache_.readers_of(id)) readers->note_waiting(thread_of(request));
  kernel_.begin_request(id, operation);
  file::Request wanted = request_for(request, id, operation);
  file::Reply reply;
  reply.status = co_await late_writes_.prepare(wanted, wait.context());
  if (reply.ok()) reply.status = co_await unbuffered_.prepare_time_change(wanted, wait.context());
  if (reply.ok()) reply = co_await inodes_.call(std::move(wanted), wait.context());
  kernel_.end_request(id, operation, reply.ok());
  if (kind == Answer::attributes_for_read) {
    co_await refresh(reply, asked, PageCache::Use::read);
    if (PageReaders* readers = cache_.readers_of(id)) readers->note_reading(thread_of(request));
  } else if (kind == Answer::attributes || kind == Answer::entry) {
    co_await refresh(reply, asked, PageCache::Use::attributes);
  }
  const auto* create = std::get_if<file::op::Create>(&operation);
  answer(request, reply, kind, file::needs_id(operation), {id, create != nullptr ? create->name : ""});
}

// The leader sets the times when it stores a write, and stat() must not show earlier ones that would change by
// themselves. chown() asks only for the mode, and tar would pay a commit for each file.
Task<void> Handlers::get_attributes(fuse_req_t request, fuse_ino_t id) {
  if (client_.is_dirty({id})) {
    RequestWait wait(requests_, request);
    // Not late in execve(): its first check of the file has flushed it, and no writer can have come since.
    const std::optional<SystemCall> caller = co_await system_call_of(files_.loop(), thread_of(request));
    const bool shows_times = !caller || (caller->number != SYS_fchown && caller->number != SYS_fchownat);
    if (shows_times && co_await client_.flush({id}, wait.context().cancel) != file::Status::ok)
      co_return fail(request, file::Status::unavailable);
  }
  co_await call(request, id, file::op::GetAttributes(), Answer::attributes);
}

void Handlers::answer(fuse_req_t request, const file::Reply& reply, Answer kind, bool is_change,
                      const KernelCache::Name& name) {
  if (!reply.ok() || kind == Answer::nothing) return fail(request, reply.status);
  if (kind == Answer::link_target) {
    ::fuse_reply_readlink(request, reply.data.c_str());
  } else if (kind == Answer::usage) {
    const struct statvfs usage = statvfs_of(reply);
    ::fuse_reply_statfs(request, &usage);
  } else if (!reply.file.after) {
    fail(request, file::Status::stale);  // The request was repeated, and the file is gone already.
  } else if (kind != Answer::entry) {
    const struct stat attributes = stat_of(reply.node, *reply.file.after);
    const bool keeps = !is_change && may_keep(reply.node, *reply.file.after);
    ::fuse_reply_attr(request, &attributes, keeps ? kernel_.keep_attributes(reply.node.inode) : 0);
  } else {
    const fuse_entry_param entry = entry_of(request, reply.node, *reply.file.after, is_change, name);
    if (::fuse_reply_entry(request, &entry) != 0) forget(entry.ino, 1);
  }
  kernel_.note_sent();
}

Task<void> Handlers::get_xattr(fuse_req_t request, fuse_ino_t id, file::Operation operation, size_t room) {
  const auto* one = std::get_if<file::op::GetXattr>(&operation);
  const bool is_acl = one != nullptr && file::is_acl_name(one->name);
  if (is_acl) kernel_.note_acl(id);
  unbuffered_.note_xattr_request(thread_of(request));
  RequestWait wait(requests_, request);
  const file::Reply reply = co_await inodes_.call(request_for(request, id, std::move(operation)), wait.context());
  if (is_acl) kernel_.limit_acl_to_lease(id);
  if (!reply.ok()) co_return fail(request, reply.status);
  answer_xattr(request, reply.data, room);
}

void Handlers::answer_xattr(fuse_req_t request, std::string_view value, size_t room) {
  if (room == 0) {
    ::fuse_reply_xattr(request, value.size());
  } else if (room < value.size()) {
    ::fuse_reply_err(request, ERANGE);
  } else {
    ::fuse_reply_buf(request, value.data(), value.size());
  }
}

Task<void> Handlers::list(fuse_req_t request, fuse_ino_t id, size_t room, uint64_t cookie, bool plus) {
  const auto bytes_of = [&](const char* name) {
    return plus ? ::fuse_add_direntry_plus(request, nullptr, 0, name, nullptr, 0)
                : ::fuse_add_direntry(request, nullptr, 0, name, nullptr, 0);
  };
  const bool wants_attributes = plus && client_.has_leases() && node_of(id).snapshot == 0;
  const file::op::ReadDirectory wanted{cookie, static_cast<uint32_t>(room / bytes_of(".")), wants_attributes};
  RequestWait wait(requests_, request);
  file::Reply reply = co_await inodes_.call(request_for(request, id, wanted), wait.context());
  if (reply.ok() && smb_ && id == file::kSnapshotsInode && reply.entries.empty())
    reply.status = co_await list_versions(request, cookie, reply, wait.context());
  if (!reply.ok()) co_return fail(request, reply.status);
  std::string bytes(room, '\0');
  size_t used = 0;
  for (const file::DirectoryEntry& entry : reply.entries) {
    const std::string name = smb_ ? escape_name(entry.name) : entry.name;
    if (bytes_of(name.c_str()) > room - used) break;
    fuse_entry_param file{};  // Without a node id, the kernel takes only the name and the type.
    file.attr.st_ino = entry.node.visible_id();
    file.attr.st_mode = mode_of(entry.type);
    if (entry.attributes && may_keep(entry.node, *entry.attributes) &&
        client_.is_name_leased(reply.node, entry.name, entry.node, KernelCache::kLifetime)) {
      file = entry_of(request, entry.node, *entry.attributes, false, {id, name});
    }
    const auto next = static_cast<off_t>(entry.cookie);
    used += plus ? ::fuse_add_direntry_plus(request, &bytes[used], room - used, name.c_str(), &file, next)
                 : ::fuse_add_direntry(request, &bytes[used], room - used, name.c_str(), &file.attr, next);
  }
  ::fuse_reply_buf(request, bytes.data(), used);
  kernel_.note_sent();
}

}  // namespace cairn::fuse
