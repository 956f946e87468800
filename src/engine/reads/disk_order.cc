#include "engine/reads/disk_order.h"

#include <algorithm>
#include <utility>

#include "base/units.h"
#include "engine/journal/journal.h"

namespace cairn::engine {
namespace {

constexpr uint64_t kMaxMergedReadBytes = kMiB;
constexpr uint64_t kMaxBridgedGapBytes = uint64_t{2} * kUnitBytes;

struct PieceAddress {
  uint64_t offset = 0;
  size_t memory_offset = 0;
  size_t size = 0;
  auto operator<=>(const PieceAddress&) const = default;
};

}  // namespace

std::vector<DeviceRead> reads_in_disk_order(const ShardLayout& layout, const ReadPlan& plan,
                                            const mem::BufChain& memory, const mem::Buf& scratch) {
  std::vector<PieceAddress> pieces;
  pieces.reserve(plan.pieces.size());
  for (const ReadPiece& piece : plan.pieces) {
    if (piece.source != ReadPiece::Source::device && piece.source != ReadPiece::Source::journal) continue;
    const uint64_t offset = piece.source == ReadPiece::Source::device ? layout.page_offset(piece.home)
                                                                      : Journal::device_offset(layout, piece.lsn);
    pieces.push_back({offset, size_t{piece.crc_at} * kPageBytes, size_t{piece.pages} * kPageBytes});
  }
  std::ranges::sort(pieces);

  std::vector<DeviceRead> reads;
  uint64_t end = 0;
  // No two gaps of a request share memory, because the layers below may verify checksums of their own in it.
  size_t scratch_used = 0;
  for (const PieceAddress& piece : pieces) {
    const uint64_t max_gap = std::min<uint64_t>(kMaxBridgedGapBytes, scratch.size() - scratch_used);
    if (reads.empty() || piece.offset < end || piece.offset - end > max_gap ||
        piece.offset + piece.size - reads.back().offset > kMaxMergedReadBytes) {
      reads.push_back({piece.offset, {}});
      scratch_used = 0;
    } else if (piece.offset > end) {
      reads.back().memory.append(scratch.slice(scratch_used, piece.offset - end));
      scratch_used += piece.offset - end;
    }
    reads.back().memory.append(memory.slice(piece.memory_offset, piece.size));
    end = piece.offset + piece.size;
  }
  return reads;
}

}  // namespace cairn::engine
