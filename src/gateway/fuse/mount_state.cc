#include "gateway/fuse/mount_state.h"

#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include <array>
#include <utility>

#include "base/log.h"
#include "gateway/fuse/request_wait.h"
#include "gateway/fuse/smb_names.h"

namespace cairn::fuse {
namespace {

constexpr uint32_t kLeaseSeconds = 20;
// With an election, it must still end before CTDB takes the node for dead and lets others open its files.
constexpr uint32_t kSmbLeaseSeconds = 6;
constexpr Duration kSessionTime = seconds(10);
constexpr int64_t kSecond = 1'000'000'000;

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

mode_t mode_of(file::FileType type) {
  constexpr std::array<mode_t, 8> kModes = {0, S_IFREG, S_IFDIR, S_IFBLK, S_IFCHR, S_IFLNK, S_IFSOCK, S_IFIFO};
  return kModes[std::to_underlying(type)];
}

MountState::MountState(mem::Pool& payload_pool, file::FileClient& file_client, Notifier& notifier, Id128 id,
                       bool is_smb, bool writes_back)
    : pool(payload_pool),
      files(file_client),
      file_system(id),
      smb(is_smb),
      write_back(writes_back),
      session(files, file_system, smb ? kSmbLeaseSeconds : kLeaseSeconds, [this] { on_expiry(); }),
      smb_session(smb ? session.id() : Id128()),
      cache(files.loop(), notifier),
      kernel(files.loop(), notifier, cache, handshake),
      client({files, pool, session, lease_clock, wall_clock, kernel, file_system, write_back}),
      inodes(client),
      late_writes(client, cache),
      requests(files.loop()) {}

void MountState::on_expiry() {
  if (smb) {
    LOG(warn, "this mount could not reach the file system for {} s, and ends", kSmbLeaseSeconds);
    requests.cancel();
    return;
  }
  LOG(warn,
      "this mount could not reach the file system for {} s; files that it had locked fail until they are reopened",
      kLeaseSeconds);
  lock_owners.expire();
}

Task<Result<void>> MountState::begin() {
  const file::Status status = co_await session.begin({.deadline = files.loop().now() + kSessionTime});
  if (status == file::Status::ok) {
    client.start();
    requests.spawn(&MountState::watch_pages, this);
    if (smb && write_back) requests.spawn(&MountState::watch_free_space, this);
    co_return Result<void>{};
  }
  if (status == file::Status::no_space) co_return Error(Errc::too_large, "the file system has too many mounts");
  co_return Error(Errc::unavailable, "the file system does not respond; see 'cairn health'");
}

Task<void> MountState::watch_pages() {
  constexpr Duration kInterval = milliseconds(100);
  const CancelToken cancel = requests.token();
  while (co_await files.loop().sleep(kInterval, cancel)) {
    if (!client.has_leases()) continue;
    for (const uint64_t inode : cache.due_for_check()) {
      if (cancel.cancelled() || !client.has_leases() || client.is_dirty({inode})) continue;
      const PageCache::Tick asked = cache.tick();
      const file::Reply reply = co_await client.lease_data({inode}, {.cancel = cancel});
      if (!reply.ok()) continue;
      co_await cache.check(inode, {*reply.file.after, asked}, client.is_leased({inode}, *reply.file.after, {}));
    }
  }
}

Task<void> MountState::watch_free_space() {
  // For the buffers of this mount and of others.
  constexpr int64_t kReserveBytes = 4 * file::WriteBuffer::kMaxBytes;
  const CancelToken cancel = requests.token();
  do {
    const file::Reply reply =
        co_await files.call({.file_system = file_system, .operation = file::op::Describe()}, {.cancel = cancel});
    bufferable_bytes = static_cast<int64_t>(reply.usage.available_bytes) - kReserveBytes;
  } while (co_await files.loop().sleep(seconds(1), cancel));
}

Task<void> MountState::end() {
  co_await requests.close();
  const client::CallContext call{.deadline = files.loop().now() + kSessionTime};
  co_await client.close(call);
  co_await kernel.close();
  co_await session.end(call);
}

file::Request MountState::request_for(fuse_req_t request, fuse_ino_t id, file::Operation operation) const {
  const fuse_ctx& caller = *::fuse_req_ctx(request);
  if (smb) unescape_names(operation);
  file::Request wanted{.file_system = file_system,
                       .node = node_of(id),
                       .caller = {.uid = caller.uid, .gid = caller.gid, .trusted = true, .smb = smb},
                       .operation = std::move(operation)};
  wanted.session = smb_session;
  return wanted;
}

client::CallContext MountState::context() {
  return {.deadline = files.loop().now() + RequestWait::kLimit, .cancel = requests.token()};
}

bool MountState::may_keep(file::Node node, const file::Attributes& attributes) const {
  return client.is_leased(node, attributes, KernelCache::kLifetime) && cache.is_current(node.inode, attributes);
}

fuse_entry_param MountState::entry_of(fuse_req_t request, file::Node node, const file::Attributes& attributes,
                                      bool is_change, const KernelCache::Name& name) {
  fuse_entry_param entry{};
  entry.ino = node.file_id();
  entry.attr = stat_of(node, attributes);
  inodes.count_lookup(node, attributes);
  if (!is_change && may_keep(node, attributes) && !kernel.may_have_acl(entry.ino))
    entry.attr_timeout = kernel.keep_attributes(entry.ino);
  if (attributes.is_directory()) kernel.directories().count_lookup(entry.ino);
  if (name.second.empty()) return entry;
  if (attributes.is_directory()) kernel.directories().set(name, entry.ino);
  const bool is_stored_name = !smb || escape_name(name.second) == name.second;
  if (is_stored_name && client.is_name_leased(node_of(name.first), name.second, node, KernelCache::kLifetime))
    entry.entry_timeout = kernel.keep_name(name, entry.ino, thread_of(request));
  return entry;
}

void MountState::forget(fuse_ino_t id, uint64_t lookups) {
  cache.forget(id);
  kernel.forget_acl(id);
  kernel.directories().forget(id, lookups);
  if (!inodes.forget(id, lookups)) return;
  kernel.forget(id);
  late_writes.forget_loss(id);
}

void MountState::fail(fuse_req_t request, file::Status status) {
  if (status == file::Status::stale) retrying.add(thread_of(request));
  ::fuse_reply_err(request, file::errno_of(status));
}

Task<void> MountState::refresh(file::Reply& reply, PageCache::Tick asked, PageCache::Use use) {
  if (reply.ok() && reply.file.after)
    reply.file.after = co_await cache.refresh(reply.node.file_id(), {*reply.file.after, asked}, use);
}

Task<void> MountState::call(fuse_req_t request, fuse_ino_t id, file::Operation operation, Answer kind) {
  RequestWait wait(requests, request);
  const PageCache::Tick asked = cache.tick();
  if (PageReaders* readers = cache.readers_of(id)) readers->note_waiting(thread_of(request));
  kernel.begin_request(id, operation);
  file::Request wanted = request_for(request, id, operation);
  file::Reply reply;
  reply.status = co_await late_writes.prepare(wanted, wait.context());
  if (reply.ok()) reply.status = co_await unbuffered.prepare_time_change(wanted, wait.context());
  if (reply.ok()) reply = co_await inodes.call(std::move(wanted), wait.context());
  kernel.end_request(id, operation, reply.ok());
  if (kind == Answer::attributes_for_read) {
    co_await refresh(reply, asked, PageCache::Use::read);
    if (PageReaders* readers = cache.readers_of(id)) readers->note_reading(thread_of(request));
  } else if (kind == Answer::attributes || kind == Answer::entry) {
    co_await refresh(reply, asked, PageCache::Use::attributes);
  }
  const auto* create = std::get_if<file::op::Create>(&operation);
  answer(request, reply, kind, file::needs_id(operation), {id, create != nullptr ? create->name : ""});
}

void MountState::answer(fuse_req_t request, const file::Reply& reply, Answer kind, bool is_change,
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
    ::fuse_reply_attr(request, &attributes, keeps ? kernel.keep_attributes(reply.node.inode) : 0);
  } else {
    const fuse_entry_param entry = entry_of(request, reply.node, *reply.file.after, is_change, name);
    if (::fuse_reply_entry(request, &entry) != 0) forget(entry.ino, 1);
  }
  kernel.note_sent();
}

bool MountState::rely_on_locks(file::Request& request, fuse_ino_t id, uint64_t handle) const {
  if (!smb && lock_owners.may_be_locked(id)) request.session = session.id();
  return !lock_owners.is_broken({id, handle});
}

}  // namespace cairn::fuse
