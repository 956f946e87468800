// Space: WRITE SAME, UNMAP, GET LBA STATUS (SBC-3 sections 4.7 and 5).
#include <algorithm>
#include <utility>
#include <vector>

#include "gateway/iscsi/scsi/chains.h"
#include "gateway/iscsi/scsi/command.h"
#include "gateway/iscsi/scsi/limits.h"
#include "mem/compare.h"

namespace cairn::scsi {
namespace {

constexpr size_t kUnmapHeader = 8;
constexpr size_t kUnmapDescriptor = 16;
// As much as one GET LBA STATUS looks at: who wants to know more goes on behind it.
constexpr uint64_t kMaxLookedAt = 16 * 1024 * 1024;
// The same where that much is empty. Not at once: so far a look asks every group, which is too dear where data lies
// close. And no farther: QEMU takes 2 GiB of an answer at most.
constexpr uint64_t kMaxLookedAtInHole = uint64_t{4} << 30;
constexpr uint32_t kPatternPiece = 1024 * 1024;

}  // namespace

Task<Reply> write_same(Call& call) {
  const Extent extent = extent_of(call.cdb);
  const uint32_t block = call.volume->info().block_bytes;
  const size_t length_field = call.cdb.opcode() == 0x41 ? 7 : 10;
  block::Range range{.offset = extent.lba * block, .length = uint64_t{extent.blocks} * block};
  if (extent.blocks == 0 || extent.blocks > kMaxWriteSameBlocks)
    co_return invalid_field(static_cast<uint16_t>(length_field));
  if ((call.cdb.u8(1) & 0x10) != 0) co_return invalid_field(1);  // ANCHOR
  const bool discard = (call.cdb.u8(1) & 0x08) != 0;
  if (mem::is_zero(call.data_out)) {
    call.data_out.clear();
    CO_TRY(co_await (discard ? call.volume->discard(range, call.context) : call.volume->zero(range, call.context)));
    co_return Reply();
  }
  move_to_heap(call.pool, call.data_out);
  while (range.length > 0) {
    const uint64_t n = std::min<uint64_t>(range.length, kPatternPiece);
    CO_TRY(co_await take_turn(call, *call.volume, n));
    // Anew each time: who waits for a turn holds no memory.
    CO_TRY(mem::BufChain pattern, co_await repeat(call.pool, call.data_out, n, call.context.cancel));
    if (!may_use(call.nexus, *call.volume, Access::writes)) co_return Status::reservation_conflict;
    CO_TRY(co_await call.volume->write(range.offset, std::move(pattern), call.context));
    range.offset += n;
    range.length -= n;
  }
  co_return Reply();
}

Task<Reply> unmap(Call& call) {
  if (call.data_out.empty()) co_return Reply();
  if ((call.cdb.u8(1) & 1) != 0) co_return invalid_field(1);  // ANCHOR
  std::vector<uint8_t> list(call.data_out.size());
  call.data_out.copy_metadata_to(std::as_writable_bytes(std::span(list)));
  call.data_out.clear();
  if (list.size() < kUnmapHeader) co_return kParameterListLength;
  const size_t bytes = std::min<size_t>(load_be<2>(list, 2), list.size() - kUnmapHeader);
  const size_t count = bytes / kUnmapDescriptor;
  if (count > kMaxUnmapDescriptors) co_return kInvalidParameter;
  const block::VolumeInfo info = call.volume->info();
  std::vector<block::Range> ranges;
  uint32_t blocks_left = kMaxUnmapBlocks;
  for (size_t i = 0; i < count; ++i) {
    const size_t at = kUnmapHeader + i * kUnmapDescriptor;
    const uint64_t lba = load_be<8>(list, at);
    const uint32_t blocks = load_be<4>(list, at + 8);
    if (lba > info.blocks() || blocks > info.blocks() - lba) co_return kOutOfRange;
    const block::Range range{.offset = lba * info.block_bytes, .length = uint64_t{blocks} * info.block_bytes};
    if (blocks > blocks_left) co_return kInvalidParameter;
    blocks_left -= blocks;
    if (blocks > 0) ranges.push_back(range);
  }
  for (const block::Range& range : ranges) {
    if (!may_use(call.nexus, *call.volume, Access::writes)) co_return Status::reservation_conflict;
    CO_TRY(co_await call.volume->discard(range, call.context));
  }
  co_return Reply();
}

Task<Reply> get_lba_status(Call& call) {
  const block::VolumeInfo info = call.volume->info();
  const uint64_t block = info.block_bytes;
  const uint64_t lba = call.cdb.u64(2);
  const uint32_t allocation_length = call.cdb.u32(10);
  if (lba >= info.blocks()) co_return kOutOfRange;
  if (allocation_length < 24) co_return invalid_field(10);
  const uint64_t rest = info.bytes - lba * block;
  block::Range range{.offset = lba * block, .length = std::min(rest, kMaxLookedAt)};
  CO_TRY(auto mapped, co_await call.volume->mapped(range, call.context));
  if (mapped.empty() && range.length < rest) {
    const block::Range wider{.offset = range.offset, .length = std::min(rest, kMaxLookedAtInHole)};
    // If a group is away, the short answer is still true.
    if (auto more = co_await call.volume->mapped(wider, call.context)) {
      range = wider;
      mapped = *std::move(more);
    }
  }

  Parameters out;
  out.u32(0).u32(0);
  constexpr unsigned kMapped = 0;
  constexpr unsigned kDeallocated = 1;
  const auto put = [&](uint64_t from, uint64_t to, unsigned status) {
    if (from == to || out.size() + 16 > allocation_length) return;
    out.u64(from / block).u32(static_cast<uint32_t>((to - from) / block)).u8(status).zeroes(3);
  };
  uint64_t at = range.offset;
  for (const block::Range& data : mapped) {
    put(at, data.offset, kDeallocated);
    put(data.offset, data.end(), kMapped);
    at = data.end();
  }
  put(at, range.end(), kDeallocated);
  out.set_length_u32(0);
  co_return Reply(std::move(out), allocation_length);
}

}  // namespace cairn::scsi
