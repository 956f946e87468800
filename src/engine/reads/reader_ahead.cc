// Reading ahead of clients that read in order.
#include <algorithm>

#include "engine/reads/disk_order.h"
#include "engine/reads/reader.h"
#include "reactor/deadline.h"

namespace cairn::engine {
namespace {

// Of one reading: the first of them is soon there.
constexpr uint32_t kPieceBytes = 4 * kUnitBytes;
// Of all streams together. Beyond it streams wait for the device themselves.
constexpr size_t kMostPieces = 16;
// Up to this many seeks in a chunk, ordinary read-ahead does as well as a sweep.
constexpr uint32_t kMaxSeeksWithoutSweep = 4;

}  // namespace

uint32_t Reader::sweep_bytes() const {
  if (state_.options.read_ahead_bytes == 0 || state_.context.device.is_solid_state()) return 0;
  // What a sweep has read must stay in the cache until the client asks for it.
  return static_cast<uint32_t>(std::min<uint64_t>(kChunkBytes, state_.options.cache_bytes / 8 / kMiB * kMiB));
}

bool Reader::needs_sweep(ChunkId id, const Chunk& chunk) const {
  return is_versioned(id) && sweep_bytes() > 0 && seeks_in_chunk_order(chunk) > kMaxSeeksWithoutSweep;
}

bool Reader::may_start_sweep(ChunkId id, Extent range, const ReadStreams::Advice& advice) const {
  // The previous chunk of a stream is usually in another shard, so a large read at the beginning counts as one.
  const bool is_stream = advice.window >= kPieceBytes || (range.offset == 0 && range.length >= kPieceBytes / 2);
  if (!is_stream || !is_versioned(id) || sweep_bytes() == 0) return false;
  const auto* const last = std::ranges::find(considered_, id, &Piece::chunk);
  return last == considered_.end() || range.offset <= last->offset || range.offset >= last->end;
}

Task<void> Reader::start_sweep(ChunkId id, uint32_t offset) {
  if (!state_.slots.has(id) && !co_await state_.slots.load(id)) co_return;
  const auto found = state_.chunks.find(id);
  if (found == state_.chunks.end()) co_return;
  const Piece piece{
      .chunk = id, .offset = offset, .end = std::min(offset + sweep_bytes(), kChunkBytes), .is_sweep = true};
  if (needs_sweep(id, found->second)) {
    state_.fragmented.on_sequential_read(id, found->second);
    const auto sweeps = static_cast<uint64_t>(std::ranges::count_if(coming_, &Piece::is_sweep));
    if ((sweeps + 1) * sweep_bytes() > state_.options.cache_bytes / 4) co_return;
    if (state_.context.pool.has_waiters() || is_coming(id, offset, 1)) co_return;
    ahead_.spawn(&Reader::bring, this, piece);
  }
  std::shift_right(considered_.begin(), considered_.end(), 1);
  considered_.front() = piece;
}

// One request at a time keeps their order, and leaves room in the disk's queue for others.
Task<Errc> Reader::sweep(const ReadPlan* plan, mem::BufChain memory) {
  const auto scratch = state_.context.pool.try_alloc(mem::kMaxBlock);
  std::vector<DeviceRead> reads = reads_in_disk_order(state_.layout, *plan, memory, scratch ? *scratch : mem::Buf());
  for (DeviceRead& one : reads) {
    state_.metrics.read_bytes.add(one.memory.size());
    DeviceGroup request(state_.context.device, 1, IoClass::client);
    request.add(IoRequest::Op::read, one.offset, std::move(one.memory));
    if (const Errc result = co_await request; result != Errc::ok) co_return result;
  }
  co_return Errc::ok;
}

void Reader::read_ahead(ChunkId id, const ReadStreams::Advice& advice) {
  // Memory for what somebody may want is taken from nobody who wants some now.
  if (state_.context.pool.has_waiters()) return;
  for (uint32_t at = advice.from; at < advice.to && coming_.size() < kMostPieces;) {
    const uint32_t end = std::min(advice.to, (at / kPieceBytes + 1) * kPieceBytes);
    const Piece piece = at < kChunkBytes
                            ? Piece{.chunk = id, .offset = at, .end = end}
                            : Piece{.chunk = next_chunk(id), .offset = at - kChunkBytes, .end = end - kChunkBytes};
    if (state_.chunks.contains(piece.chunk)) ahead_.spawn(&Reader::bring, this, piece);
    at = end;
  }
}

Task<void> Reader::bring(Piece piece) {
  const UnderWay under_way(*this);
  const auto entry = coming_.insert(coming_.end(), piece);
  co_await bring_into_cache(piece);
  coming_.erase(entry);
  arrived_.set();
}

// Whatever goes wrong here goes wrong again, and is told, when the client asks.
Task<void> Reader::bring_into_cache(Piece piece) {
  if (!state_.slots.has(piece.chunk) && !co_await state_.slots.load(piece.chunk)) co_return;
  const auto found = state_.chunks.find(piece.chunk);
  if (found == state_.chunks.end() || piece.offset >= found->second.size) co_return;
  if (!piece.is_sweep && needs_sweep(piece.chunk, found->second)) co_return;
  const uint32_t first = piece.offset / kPageBytes;
  const uint32_t end = pages_of(std::min(piece.end, found->second.size));
  const Ticket ticket(*this);
  const auto plan = plan_read(state_, found->second, first, end - first, PageCache::Use::in_order);
  if (!plan || plan->device_bytes == 0) co_return;
  // A sweep saves a busy disk seeks.
  if (!piece.is_sweep && state_.context.device.has_read_backlog()) co_return;
  // A block for each unit, so that each can be evicted by itself.
  mem::BufChain memory;
  while (memory.size() < plan->device_bytes) {
    auto block = state_.context.pool.try_alloc(std::min<size_t>(plan->device_bytes - memory.size(), kUnitBytes));
    if (!block) co_return;
    memory.append(*std::move(block));
  }
  state_.metrics.read_ahead_bytes.add(plan->device_bytes);
  if (piece.is_sweep) {
    if (co_await sweep(&*plan, memory) != Errc::ok) co_return;
  } else {
    DeviceGroup reads(state_.context.device, plan->pieces.size(), IoClass::client);
    add_reads(reads, *plan, memory);
    if (!end_reads(piece.chunk, co_await reads)) co_return;
  }
  const Finding finding = check(piece.chunk, *plan, memory);
  if (!finding.changed && finding.spoiled.empty()) keep(piece.chunk, *plan, memory);
}

bool Reader::is_coming(ChunkId id, uint32_t offset, uint32_t length) const {
  const uint64_t end = uint64_t{offset} + length;
  return std::ranges::any_of(
      coming_, [&](const Piece& piece) { return piece.offset < end && offset < piece.end && piece.chunk == id; });
}

Task<Result<void>> Reader::wait_for_coming(ChunkId id, uint32_t offset, uint32_t length, CancelToken token) {
  if (!is_coming(id, offset, length)) co_return Result<void>{};
  Deadline until(state_.context.loop, state_.context.loop.now() + ReadGate::kLongestWait, token);
  while (is_coming(id, offset, length)) {
    arrived_.reset();
    if (!co_await arrived_.wait(until.token())) co_return gates_.front().refusal(token);
  }
  co_return Result<void>{};
}

}  // namespace cairn::engine
