#include "gateway/fuse/range_handlers.h"

#include <linux/falloc.h>

#include <cerrno>
#include <span>
#include <string>
#include <utility>

#include "base/assert.h"
#include "engine/geometry.h"
#include "gateway/fuse/request_wait.h"
#include "mem/copy.h"
#include "reactor/backoff.h"

namespace cairn::fuse {
namespace {

constexpr uint64_t kShortCopyBytes = 1 << 20;

bool may_have_holes(const file::Attributes& file) { return file.allocated < file.size; }

// A change of many steps may take any time, so the request's limit counts from the first step that times out.
// `change` must send the same id each time.
template <typename Change>
Task<file::Reply> repeat_while_unavailable(Loop& loop, RequestWait& wait, Change change) {
  const CancelToken cancel = wait.context().cancel;
  file::Reply reply = co_await change(client::CallContext{.cancel = cancel});
  Backoff backoff(loop, {milliseconds(100)}, wait.context().deadline, cancel);
  while (reply.status == file::Status::unavailable && co_await backoff.wait())
    reply = co_await change(client::CallContext{.cancel = cancel});
  co_return reply;
}

// The kernel cuts a long copy a page short of 4 GiB. Its next part must begin with a chunk, to share that chunk.
uint64_t length_of_copy(uint64_t offset, uint64_t length) {
  constexpr uint64_t kLongCopyBytes = uint64_t{1} << 30;
  return length > kLongCopyBytes ? length - (offset + length) % engine::kChunkBytes : length;
}

}  // namespace

Task<file::Reply> RangeHandlers::find_data_or_hole(file::Request wanted, uint64_t offset, bool hole,
                                                   client::CallContext call) {
  if (const file::Status status = co_await mount_.client.flush(wanted.node, call.cancel); status != file::Status::ok)
    co_return file::Reply{.status = status};
  file::Reply reply = co_await mount_.client.call(wanted, call);
  if (!reply.ok()) co_return reply;
  if (may_have_holes(*reply.file.after)) co_return co_await mount_.files.seek(std::move(wanted), offset, hole, call);
  reply.offset = hole ? reply.file.after->size : offset;
  co_return reply;
}

Task<void> RangeHandlers::seek(fuse_req_t request, Position from, bool hole) {
  file::Request wanted = mount_.request_for(request, from.id, file::op::GetAttributes());
  if (!mount_.rely_on_locks(wanted, from.id, from.handle)) co_return mount_.fail(request, file::Status::io_error);
  RequestWait wait(mount_.requests, request);
  file::Reply reply = co_await find_data_or_hole(wanted, from.offset, hole, wait.context());
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  // What the leader takes for a hole may have been written through a mapping.
  const uint64_t begin = hole ? reply.offset : from.offset;
  const uint64_t end = hole ? reply.file.after->size : reply.offset;
  if (begin < end && co_await mount_.cache.write_back(from.id, begin, end - 1)) {
    co_await mount_.cache.await_page_writes(from.id, wait.context().cancel);
    reply = co_await find_data_or_hole(wanted, from.offset, hole, wait.context());
    if (!reply.ok()) co_return mount_.fail(request, reply.status);
  }
  if ((hole ? from.offset : reply.offset) >= reply.file.after->size) {
    ::fuse_reply_err(request, ENXIO);
  } else {
    ::fuse_reply_lseek(request, static_cast<off_t>(reply.offset));
  }
}

Task<void> RangeHandlers::note_growth(file::Reply& reply, PageCache::Tick asked, uint64_t end) {
  ASSERT(reply.ok());
  co_await mount_.refresh(reply, asked, PageCache::Use::pages);
  if (reply.file.after) mount_.cache.note_write(reply.node.file_id(), {*reply.file.after, asked}, end);
}

Task<void> RangeHandlers::allocate(fuse_req_t request, Position from, uint64_t length, int mode) {
  file::Request wanted = mount_.request_for(request, from.id, file::op::GetAttributes());
  if (!mount_.rely_on_locks(wanted, from.id, from.handle)) co_return mount_.fail(request, file::Status::io_error);
  wanted.id = mount_.files.new_id();
  const file::FileClient::Allocation range{.offset = from.offset,
                                           .length = length,
                                           .keeps_size = (mode & FALLOC_FL_KEEP_SIZE) != 0,
                                           .zeroes = (mode & FALLOC_FL_ZERO_RANGE) != 0};
  const auto change = [&](client::CallContext call) {
    return (mode & FALLOC_FL_PUNCH_HOLE) != 0 ? mount_.files.punch_hole(wanted, from.offset, length, call)
                                              : mount_.files.allocate(wanted, range, call);
  };
  RequestWait wait(mount_.requests, request);
  if (const file::Status status = co_await mount_.unbuffered.flush(wanted.node, wait.context());
      status != file::Status::ok)
    co_return mount_.fail(request, status);
  const PageCache::Tick asked = mount_.cache.tick();
  file::Reply reply = co_await repeat_while_unavailable(mount_.files.loop(), wait, change);
  if (reply.ok() && !range.keeps_size) co_await note_growth(reply, asked, from.offset + length);
  mount_.fail(request, reply.status);
}

Task<file::Reply> RangeHandlers::copy_by_reading(file::Request wanted, file::FileClient::CloneRange range,
                                                 client::CallContext call) {
  ASSERT(range.length <= kShortCopyBytes);
  file::Request of_source = wanted;
  of_source.node = range.source;
  mem::BufChain data;
  file::Reply reply = co_await mount_.client.read(std::move(of_source), range.source_offset,
                                                  static_cast<uint32_t>(range.length), data, call);
  if (!reply.ok() || data.empty()) co_return file::Reply{.status = reply.status};
  // It must hold none of the pool while the write waits for more.
  std::string bytes(data.size(), '\0');
  std::span<std::byte> rest = std::as_writable_bytes(std::span(bytes));
  data.for_each([&](std::span<const std::byte> slice) {
    mem::copy_payload(mount_.pool.copied(), rest.first(slice.size()), slice);
    rest = rest.subspan(slice.size());
  });
  data.clear();
  reply = co_await mount_.unbuffered.write(std::move(wanted), {.offset = range.offset}, bytes, call);
  reply.offset = bytes.size();
  co_return reply;
}

Task<void> RangeHandlers::copy_range(fuse_req_t request, Position from, Position to, uint64_t length) {
  file::Request wanted = mount_.request_for(request, to.id, file::op::GetAttributes());
  if (!mount_.rely_on_locks(wanted, from.id, from.handle) || !mount_.rely_on_locks(wanted, to.id, to.handle))
    co_return mount_.fail(request, file::Status::io_error);
  wanted.id = mount_.files.new_id();
  const file::FileClient::CloneRange range{.source = mount_.node_of(from.id),
                                           .source_offset = from.offset,
                                           .offset = to.offset,
                                           .length = length_of_copy(to.offset, length),
                                           .may_be_short = true};
  const auto change = [&](client::CallContext call) { return mount_.files.clone(wanted, range, call); };
  RequestWait wait(mount_.requests, request);
  for (const file::Node node : {range.source, wanted.node}) {
    if (const file::Status status = co_await mount_.unbuffered.flush(node, wait.context()); status != file::Status::ok)
      co_return mount_.fail(request, status);
  }
  file::Reply reply =
      co_await mount_.client.call(mount_.request_for(request, from.id, file::op::GetAttributes()), wait.context());
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  const PageCache::Tick asked = mount_.cache.tick();
  const bool reads = length <= kShortCopyBytes && !may_have_holes(*reply.file.after);
  reply = co_await (reads ? copy_by_reading(wanted, range, wait.context())
                          : repeat_while_unavailable(mount_.files.loop(), wait, change));
  if (!reply.ok()) co_return mount_.fail(request, reply.status);
  const uint64_t copied = reply.offset;
  ASSERT(copied <= length);
  if (copied > 0) co_await note_growth(reply, asked, to.offset + copied);
  ::fuse_reply_write(request, copied);
}

}  // namespace cairn::fuse
