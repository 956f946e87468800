// The part of Handlers for lseek(), fallocate() and copy_file_range().
//
// The kernel holds the inode's lock during each, but no page lock. It writes back and drops the pages of a range that
// changes. Before a seek it does neither.
//
// Requests that bypass CachingClient recall this mount's own leases, so small files without holes avoid them.
#include <linux/falloc.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <span>
#include <string>
#include <utility>

#include "base/assert.h"
#include "engine/geometry.h"
#include "gateway/fuse/handlers.h"
#include "mem/copy.h"

namespace cairn::fuse {
namespace {

constexpr uint64_t kShortCopyBytes = 1 << 20;

bool may_have_holes(const file::Attributes& file) { return file.allocated < file.size; }

// A change of many steps may take any time, so the request's limit counts from the first step that times out.
// `change` must send the same id each time.
template <typename Change>
Task<file::Reply> repeat_while_unavailable(Loop& loop, RequestWait& wait, Change change) {
  const CancelToken cancel = wait.context().cancel;
  for (Time limit = Time::never();;) {
    file::Reply reply = co_await change(client::CallContext{.cancel = cancel});
    limit = std::min(limit, wait.context().deadline);
    if (reply.status != file::Status::unavailable || loop.now() >= limit) co_return reply;
    if (!co_await loop.sleep(milliseconds(100), cancel)) co_return reply;
  }
}

// The kernel cuts a long copy a page short of 4 GiB. Its next part must begin with a chunk, to share that chunk.
uint64_t length_of_copy(uint64_t offset, uint64_t length) {
  constexpr uint64_t kLongCopyBytes = uint64_t{1} << 30;
  return length > kLongCopyBytes ? length - (offset + length) % engine::kChunkBytes : length;
}

}  // namespace

void Handlers::add_range_operations(fuse_lowlevel_ops& table) {
  table.lseek = [](fuse_req_t request, fuse_ino_t id, off_t offset, int whence, fuse_file_info* info) {
    if (whence != SEEK_DATA && whence != SEEK_HOLE) return fail(request, file::Status::invalid);
    start(request, &Handlers::seek, Position{id, info->fh, static_cast<uint64_t>(offset)}, whence == SEEK_HOLE);
  };
  table.fallocate = [](fuse_req_t request, fuse_ino_t id, int mode, off_t offset, off_t length, fuse_file_info* info) {
    if ((mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0)
      return fail(request, file::Status::unsupported);
    start(request, &Handlers::allocate, Position{id, info->fh, static_cast<uint64_t>(offset)},
          static_cast<uint64_t>(length), mode);
  };
  table.copy_file_range = [](fuse_req_t request, fuse_ino_t source, off_t source_offset, fuse_file_info* source_info,
                             fuse_ino_t id, off_t offset, fuse_file_info* info, size_t length, int flags) {
    if (flags != 0 || length == 0) return fail(request, file::Status::invalid);
    start(request, &Handlers::copy_range, Position{source, source_info->fh, static_cast<uint64_t>(source_offset)},
          Position{id, info->fh, static_cast<uint64_t>(offset)}, length);
  };
}

Task<file::Reply> Handlers::find_data_or_hole(file::Request wanted, uint64_t offset, bool hole,
                                              client::CallContext call) {
  if (const file::Status status = co_await client_.flush(wanted.node, call.cancel); status != file::Status::ok)
    co_return file::Reply{.status = status};
  file::Reply reply = co_await client_.call(wanted, call);
  if (!reply.ok()) co_return reply;
  if (may_have_holes(*reply.file.after)) co_return co_await files_.seek(std::move(wanted), offset, hole, call);
  reply.offset = hole ? reply.file.after->size : offset;
  co_return reply;
}

Task<void> Handlers::seek(fuse_req_t request, Position from, bool hole) {
  file::Request wanted = request_for(request, from.id, file::op::GetAttributes());
  if (!rely_on_locks(wanted, from.id, from.handle)) co_return fail(request, file::Status::io_error);
  RequestWait wait(requests_, request);
  file::Reply reply = co_await find_data_or_hole(wanted, from.offset, hole, wait.context());
  if (!reply.ok()) co_return fail(request, reply.status);
  // What the leader takes for a hole may have been written through a mapping.
  const uint64_t begin = hole ? reply.offset : from.offset;
  const uint64_t end = hole ? reply.file.after->size : reply.offset;
  if (begin < end && co_await cache_.write_back(from.id, begin, end - 1)) {
    co_await cache_.await_page_writes(from.id, wait.context().cancel);
    reply = co_await find_data_or_hole(wanted, from.offset, hole, wait.context());
    if (!reply.ok()) co_return fail(request, reply.status);
  }
  if ((hole ? from.offset : reply.offset) >= reply.file.after->size) {
    ::fuse_reply_err(request, ENXIO);
  } else {
    ::fuse_reply_lseek(request, static_cast<off_t>(reply.offset));
  }
}

Task<void> Handlers::note_growth(file::Reply& reply, PageCache::Tick asked, uint64_t end) {
  ASSERT(reply.ok());
  co_await refresh(reply, asked, PageCache::Use::pages);
  if (reply.file.after) cache_.note_write(reply.node.file_id(), {*reply.file.after, asked}, end);
}

Task<void> Handlers::allocate(fuse_req_t request, Position from, uint64_t length, int mode) {
  file::Request wanted = request_for(request, from.id, file::op::GetAttributes());
  if (!rely_on_locks(wanted, from.id, from.handle)) co_return fail(request, file::Status::io_error);
  wanted.id = files_.new_id();
  const file::FileClient::Allocation range{.offset = from.offset,
                                           .length = length,
                                           .keeps_size = (mode & FALLOC_FL_KEEP_SIZE) != 0,
                                           .zeroes = (mode & FALLOC_FL_ZERO_RANGE) != 0};
  const auto change = [&](client::CallContext call) {
    return (mode & FALLOC_FL_PUNCH_HOLE) != 0 ? files_.punch_hole(wanted, from.offset, length, call)
                                              : files_.allocate(wanted, range, call);
  };
  RequestWait wait(requests_, request);
  if (const file::Status status = co_await unbuffered_.flush(wanted.node, wait.context()); status != file::Status::ok)
    co_return fail(request, status);
  const PageCache::Tick asked = cache_.tick();
  file::Reply reply = co_await repeat_while_unavailable(files_.loop(), wait, change);
  if (reply.ok() && !range.keeps_size) co_await note_growth(reply, asked, from.offset + length);
  fail(request, reply.status);
}

Task<file::Reply> Handlers::copy_by_reading(file::Request wanted, file::FileClient::CloneRange range,
                                            client::CallContext call) {
  ASSERT(range.length <= kShortCopyBytes);
  file::Request of_source = wanted;
  of_source.node = range.source;
  mem::BufChain data;
  file::Reply reply =
      co_await client_.read(std::move(of_source), range.source_offset, static_cast<uint32_t>(range.length), data, call);
  if (!reply.ok() || data.empty()) co_return file::Reply{.status = reply.status};
  // It must hold none of the pool while the write waits for more.
  std::string bytes(data.size(), '\0');
  std::span<std::byte> rest = std::as_writable_bytes(std::span(bytes));
  data.for_each([&](std::span<const std::byte> slice) {
    mem::copy_payload(pool_.copied(), rest.first(slice.size()), slice);
    rest = rest.subspan(slice.size());
  });
  data.clear();
  reply = co_await unbuffered_.write(std::move(wanted), {.offset = range.offset}, bytes, call);
  reply.offset = bytes.size();
  co_return reply;
}

Task<void> Handlers::copy_range(fuse_req_t request, Position from, Position to, uint64_t length) {
  file::Request wanted = request_for(request, to.id, file::op::GetAttributes());
  if (!rely_on_locks(wanted, from.id, from.handle) || !rely_on_locks(wanted, to.id, to.handle))
    co_return fail(request, file::Status::io_error);
  wanted.id = files_.new_id();
  const file::FileClient::CloneRange range{.source = node_of(from.id),
                                           .source_offset = from.offset,
                                           .offset = to.offset,
                                           .length = length_of_copy(to.offset, length),
                                           .may_be_short = true};
  const auto change = [&](client::CallContext call) { return files_.clone(wanted, range, call); };
  RequestWait wait(requests_, request);
  for (const file::Node node : {range.source, wanted.node}) {
    if (const file::Status status = co_await unbuffered_.flush(node, wait.context()); status != file::Status::ok)
      co_return fail(request, status);
  }
  file::Reply reply = co_await client_.call(request_for(request, from.id, file::op::GetAttributes()), wait.context());
  if (!reply.ok()) co_return fail(request, reply.status);
  const PageCache::Tick asked = cache_.tick();
  const bool reads = length <= kShortCopyBytes && !may_have_holes(*reply.file.after);
  reply = co_await (reads ? copy_by_reading(wanted, range, wait.context())
                          : repeat_while_unavailable(files_.loop(), wait, change));
  if (!reply.ok()) co_return fail(request, reply.status);
  const uint64_t copied = reply.offset;
  ASSERT(copied <= length);
  if (copied > 0) co_await note_growth(reply, asked, to.offset + copied);
  ::fuse_reply_write(request, copied);
}

}  // namespace cairn::fuse
