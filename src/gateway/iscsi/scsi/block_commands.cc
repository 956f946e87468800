// Reading, writing and comparing (SBC-3 section 5). admit() has checked that the extent is within the medium.
#include <algorithm>
#include <utility>

#include "base/mismatch.h"
#include "gateway/iscsi/scsi/chains.h"
#include "gateway/iscsi/scsi/command.h"
#include "mem/compare.h"

namespace cairn::scsi {
namespace {

block::Range bytes_of(const Call& call) {
  const Extent extent = extent_of(call.cdb);
  const uint64_t block = call.volume->info().block_bytes;
  return {extent.lba * block, extent.blocks * block};
}

Sense miscompare(size_t offset) {
  Sense sense = kMiscompare;
  sense.information = static_cast<uint32_t>(offset);
  return sense;
}

// Reads in pieces of at most a transfer, only to see that it can be read.
Task<Reply> look_at(Call& call, block::Range range) {
  while (range.length > 0) {
    const auto n = static_cast<uint32_t>(std::min<uint64_t>(range.length, block::Volume::kMaxTransfer));
    CO_TRY(co_await take_turn(call, *call.volume, n));
    if (!may_use(call.nexus, *call.volume, Access::reads)) co_return Status::reservation_conflict;
    CO_TRY(co_await call.volume->read(range.offset, n, call.context));
    range.offset += n;
    range.length -= n;
  }
  co_return Reply();
}

}  // namespace

Task<Reply> read(Call& call) {
  const block::Range range = bytes_of(call);
  if (range.length > block::Volume::kMaxTransfer) co_return invalid_field(call.cdb.opcode() == 0x28 ? 7 : 10);
  if (range.length == 0) co_return Reply();
  CO_TRY(auto data, co_await call.volume->read(range.offset, static_cast<uint32_t>(range.length), call.context));
  co_return Reply(std::move(data));
}

Task<Reply> write(Call& call) {
  if (call.data_out.empty()) co_return Reply();
  CO_TRY(co_await call.volume->write(bytes_of(call).offset, std::move(call.data_out), call.context));
  co_return Reply();
}

Task<Reply> write_and_verify(Call& call) {
  if (call.data_out.empty()) co_return Reply();
  const uint64_t offset = bytes_of(call).offset;
  const auto length = static_cast<uint32_t>(call.data_out.size());
  const bool compares = (call.cdb.u8(1) & 0x06) != 0;
  mem::BufChain data = compares ? call.data_out : mem::BufChain();
  CO_TRY(co_await call.volume->write(offset, std::move(call.data_out), call.context));
  move_to_heap(call.pool, data);
  CO_TRY(const auto there, co_await call.volume->read(offset, length, call.context));
  if (!compares) co_return Reply();
  if (const auto at = mem::first_difference(data, there)) co_return miscompare(*at);
  co_return Reply();
}

Task<Reply> verify(Call& call) {
  const block::Range range = bytes_of(call);
  const unsigned compared = call.cdb.u8(1) >> 1 & 3;
  if (compared == 2) co_return invalid_field(1);
  if (compared == 0) co_return co_await look_at(call, range);
  move_to_heap(call.pool, call.data_out);
  // All blocks against theirs, or each against the same one.
  uint64_t done = 0;
  while (done < range.length) {
    const uint64_t n = compared == 1 ? range.length : call.data_out.size();
    CO_TRY(co_await take_turn(call, *call.volume, n));
    if (!may_use(call.nexus, *call.volume, Access::reads)) co_return Status::reservation_conflict;
    CO_TRY(const auto there, co_await call.volume->read(range.offset + done, static_cast<uint32_t>(n), call.context));
    if (const auto at = mem::first_difference(call.data_out, there)) co_return miscompare(done + *at);
    done += n;
  }
  co_return Reply();
}

// What is acknowledged is on stable storage, and nothing is gained by fetching ahead: the engine's cache does that.
Task<Reply> check_range(Call&) { co_return Reply(); }

Task<Reply> compare_and_write(Call& call) {
  if (call.data_out.empty()) co_return Reply();
  const size_t half = call.data_out.size() / 2;
  const uint64_t offset = bytes_of(call).offset;
  constexpr uint64_t kBoundary = block::Volume::kAtomicBoundary;
  if (offset / kBoundary != (offset + half - 1) / kBoundary) co_return invalid_field(13);
  mem::BufChain expected = call.data_out.split_front(half);
  const auto written =
      co_await call.volume->compare_and_write(offset, std::move(expected), std::move(call.data_out), call.context);
  if (written) co_return Reply();
  if (written.code() != Errc::condition_failed) co_return written.error();
  co_return miscompare(mismatch_at(written).value_or(0));
}

// By compare-and-write, so that nobody's write in between is lost.
Task<Reply> or_write(Call& call) {
  uint64_t offset = bytes_of(call).offset;
  move_to_heap(call.pool, call.data_out);
  while (!call.data_out.empty()) {
    const uint64_t to_boundary = block::Volume::kAtomicBoundary - offset % block::Volume::kAtomicBoundary;
    const auto n = static_cast<uint32_t>(std::min<uint64_t>(to_boundary, call.data_out.size()));
    const mem::BufChain mask = call.data_out.split_front(n);
    for (;;) {
      CO_TRY(auto before, co_await call.volume->read(offset, n, call.context));
      CO_TRY(auto update, co_await bitwise_or(call.pool, std::move(before), mask, call.context.cancel));
      if (!may_use(call.nexus, *call.volume, Access::writes)) co_return Status::reservation_conflict;
      const auto written = co_await call.volume->compare_and_write(offset, std::move(update.before),
                                                                   std::move(update.after), call.context);
      if (written) break;
      if (written.code() != Errc::condition_failed) co_return written.error();
    }
    offset += n;
  }
  co_return Reply();
}

Task<Reply> read_capacity_10(Call& call) {
  const block::VolumeInfo& info = call.volume->info();
  Parameters out;
  // All ones: ask READ CAPACITY(16).
  out.u32(static_cast<uint32_t>(std::min<uint64_t>(info.blocks() - 1, UINT32_MAX))).u32(info.block_bytes);
  co_return Reply(std::move(out), 8);
}

Task<Reply> read_capacity_16(Call& call) {
  const block::VolumeInfo& info = call.volume->info();
  const unsigned blocks_per_page_log2 = info.block_bytes == 512 ? 3 : 0;
  Parameters out;
  out.u64(info.blocks() - 1).u32(info.block_bytes).u8(0).u8(blocks_per_page_log2);
  out.u8(0x80 | 0x40).u8(0);  // thin, and what is discarded reads as zeroes
  out.zeroes(16);
  co_return Reply(std::move(out), call.cdb.u32(10));
}

}  // namespace cairn::scsi
