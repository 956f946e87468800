#include "gateway/fuse/data_handlers.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>
#include <string>
#include <vector>

#include "gateway/fuse/request_wait.h"
#include "reactor/backoff.h"

namespace cairn::fuse {

using file::Status;

namespace {

// Set in a handle that PageCache counts. One that bypasses the cache for reads and writes may still be mapped.
constexpr uint64_t kPagedHandle = uint64_t{1} << 62;
// Set in a handle that bypasses the page cache.
constexpr uint64_t kDirectHandle = uint64_t{1} << 63;

Task<void> refresh_for_lock(PageCache& cache, const file::Reply& reply, PageCache::Tick asked, bool only_appends) {
  if (!reply.ok() || !reply.file.after) co_return;
  const PageCache::Observation seen{*reply.file.after, asked};
  if (only_appends) co_return co_await cache.refresh_for_appender(reply.node, seen);
  (void)co_await cache.refresh(reply.node.file_id(), seen, PageCache::Use::pages);
}

bool appends(const fuse_file_info& info) { return (info.flags & O_APPEND) != 0 && info.writepage == 0; }

// O_DIRECT doesn't tell: the kernel can fall back to a cached write, which has no lock owner and may hold a page lock.
bool is_direct_overwrite(const fuse_file_info& info) { return info.lock_owner != 0 && !appends(info); }

struct flock conflict_of(const file::Reply& reply) {
  struct flock found{};
  found.l_type = F_UNLCK;
  if (const std::optional<file::Lock>& held = reply.conflict) {
    found.l_type = held->kind == file::Lock::Kind::shared ? F_RDLCK : F_WRLCK;
    found.l_start = static_cast<off_t>(std::min<uint64_t>(held->first, INT64_MAX));
    found.l_len = held->last >= INT64_MAX ? 0 : static_cast<off_t>(held->last - held->first + 1);
    found.l_pid = static_cast<pid_t>(held->pid);
  }
  return found;
}

}  // namespace

Task<void> DataHandlers::open(fuse_req_t request, fuse_ino_t id, file::Operation operation, fuse_file_info info) {
  const bool creates = std::holds_alternative<file::op::Create>(operation);
  if (!creates && mount_.node_of(id).snapshot != 0 && (info.flags & O_ACCMODE) != O_RDONLY)
    co_return mount_.fail(request, Status::read_only);
  RequestWait wait(mount_.requests, request);
  const bool is_last_try = creates && (info.flags & O_EXCL) == 0 && mount_.retrying.contains(thread_of(request));
  file::Reply reply;
  mount_.kernel.begin_request(id, operation);
  do {
    reply = co_await mount_.client.open(mount_.request_for(request, id, operation), wait.context());
    if (reply.status != Status::exists || !is_last_try) break;
    reply = co_await names_.open_existing(request, id, std::get<file::op::Create>(operation).name, info.flags,
                                          wait.context());
  } while (reply.status == Status::not_found);
  mount_.kernel.end_request(id, operation, reply.ok());
  // Another mount has made the file since the kernel looked. ESTALE makes the kernel look again, and check permissions.
  if (reply.status == Status::exists && (info.flags & O_EXCL) == 0) co_return mount_.fail(request, Status::stale);
  // The directory has been removed, and resolving its path again has led to no other.
  if (creates && reply.status == Status::stale && mount_.retrying.contains(thread_of(request)))
    reply.status = Status::not_found;
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  // The cache would have an append at the wrong offset. Samba maps no files, and its clients have caches of their own.
  const int access = info.flags & O_ACCMODE;
  const bool direct = ((info.flags & O_APPEND) != 0 && access != O_RDONLY) || mount_.smb;
  const bool is_cached = !mount_.smb && (!direct || access == O_RDWR) && reply.file.after;
  info.fh = ++last_handle_ | (direct ? kDirectHandle : 0) | (is_cached ? kPagedHandle : 0);
  info.direct_io = direct ? 1 : 0;
  if (is_cached) {
    const bool are_leased = mount_.client.is_leased(reply.node, *reply.file.after, {});
    const bool reads_pages = !direct && access != O_WRONLY && (info.flags & O_DIRECT) == 0;
    info.keep_cache = mount_.cache.open(reply.node, *reply.file.after, are_leased, reads_pages) ? 1 : 0;
    mount_.cache.readers_of(reply.node.file_id())->note_reading(thread_of(request));
  }
  bool delivered = false;
  if (!reply.file.after) {
    mount_.fail(request, Status::stale);
  } else if (creates) {
    const fuse_entry_param entry =
        mount_.entry_of(request, reply.node, *reply.file.after, true, {id, std::get<file::op::Create>(operation).name});
    delivered = ::fuse_reply_create(request, &entry, &info) == 0;
    if (!delivered) mount_.forget(entry.ino, 1);
    mount_.kernel.note_sent();
  } else {
    delivered = ::fuse_reply_open(request, &info) == 0;
  }
  const bool is_mappable = is_cached && access == O_RDWR;
  if (delivered) mount_.unbuffered.open({reply.node.file_id(), info.fh}, info.flags);
  if (delivered) mount_.lock_owners.open({reply.node.file_id(), info.fh}, is_mappable);
  if (delivered) co_return mount_.late_writes.open({reply.node.file_id(), info.fh}, is_mappable);
  if (is_cached) mount_.cache.close(reply.node.file_id(), false);
  co_await mount_.client.close_file(reply.node, mount_.context());
}

bool DataHandlers::misses_pages(fuse_ino_t id, uint64_t handle) const {
  return (handle & kDirectHandle) != 0 && !mount_.handshake.syncs_pages_for_direct_io() && mount_.cache.is_read(id);
}

Task<void> DataHandlers::truncate(fuse_req_t request, fuse_ino_t id, uint64_t handle, file::AttributeChanges changes) {
  appends_.end_call(handle);
  RequestWait wait(mount_.requests, request);
  file::Request wanted = mount_.request_for(request, id, file::op::GetAttributes());
  mount_.cache.begin_change(id);
  const auto operation =
      co_await mount_.unbuffered.prepare_truncation(wanted, thread_of(request), handle, changes, wait.context());
  mount_.cache.end_change(id);
  if (!operation || !mount_.rely_on_locks(wanted, id, handle)) co_return mount_.fail(request, Status::io_error);
  wanted.operation = *operation;
  const PageCache::Tick asked = mount_.cache.tick();
  mount_.cache.begin_change(id);
  const file::Reply reply = co_await mount_.client.call(std::move(wanted), wait.context());
  mount_.cache.end_change(id);
  if (reply.file.after) mount_.cache.note_truncation(id, {*reply.file.after, asked});
  if (reply.ok() && changes.size == 0U && !operation->if_ctime) mount_.late_writes.forget_loss(id);
  mount_.answer(request, reply, Answer::attributes, true);
}

Task<void> DataHandlers::read(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset, uint32_t size) {
  file::Request wanted = mount_.request_for(request, id, file::op::GetAttributes());
  if (!mount_.rely_on_locks(wanted, id, info.fh)) co_return mount_.fail(request, Status::io_error);
  RequestWait wait(mount_.requests, request);
  const bool is_fill = info.lock_owner == 0;  // Only a direct read has a lock owner.
  if (is_fill && !co_await mount_.unbuffered.prepare_fill(id, offset, size, wait.context()))
    co_return mount_.fail(request, Status::unavailable);
  if (is_fill && mount_.cache.note_fill(id) && mount_.client.has_leases())
    (void)co_await mount_.client.lease_data(wanted.node, wait.context());
  if (!is_fill && misses_pages(id, info.fh)) (void)co_await mount_.cache.write_back(id, offset, offset + size - 1);
  mem::BufChain data;
  const file::Reply reply = co_await mount_.client.read(std::move(wanted), offset, size, data, wait.context());
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  if (PageReaders* readers = mount_.cache.readers_of(id)) readers->note_reading(thread_of(request));
  std::vector<iovec> vectors(data.slices().size());
  ::fuse_reply_iov(request, vectors.data(), static_cast<int>(data.to_iovecs(vectors)));
}

// `borrowed` is in libfuse's buffer, which the next request overwrites. An append's offset is only the kernel's guess.
Task<Status> DataHandlers::store(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset,
                                 std::string_view borrowed) {
  file::Request wanted = mount_.request_for(request, id, file::op::GetAttributes());
  if (!mount_.rely_on_locks(wanted, id, info.fh) || mount_.requests.token().cancelled()) co_return Status::io_error;
  if (info.writepage != 0 && mount_.lock_owners.may_have_broken_mapping(id)) co_return Status::io_error;
  RequestWait wait(mount_.requests, request);
  const PageCache::Tick asked = mount_.cache.tick();
  const std::optional<uint64_t> place = appends(info) ? std::nullopt : std::optional(offset);
  file::Reply reply{.node = wanted.node};
  const bool is_direct = (info.fh & kDirectHandle) != 0;
  // A mapping's pages may come after the last close, when nobody could be told of an error.
  mount_.bufferable_bytes -= std::ssize(borrowed);
  if (mount_.write_back && mount_.bufferable_bytes >= 0 && info.writepage == 0 &&
      (info.flags & (O_DIRECT | O_DSYNC)) == 0 && mount_.client.errors().for_close({id, info.fh}) == Status::ok &&
      !mount_.unbuffered.is_writing(id, offset, borrowed.size()) &&
      !(is_direct && mount_.client.may_have_privileges(wanted.node)))
    reply.file.after = mount_.client.buffer(wanted, info.fh, place, borrowed);
  if (reply.file.after) {
    co_await mount_.client.await_room(reply.node, wait.context().cancel);
  } else {
    mount_.cache.begin_change(id);
    const bool is_page = info.writepage != 0;
    const UnbufferedWrites::Target target{
        .handle = is_page ? 0 : info.fh,
        .offset = offset,
        .appends = !place,
        .drops_privileges = !is_page && is_direct,
        .may_roll_back = !is_page && ((info.flags & O_DIRECT) != 0 || (is_direct && !place))};
    reply = co_await mount_.unbuffered.write(std::move(wanted), target, borrowed, wait.context());
    mount_.cache.end_change(id);
  }
  if (!reply.ok()) co_return reply.status;
  // The kernel raises the size over what others have appended. A cached write may hold a page lock, and can't wait.
  if (!place && is_direct && mount_.cache.is_read(id)) co_await mount_.refresh(reply, asked, PageCache::Use::pages);
  if (reply.file.after) mount_.cache.note_write(id, {*reply.file.after, asked}, offset + borrowed.size());
  co_return Status::ok;
}

Task<void> DataHandlers::write(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset,
                               std::string_view borrowed) {
  const auto store_data = [&](std::string_view data) { return store(request, id, info, offset, data); };
  const bool is_direct = (info.fh & kDirectHandle) != 0;
  const bool is_async = !is_direct && (info.flags & O_DIRECT) != 0;
  const Appends::Part part{id, info.fh, thread_of(request), offset, is_direct, is_async};
  if (info.writepage == 0 && (is_direct || is_async)) mount_.unbuffered.note_arrival(request, part.thread);
  // fcntl() has cleared O_APPEND. A dirty page would undo this write.
  const bool drops_pages = !appends(info) && info.writepage == 0 && misses_pages(id, info.fh);
  std::string kept;
  if (drops_pages) {
    kept = borrowed;
    borrowed = kept;
    (void)co_await mount_.cache.write_back(id, offset, offset + kept.size() - 1);
  }
  const Status status = co_await (appends(info) ? appends_.add(part, borrowed, store_data) : store_data(borrowed));
  if (is_direct_overwrite(info)) co_await mount_.unbuffered.invalidate_pages(id, offset, borrowed.size());
  if (info.writepage != 0) mount_.late_writes.note_page_write(id, status);
  mount_.unbuffered.note_result(request, info.fh, status);
  status == Status::ok ? void(::fuse_reply_write(request, borrowed.size())) : mount_.fail(request, status);
}

Task<void> DataHandlers::sync(fuse_req_t request, fuse_ino_t id, uint64_t handle) {
  RequestWait wait(mount_.requests, request);
  const Status flushed = co_await mount_.client.flush(mount_.node_of(id), wait.context().cancel);
  const Status status = flushed == Status::ok ? mount_.client.errors().take_for_sync({id, handle}) : flushed;
  // Samba's streams_xattr drops this error and never responds. The process serves one client, which is disconnected.
  if (status != Status::ok && mount_.smb && thread_of(request) > 1) ::kill(thread_of(request), SIGTERM);
  mount_.fail(request, status);
}

Task<void> DataHandlers::test_lock(fuse_req_t request, fuse_ino_t id, file::Lock lock) {
  RequestWait wait(mount_.requests, request);
  // Samba tests before each write. Through the session, that would recall this mount's own write lease.
  lock.session = mount_.session.id();
  file::Reply reply =
      co_await mount_.client.call(mount_.request_for(request, id, file::op::SetLock{lock, true}), wait.context());
  if (!reply.ok() && !reply.conflict) co_return mount_.fail(request, reply.status);
  if (reply.conflict && reply.conflict->session != lock.session) reply.conflict->pid = 0;  // It means nothing here.
  const struct flock found = conflict_of(reply);
  ::fuse_reply_lock(request, &found);
}

Task<file::Reply> DataHandlers::request_lock(fuse_ino_t id, uint64_t handle, file::Lock lock,
                                             client::CallContext call) {
  LockOrder::Ticket ticket(lock_order_, {id, lock.owner});
  if (!co_await ticket.wait(call.cancel)) co_return file::Reply{.status = Status::unavailable};
  file::Reply reply = co_await mount_.session.set_lock(mount_.node_of(id), {lock}, call);
  const bool may_hold = reply.ok() || reply.status == Status::unavailable;
  if (may_hold && lock.kind != file::Lock::Kind::none) mount_.lock_owners.add({id, lock.owner}, handle);
  co_return reply;
}

Task<void> DataHandlers::set_lock(fuse_req_t request, fuse_ino_t id, uint64_t handle, file::Lock lock, LockMode mode) {
  if (mount_.lock_owners.is_broken({id, handle})) co_return mount_.fail(request, Status::io_error);
  RequestWait wait(mount_.requests, request);
  if (lock.kind == file::Lock::Kind::exclusive) {
    mount_.lock_owners.note_write_lock(id);
  } else if (mount_.lock_owners.contains({id, lock.owner}) && mount_.lock_owners.was_write_locked(id)) {
    co_await mount_.cache.prepare_unlock(id, lock, wait.context().cancel);
  }
  const Status flushed = co_await mount_.unbuffered.flush_for_lock(
      mount_.node_of(id), mount_.lock_owners.contains({id, lock.owner}), wait.context());
  if (flushed != Status::ok || wait.context().cancel.cancelled()) co_return mount_.fail(request, Status::unavailable);
  // The leader keeps no queue, so a waiter asks again and again.
  for (Backoff backoff(mount_.files.loop(), {milliseconds(1), milliseconds(100)}, Time::never(),
                       mount_.requests.token());
       ;) {
    const PageCache::Tick asked = mount_.cache.tick();
    file::Reply reply = co_await request_lock(id, handle, lock, wait.context());
    if (reply.status == Status::session_expired && !mount_.lock_owners.is_broken({id, handle})) continue;
    if (reply.ok() && lock.kind != file::Lock::Kind::none) {
      mount_.client.add_buffered(reply);
      co_await refresh_for_lock(mount_.cache, reply, asked, !mount_.smb && (handle & kPagedHandle) == 0);
    }
    if (reply.status == Status::locked && mode.drops_old) co_await unlock_all({id, lock.owner});
    if (reply.status != Status::locked || !mode.waits) co_return mount_.fail(request, reply.status);
    if (!co_await backoff.wait() || ::fuse_req_interrupted(request) != 0) {
      ::fuse_reply_err(request, EINTR);
      co_return;
    }
  }
}

Task<void> DataHandlers::unlock_all(LockOwner owner, std::optional<uint64_t> handle) {
  if (!mount_.lock_owners.contains(owner)) co_return;
  LockOrder::Ticket ticket(lock_order_, owner);
  (void)co_await ticket.wait({});
  if (handle && !mount_.lock_owners.took_latest_through(owner, *handle)) co_return;
  while (!mount_.requests.token().cancelled()) {
    if (co_await mount_.unbuffered.flush_for_lock(mount_.node_of(owner.first), !handle, mount_.context()) == Status::ok)
      break;
  }
  if (mount_.lock_owners.remove(owner))
    (void)co_await mount_.session.set_lock(mount_.node_of(owner.first), {{.owner = owner.second}}, mount_.context());
}

// Closing any descriptor of a file releases the process's locks on it.
Task<void> DataHandlers::flush(fuse_req_t request, LockOwner owner, uint64_t handle) {
  RequestWait wait(mount_.requests, request);
  const Status flushed = co_await mount_.unbuffered.flush_for_lock(mount_.node_of(owner.first),
                                                                   mount_.lock_owners.contains(owner), wait.context());
  // A process that is killed or has timed out goes on, but its locks stay until its writes are stored.
  const bool gave_up = flushed != Status::ok || wait.context().cancel.cancelled();
  if (gave_up) mount_.fail(request, flushed);
  co_await unlock_all(owner);
  if (!gave_up) mount_.fail(request, mount_.client.errors().for_close({owner.first, handle}));
}

// Locks that belong to the open file, as those of flock() do, get no flush.
Task<void> DataHandlers::release(fuse_req_t request, fuse_ino_t id, uint64_t handle) {
  const file::Node node = mount_.node_of(id);
  const bool is_broken = mount_.lock_owners.is_broken({id, handle});
  if (is_broken) {
    // The reply comes first, because releases can take all the background slots that the write-back needs.
    mount_.fail(request, Status::ok);
    // A refused page stays cached, and another mapping would write it back.
    (void)co_await mount_.cache.write_back(id, 0, UINT64_MAX);
  }
  if ((handle & kPagedHandle) != 0) mount_.cache.close(id, true);
  for (const LockOwner& owner : mount_.lock_owners.owners_of({id, handle})) co_await unlock_all(owner, handle);
  mount_.lock_owners.close({id, handle});
  appends_.end_call(handle);
  mount_.unbuffered.close({id, handle});
  if (!is_broken) mount_.fail(request, Status::ok);
  co_await mount_.late_writes.close({id, handle}, mount_.requests.token());
  co_await mount_.client.close_file(node, mount_.context());
}

}  // namespace cairn::fuse
