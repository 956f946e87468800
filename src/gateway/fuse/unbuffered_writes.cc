#include "gateway/fuse/unbuffered_writes.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "engine/geometry.h"
#include "gateway/fuse/calling_threads.h"
#include "gateway/fuse/request_wait.h"
#include "mem/copy.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::fuse {

using file::Status;

namespace {

constexpr Duration kEarlierWritePollInterval = microseconds(500);
constexpr Duration kInvalidationStallTime = milliseconds(100);

Task<void> invalidate_and_signal(PageCache* pages, uint64_t inode, uint64_t first, uint64_t last,
                                 std::shared_ptr<Event> done) {
  (void)co_await pages->write_back(inode, first, last);
  done->set();
}

// The kernel does this only before a write that goes through its cache.
Task<Status> drop_privileges(file::CachingClient& files, file::Request wanted, client::CallContext call) {
  constexpr const char* kCapabilities = "security.capability";
  wanted.operation = file::op::GetAttributes();
  file::Reply reply = co_await files.call(wanted, call);
  if (!reply.ok()) co_return reply.status;
  const uint32_t mode = reply.file.after->mode;
  // They mean nothing on other files, which are worth no request.
  if ((mode & 0111) != 0 || files.is_leased(reply.node, *reply.file.after, {})) {
    wanted.operation = file::op::GetXattr{kCapabilities};
    reply = co_await files.call(wanted, call);
    wanted.operation = file::op::SetXattr{kCapabilities};
    if (reply.ok()) reply = co_await files.call(wanted, call);
    if (!reply.ok() && reply.status != Status::no_xattr) co_return reply.status;
  }
  const uint32_t kept = mode & ~(file::kSetUid | ((mode & S_IXGRP) != 0 ? file::kSetGid : 0));
  if (kept == mode || wanted.caller.uid == 0) co_return Status::ok;
  wanted.operation = file::op::SetAttributes{{.mode = kept}};
  co_return (co_await files.call(std::move(wanted), call)).status;
}

// After a failed direct write, fuse_direct_IO() truncates the file to the size that the kernel last saw, which could
// delete what other clients have appended. The request looks like ftruncate()'s, and the kernel ignores its result.
// None: the thread's system call is unknown.
Task<std::optional<bool>> is_write_rollback(Loop& loop, pid_t thread) {
  // No other call truncates through a handle: the kernel sends none for O_TRUNC.
  constexpr int64_t kCompatFtruncate = 93;  // in 32-bit programs on x86 and Arm
  constexpr int64_t kCompatFtruncate64 = 194;
  constexpr int64_t kX32Bit = 0x40000000;
  static constexpr std::array<int64_t, 3> kTruncations{SYS_ftruncate, kCompatFtruncate, kCompatFtruncate64};
  const std::optional<SystemCall> call = co_await system_call_of(loop, thread);
  if (!call) co_return std::nullopt;
  if (std::ranges::count(kTruncations, call->number & ~kX32Bit) != 0) co_return false;
  // A core dump truncates its file, while the thread still shows the call that the signal interrupted.
  std::string status;
  std::getline(std::ifstream("/proc/" + std::to_string(thread) + "/status"), status, '\0');
  co_return !status.contains("\nCoreDumping:\t1");
}

}  // namespace

void UnbufferedWrites::open(file::Descriptor descriptor, int flags) {
  if ((flags & O_DIRECT) != 0 && (flags & O_ACCMODE) != O_RDONLY) direct_writers_.insert(descriptor);
}

void UnbufferedWrites::close(file::Descriptor descriptor) {
  direct_writers_.erase(descriptor);
  failed_runs_.erase(descriptor.handle);
  std::erase_if(failed_, [&](const auto& failure) { return failure.second == descriptor.handle; });
}

bool UnbufferedWrites::has_earlier(const Write& write) const {
  return std::ranges::any_of(in_flight_, [&](const Write& other) {
    return other.number < write.number && other.inode == write.inode && other.begin < write.end &&
           write.begin < other.end;
  });
}

Task<bool> UnbufferedWrites::await_earlier(Write write, client::CallContext call) {
  const auto is_first = [&] { return !has_earlier(write); };
  if (is_first()) co_return true;
  co_return (co_await poll_until(loop_, {kEarlierWritePollInterval}, call.deadline, call.cancel, is_first)).has_value();
}

Task<bool> UnbufferedWrites::await_kernel_queue(uint64_t inode, client::CallContext call) {
  const auto first = direct_writers_.lower_bound({inode});
  if (first == direct_writers_.end() || first->inode != inode) co_return true;
  Deadline limit(loop_, call.deadline, call.cancel);
  // Direct writes are in the same queue as page writes.
  co_await pages_.await_page_writes(inode, limit.token());
  co_return !limit.token().cancelled();
}

Task<Status> UnbufferedWrites::flush_arrived(file::Node node, client::CallContext call) {
  if (!co_await await_earlier({next_number_, node.file_id()}, call)) co_return Status::unavailable;
  co_return co_await client_.flush(node, call.cancel);
}

Task<Status> UnbufferedWrites::flush(file::Node node, client::CallContext call) {
  if (!co_await await_kernel_queue(node.file_id(), call)) co_return Status::unavailable;
  co_return co_await flush_arrived(node, call);
}

Task<Status> UnbufferedWrites::flush_for_lock(file::Node node, bool awaits_queue, client::CallContext call) {
  if (awaits_queue) co_return co_await flush(node, call);
  co_return co_await flush_arrived(node, call);
}

Task<void> UnbufferedWrites::invalidate_pages(uint64_t inode, uint64_t offset, uint64_t length) {
  if (length == 0 || !pages_.is_read(inode)) co_return;
  const auto done = std::make_shared<Event>(loop_);
  requests_.spawn(&invalidate_and_signal, &pages_, inode, offset, offset + length - 1, done);
  const Time deadline = loop_.now() + RequestWait::kLimit;
  while (loop_.now() < deadline && !requests_.token().cancelled()) {
    Deadline stall(loop_, loop_.now() + kInvalidationStallTime, requests_.token());
    if (co_await done->wait(stall.token())) break;
    // A page may be locked for read-ahead or write-back that needs this write's slot in the kernel's queue.
    if (pages_.background().is_full()) break;
  }
}

Task<bool> UnbufferedWrites::prepare_fill(uint64_t inode, uint64_t offset, uint64_t length, client::CallContext call) {
  return await_earlier({next_number_, inode, offset, offset + length}, call);
}

Task<Status> UnbufferedWrites::prepare_time_change(const file::Request& request, client::CallContext call) {
  const auto* change = std::get_if<file::op::SetAttributes>(&request.operation);
  if (change == nullptr || !change->changes.mtime) co_return Status::ok;
  if (!co_await await_earlier({next_number_, request.node.file_id()}, call)) co_return Status::unavailable;
  co_return Status::ok;
}

Task<file::Reply> UnbufferedWrites::write(file::Request wanted, Target target, std::string_view borrowed,
                                          client::CallContext call) {
  const Write write{next_number_++, wanted.node.file_id(), target.offset, target.offset + borrowed.size()};
  // fcntl() may have set O_DIRECT.
  if (target.may_roll_back && !target.appends) direct_writers_.insert({write.inode, target.handle});
  if (target.handle != 0) in_flight_.push_back(write);
  file::Reply reply = co_await write_in_order(write, std::move(wanted), target, borrowed, call);
  std::erase_if(in_flight_, [&](const Write& other) { return other.number == write.number; });
  co_return reply;
}

Task<file::Reply> UnbufferedWrites::write_in_order(Write write, file::Request wanted, Target target,
                                                   std::string_view borrowed, client::CallContext call) {
  // Earlier writes need the pool too, so this one takes none of it while it waits for them.
  Result<mem::BufChain> data;
  if (!client_.is_dirty(wanted.node) && !has_earlier(write))
    data = pool_.try_alloc_blocks(borrowed.size(), mem::kMaxBlock, mem::Purpose::client);
  std::string kept;
  if (data->empty()) {
    kept = borrowed;
    borrowed = kept;
    if (!co_await await_earlier(write, call)) co_return file::Reply{.status = Status::unavailable};
    if (const Status status = co_await client_.flush(wanted.node, call.cancel); status != Status::ok)
      co_return file::Reply{.status = status};
    data = co_await pool_.alloc_chain(kept.size(), mem::Purpose::client, requests_.token());
    if (!data) co_return file::Reply{.status = Status::io_error};
  }
  if (const Status status = client_.errors().take_for_write({wanted.node.inode, target.handle}); status != Status::ok)
    co_return file::Reply{.status = status};
  mem::copy_payload(pool_.copied(), *data, std::as_bytes(std::span(borrowed)));
  if (target.drops_privileges && client_.may_have_privileges(wanted.node)) {
    if (const Status status = co_await drop_privileges(client_, wanted, call); status != Status::ok)
      co_return file::Reply{.status = status};
  }
  if (target.may_roll_back && !target.appends)
    co_return co_await write_and_record(std::move(wanted), target, *std::move(data), call);
  const std::optional<uint64_t> offset = target.appends ? std::nullopt : std::optional(target.offset);
  co_return co_await client_.write(std::move(wanted), offset, *std::move(data), call);
}

Task<file::Reply> UnbufferedWrites::write_and_record(file::Request wanted, Target target, mem::BufChain data,
                                                     client::CallContext call) {
  file::Reply reply;
  std::optional<Run> run;
  // Only a write within one chunk reports the attributes before it.
  for (uint64_t offset = target.offset; !data.empty() && reply.ok();) {
    uint32_t length = file::bytes_in_chunk(offset, data.size());
    // The client expects a write of whole pages to be aligned in memory too.
    if (target.offset % engine::kPageBytes != 0 && (offset | length) % engine::kPageBytes == 0)
      length -= engine::kPageBytes / 2;
    reply = co_await client_.write(wanted, offset, data.split_front(length), call);
    offset += length;
    if (!reply.ok() || !reply.file.before || !reply.file.after) continue;
    if (!run || run->ctime_after != reply.file.before->ctime) run = Run{.size_before = reply.file.before->size};
    run->ctime_after = reply.file.after->ctime;
    run->size_after = reply.file.after->size;
  }
  if (!reply.ok() && run) failed_runs_[target.handle] = *run;
  co_return reply;
}

void UnbufferedWrites::note_result(const void* request, uint64_t handle, Status status) {
  const auto found = std::ranges::find_if(may_roll_back_, [&](const auto& one) { return one.first == request; });
  if (found == may_roll_back_.end()) return;
  if (status != Status::ok) failed_.emplace(found->second, handle);
  may_roll_back_.erase(found);
}

void UnbufferedWrites::note_xattr_request(pid_t thread) {
  // All threads outside the mount's PID namespace have the number 0.
  if (thread == 0) return;
  std::erase_if(may_roll_back_, [&](const auto& one) { return one.second == thread; });
  failed_.erase(failed_.lower_bound({thread, 0}), failed_.upper_bound({thread, UINT64_MAX}));
}

Task<std::optional<file::op::SetAttributes>> UnbufferedWrites::prepare_truncation(file::Request get_attributes,
                                                                                  pid_t thread, uint64_t handle,
                                                                                  file::AttributeChanges changes,
                                                                                  client::CallContext call) {
  if (!changes.size) co_return file::op::SetAttributes{changes};
  // This is only a fallback: EFAULT rolls back without a failed WRITE, and a failed overwrite has no rollback.
  const bool follows_failure = failed_.erase({thread, handle}) != 0;
  const uint64_t inode = get_attributes.node.file_id();
  if (!co_await await_kernel_queue(inode, call)) co_return std::nullopt;
  if (!co_await await_earlier({next_number_, inode}, call)) co_return std::nullopt;
  if (handle == 0) co_return file::op::SetAttributes{changes};
  const std::optional<bool> is_rollback = co_await is_write_rollback(loop_, thread);
  if (!is_rollback.value_or(follows_failure)) co_return file::op::SetAttributes{changes};
  if (!is_rollback.has_value()) {
    // It may be the program's own ftruncate(), which need not fail if the size stays.
    if (co_await client_.flush(get_attributes.node, call.cancel) != Status::ok) co_return std::nullopt;
    const file::Reply current = co_await client_.call(std::move(get_attributes), call);
    if (current.ok() && current.file.after && current.file.after->size == changes.size)
      co_return file::op::SetAttributes{changes, current.file.after->ctime};
  }
  // What was stored before the run is within size_before, and anything later has changed the ctime.
  const auto found = failed_runs_.find(handle);
  if (found == failed_runs_.end() || found->second.size_before > changes.size) co_return std::nullopt;
  // The kernel has missed another client's truncation.
  if (found->second.size_after < changes.size) co_return std::nullopt;
  co_return file::op::SetAttributes{changes, found->second.ctime_after};
}

}  // namespace cairn::fuse
