// What a group does to its chunks. Each call is one entry of the log, made under latches on the pages that it touches.
#include <algorithm>
#include <cstring>
#include <utility>

#include "base/mismatch.h"
#include "engine/geometry.h"
#include "engine/overload.h"
#include "mem/compare.h"
#include "reactor/renewed_deadline.h"
#include "replica/group.h"
#include "replica/groups/page_fit.h"

namespace cairn::replica {
namespace {

using engine::ChunkId;
using engine::Entry;
using engine::EntryKind;
using engine::Extent;
using engine::kPageBytes;
using Hold = PageLatches::Hold;
using Mode = PageLatches::Mode;

Entry chunk_entry(EntryKind kind, ChunkId chunk, Extent range = {}) {
  Entry entry;
  entry.kind = kind;
  entry.chunk = chunk;
  entry.offset = range.offset;
  entry.length = range.length;
  return entry;
}

Result<void> check_range(uint64_t offset, uint64_t length) {
  if (length == 0) return Error(Errc::invalid_argument, "the length is zero");
  if (offset + length > engine::kChunkBytes)
    return Error(Errc::invalid_argument, "the range extends beyond the 4 MiB of a chunk");
  return {};
}

// Each write in a chain of latches may wait for a busy disk. One that is far behind is refused while its group makes
// progress, so that its sender learns the outcome in time.
Task<Result<void>> wait_for_latch(const Group* group, Loop* loop, Hold* hold, CancelToken cancel) {
  const auto applied = group->shard().applied_index(group->id());
  RenewedDeadline until(*loop, engine::kOverloadedWriteWait, Time::never(), cancel,
                        [&] { return !group->serves_here() || group->shard().applied_index(group->id()) == applied; });
  Result<void> granted = co_await hold->wait(until.token());
  if (granted || cancel.cancelled()) co_return granted;
  co_return engine::overload_error();
}

}  // namespace

Task<Result<void>> Group::change(Entry entry, WriteContext write) {
  const UnderWay under_way(*this);
  CO_TRY(begin_write(&write));
  const Extent pages = entry.extents.empty()
                           ? Extent{entry.offset, entry.length}
                           : Extent{entry.offset, entry.extents.back().end() - entry.extents.front().offset};
  Hold hold(latches_, entry.chunk, pages, Mode::change);
  const bool frees = entry.kind == EntryKind::chunk_delete;
  if (frees && !hold.granted()) CO_TRY(co_await hold.wait(write.cancel));
  if (!hold.granted()) CO_TRY(co_await wait_for_latch(this, &context_.loop, &hold, write.cancel));
  co_return co_await propose(std::move(entry), frees ? mem::Purpose::internal : mem::Purpose::client, write);
}

Task<Result<void>> Group::chunk_write(ChunkId chunk, uint32_t offset, mem::BufChain data, WriteContext write) {
  Entry entry = chunk_entry(EntryKind::chunk_write, chunk, {offset, static_cast<uint32_t>(data.size())});
  entry.payload = std::move(data);
  return change(std::move(entry), write);
}

Task<Result<void>> Group::chunk_scatter(ChunkId chunk, std::vector<Extent> extents, mem::BufChain data,
                                        WriteContext write) {
  const uint32_t first = extents.empty() ? 0 : extents.front().offset;
  Entry entry = chunk_entry(EntryKind::chunk_scatter, chunk, {first, static_cast<uint32_t>(data.size())});
  entry.extents = std::move(extents);
  entry.payload = std::move(data);
  return change(std::move(entry), write);
}

Task<Result<void>> Group::chunk_discard(ChunkId chunk, Extent range, WriteContext write) {
  CO_TRY(check_range(range.offset, range.length));
  const auto first = static_cast<uint32_t>(engine::round_up(range.offset, kPageBytes));
  const uint32_t end = range.end() / kPageBytes * kPageBytes;
  if (first >= end) co_return Result<void>{};
  co_return co_await change(chunk_entry(EntryKind::chunk_discard, chunk, {first, end - first}), write);
}

Task<Result<void>> Group::chunk_delete(ChunkId chunk, WriteContext write) {
  return change(chunk_entry(EntryKind::chunk_delete, chunk), write);
}

Task<Result<void>> Group::chunk_clone(ChunkId source, ChunkId chunk, CloneTo where, WriteContext write) {
  if (where == CloneTo::any && source.is_zero()) {
    // To the engine, the clone of a chunk that doesn't exist is empty. No chunk has this id.
    Entry entry = chunk_entry(EntryKind::chunk_clone, chunk);
    entry.source = control::VersionedChunk{}.id();
    co_return co_await change(std::move(entry), write);
  }
  if (where == CloneTo::any) co_return co_await chunk_clone_range(source, {}, chunk, 0, write);
  const UnderWay under_way(*this);
  CloneGate::Pass cloning(clones_);
  CO_TRY(co_await cloning.begin(write.cancel));
  CO_TRY(begin_write(&write));
  // Alone: what somebody writes to the new chunk after this one was found absent must not be replaced.
  Hold hold(latches_, chunk, {}, Mode::alone);
  if (!hold.granted()) CO_TRY(co_await wait_for_latch(this, &context_.loop, &hold, write.cancel));
  CO_TRY(co_await before_read(write.cancel));  // both refusals are reads
  CO_TRY(check_owner(chunk));
  if (context_.shard.stat(chunk)) co_return Error(Errc::already_exists, "the chunk already exists");
  if (!context_.shard.stat(source)) co_return Error(Errc::not_found, "the source chunk of the clone does not exist");
  Entry entry = chunk_entry(EntryKind::chunk_clone, chunk);
  entry.source = source;
  co_return co_await propose(std::move(entry), mem::Purpose::client, write);
}

Task<Result<void>> Group::chunk_clone_range(ChunkId source, Extent range, ChunkId chunk, uint32_t offset,
                                            WriteContext write) {
  const UnderWay under_way(*this);
  CloneGate::Pass cloning(clones_);
  CO_TRY(co_await cloning.begin(write.cancel));
  CO_TRY(begin_write(&write));
  CO_TRY(co_await before_read(write.cancel));  // not_found is a read
  CO_TRY(check_owner(chunk));
  if (!context_.shard.stat(source)) co_return Error(Errc::not_found, "the source chunk of the clone does not exist");
  Entry entry = chunk_entry(EntryKind::chunk_clone, chunk, {offset, range.length});
  entry.source = source;
  entry.source_offset = range.offset;
  co_return co_await change(std::move(entry), write);
}

Task<Result<void>> Group::chunk_update(ChunkId chunk, uint32_t offset, mem::BufChain data, WriteContext write) {
  CO_TRY(check_range(offset, data.size()));
  const UnderWay under_way(*this);
  CO_TRY(begin_write(&write));
  Hold hold(latches_, chunk, {offset, static_cast<uint32_t>(data.size())}, Mode::alone);
  if (!hold.granted()) CO_TRY(co_await wait_for_latch(this, &context_.loop, &hold, write.cancel));
  co_return co_await write_bytes(chunk, offset, std::move(data), write);
}

Task<Result<void>> Group::chunk_compare_and_write(ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                                  mem::BufChain data, WriteContext write) {
  CO_TRY(check_range(offset, data.size()));
  if (expected.size() != data.size()) {
    co_return Error(Errc::invalid_argument, "the compare data and the write data differ in length");
  }
  const UnderWay under_way(*this);
  CO_TRY(begin_write(&write));
  const Extent range{offset, static_cast<uint32_t>(data.size())};
  Hold hold(latches_, chunk, range, Mode::alone);
  if (!hold.granted()) CO_TRY(co_await wait_for_latch(this, &context_.loop, &hold, write.cancel));
  {
    CO_TRY(const mem::BufChain found, co_await read_for_write(chunk, range, write.cancel));
    if (const auto at = mem::first_difference(expected, found)) {
      co_return mismatch_error(*at);
    }
  }
  co_return co_await write_bytes(chunk, offset, std::move(data), write);
}

// A chunk that doesn't exist reads as one without bytes.
Task<Result<mem::BufChain>> Group::read_for_write(ChunkId chunk, Extent range, CancelToken cancel) {
  if (!log_->may_read()) CO_TRY(co_await before_read(cancel));
  CO_TRY(check_owner(chunk));
  const uint64_t began = tenure();
  auto found =
      checked(co_await context_.shard.read(chunk, range.offset, range.length, cancel, mem::Purpose::request), began);
  if (found.code() == Errc::not_found) co_return mem::BufChain();
  if (found.code() == Errc::corrupt) co_return co_await redirect_write(chunk, {}, std::move(found).error());
  co_return found;
}

Task<Result<void>> Group::write_bytes(ChunkId chunk, uint32_t offset, mem::BufChain data, const WriteContext& write) {
  CO_TRY(co_await edits_.take(1, write.cancel));
  auto pages = co_await whole_pages(chunk, offset, std::move(data), write.cancel);
  edits_.give();
  if (!pages) co_return std::move(pages).error();
  const uint32_t head = offset % kPageBytes;
  Entry entry = chunk_entry(EntryKind::chunk_write, chunk, {offset - head, static_cast<uint32_t>(pages->size())});
  entry.payload = *std::move(pages);
  co_return co_await propose(std::move(entry), mem::Purpose::client, write);
}

// The pages that the data touches, with what the chunk has around it.
Task<Result<mem::BufChain>> Group::whole_pages(ChunkId chunk, uint32_t offset, mem::BufChain data, CancelToken cancel) {
  const uint32_t head = offset % kPageBytes;
  const auto end = static_cast<uint32_t>(offset + data.size());
  const auto stat = context_.shard.stat(chunk);
  mem::BufChain before;
  mem::BufChain behind;
  if (head > 0) {
    CO_TRY(before, co_await read_for_write(chunk, {offset - head, head}, cancel));
  }
  if (end % kPageBytes != 0 && stat && end < stat->size) {
    CO_TRY(behind, co_await read_for_write(chunk, {end, kPageBytes - end % kPageBytes}, cancel));
  }
  co_return co_await fit_into_pages(context_.shard.pool(), head, std::move(before), std::move(data), std::move(behind),
                                    cancel);
}

// Within one page.
Task<Result<void>> Group::zero_part(ChunkId chunk, Extent range, const WriteContext& write) {
  CO_TRY(mem::Buf zeroes, co_await context_.shard.pool().alloc(range.length, mem::Purpose::request, write.cancel));
  std::memset(zeroes.writable(), 0, zeroes.size());
  co_return co_await write_bytes(chunk, range.offset, std::move(zeroes), write);
}

Task<Result<void>> Group::chunk_zero(ChunkId chunk, Extent range, WriteContext write) {
  CO_TRY(check_range(range.offset, range.length));
  const bool in_one_page = range.offset / kPageBytes == (range.end() - 1) / kPageBytes;
  if (write.tag.is_set() && !in_one_page && (range.offset | range.length) % kPageBytes != 0) {
    co_return Error(Errc::invalid_argument, "a tagged write of zeroes must be whole pages or part of one page");
  }
  const UnderWay under_way(*this);
  CO_TRY(begin_write(&write));
  Hold hold(latches_, chunk, range, Mode::alone);
  if (!hold.granted()) CO_TRY(co_await wait_for_latch(this, &context_.loop, &hold, write.cancel));
  const uint32_t end = range.end();
  const auto first = std::min(end, static_cast<uint32_t>(engine::round_up(range.offset, kPageBytes)));
  if (range.offset < first) CO_TRY(co_await zero_part(chunk, {range.offset, first - range.offset}, write));
  // The last page is zeroed whole when the chunk has nothing behind the range.
  const auto stat = context_.shard.stat(chunk);
  const uint32_t last = stat && end < stat->size ? std::max(first, end / kPageBytes * kPageBytes) : end;
  if (first < last) {
    CO_TRY(co_await propose(chunk_entry(EntryKind::chunk_zero, chunk, {first, last - first}), mem::Purpose::client,
                            write));
  }
  if (last < end) CO_TRY(co_await zero_part(chunk, {last, end - last}, write));
  co_return Result<void>{};
}

}  // namespace cairn::replica
