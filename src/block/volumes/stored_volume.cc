#include "block/volumes/stored_volume.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <bit>
#include <memory>
#include <utility>

#include "block/cluster/cluster_records.h"
#include "block/layers/mapped_chunks.h"
#include "block/parallel_calls.h"
#include "block/volumes/read_interrupter.h"
#include "control/cluster_map.h"
#include "engine/geometry.h"
#include "mem/heap_chain.h"
#include "mem/spill_guard.h"
#include "reactor/deadline.h"

namespace cairn::block {
namespace {

using engine::Extent;
using engine::kChunkBytes;
using engine::kPageBytes;

// The range's first part, within one chunk.
StoredVolume::Piece first_piece(Range range) {
  const auto offset = static_cast<uint32_t>(range.offset % kChunkBytes);
  return {.chunk = static_cast<uint32_t>(range.offset / kChunkBytes),
          .extent = {offset, static_cast<uint32_t>(std::min<uint64_t>(range.length, kChunkBytes - offset))}};
}

// Large ranges are mostly empty, so it is asked what is there: for so many bytes at once, since a list takes memory.
constexpr uint64_t kPart = uint64_t{4} << 40;

// Hosts take a disk for dead after 30 s, and the data has yet to be moved when this has failed.
constexpr Duration kMostJoin = seconds(10);
constexpr Duration kLeaderlessAfter = seconds(3);

void skip(Range& range, uint64_t bytes) {
  range.offset += bytes;
  range.length -= bytes;
}

// As client::Client::chunk_write wants it.
bool is_in_pages(uint32_t offset, const mem::BufChain& data) {
  if (offset % kPageBytes != 0 || data.size() % kPageBytes != 0) return false;
  return std::ranges::all_of(data.slices(), [](const mem::Buf& buf) {
    return reinterpret_cast<uintptr_t>(buf.data()) % kPageBytes == 0 && buf.size() % kPageBytes == 0;
  });
}

// Frees the pool memory that `data` has before it waits for all of it at once.
Task<Result<mem::BufChain>> gather_in_pool(mem::Pool* pool, mem::BufChain data, client::CallContext context) {
  data = mem::copy_to_heap(*pool, data);
  Deadline deadline(pool->loop(), context.deadline, context.cancel);
  co_return co_await mem::copy_to_pool(*pool, std::move(data), deadline.token());
}

Error reservations_changed() { return {Errc::busy, "the volume's reservations have changed: try again"}; }

Error access_changed() { return {Errc::busy, "a host has lost its access to the volume: try again"}; }

// The pieces of a large range can outlast the time for which leaders recognize late writes.
Result<void> check_host_waits(const client::CallContext& context) {
  if (context.abandoned.cancelled()) return Error(Errc::busy, "the host no longer waits for this request");
  return {};
}

// A host's timeout covers all steps of its request: a pause, the clone of a chunk, and each piece. A larger range is
// exempt, because it might never finish if it had to begin again.
void limit_age(const StoredVolume::Context& volume, uint64_t bytes, client::CallContext& context) {
  if (bytes <= Volume::kMaxTransfer && volume.client.map().nodes.size() > 1)
    context.retry_until = volume.loop.now() + kLeasedCallTime;
}

}  // namespace

StoredVolume::StoredVolume(const Context& context, VolumeInfo info, std::vector<LayerRecord> layers)
    : context_(context),
      data_(context.loop, context.client, context.pool, context.shared),
      gate_(context.loop),
      throttle_(context.loop) {
  set(std::move(info), std::move(layers));
}

void StoredVolume::set(VolumeInfo info, std::vector<LayerRecord> layers) {
  info_ = std::move(info);
  if (layers == data_.layers()) return;
  data_.set_layers(std::move(layers));
  layers_changed_at_ = context_.loop.now();
}

void StoredVolume::remove() {
  removed_ = true;
  // Nobody waits for a turn only to hear that.
  throttle_.set(nullptr);
}

bool StoredVolume::is_near(uint64_t offset) const {
  const engine::ChunkId chunk = data_.layers().front().id.chunk(static_cast<uint32_t>(offset / kChunkBytes));
  return context_.client.is_near(context_.client.group_of_chunk(chunk));
}

Activity& StoredVolume::counts() {
  if (activity_ == nullptr) activity_ = std::make_unique<Activity>();
  return *activity_;
}

Task<Result<void>> StoredVolume::wait_for_turn(uint64_t bytes, CancelToken cancel) {
  const Time since = context_.loop.now();
  auto passed = co_await throttle_.pass(bytes, cancel);
  // Often only the next portion was due.
  if (const Duration waited = context_.loop.now() - since; waited > Duration{}) {
    ++counts().waits;
    counts().waited_us += static_cast<uint64_t>(waited.us());
  }
  co_return passed;
}

Result<void> StoredVolume::check(Range range, uint64_t most) const {
  if (removed_) return Error(Errc::not_found, "the volume has been deleted");
  if (range.offset % info_.block_bytes != 0 || range.length % info_.block_bytes != 0) {
    return Error(Errc::invalid_argument,
                 fmt::format("the range is not aligned to the block size of {} bytes", info_.block_bytes));
  }
  if (range.length > info_.bytes || range.offset > info_.bytes - range.length) {
    return Error(Errc::invalid_argument, "the range extends beyond the end of the volume");
  }
  if (range.length > most) return Error(Errc::too_large, fmt::format("the request is larger than {} bytes", most));
  return {};
}

Result<void> StoredVolume::begin_change(Range range, uint64_t most) {
  TRY(check(range, most));
  if (info_.read_only) return Error(Errc::permission_denied, "the volume is read-only");
  if (frozen_) {
    return Error(Errc::unavailable, "a removal or rollback of the volume has an unknown outcome: try again");
  }
  if (!offer_state_->has_changed && context_.voider != nullptr) context_.voider->note_change(info_.id, offer_state_);
  return {};
}

// Whoever sent the call has looked at the reservations before. If others hold them now, it must look again.
template <typename Waiter, typename... Arguments>
Task<Result<void>> StoredVolume::wait(Waiter* waiter, Arguments... arguments) {
  const ReservationState before = reservations_;
  const uint64_t revocations = revocations_;
  CO_TRY(co_await waiter->wait(arguments...));
  if (revocations_ != revocations && !removed_) co_return access_changed();
  if (reservations_ != before) co_return reservations_changed();
  co_return Result<void>{};
}

// The last moment at which a change can be called off (docs/design/volumes.md).
Result<void> StoredVolume::commit_to(CallContext& context) const {
  if (context.cancel.cancelled()) return Error(context.cancel.reason());
  // The host may have repeated an overdue write on another path. Under overload, LeasedClient asks the leader about
  // that. But leaders compare only the writes to one layer, so they would miss a repetition before a snapshot.
  if (context_.loop.now() >= context.retry_until &&
      (layers_changed_at_ >= context.retry_until || !context_.client.has_met_overload())) {
    return Error(Errc::busy, "the write has waited too long: send it again");
  }
  context.abandoned = context.cancel;
  context.cancel = {};
  return {};
}

replica::PageLatches::Hold StoredVolume::turn_of(Piece piece) const {
  using Mode = replica::PageLatches::Mode;
  // A single node's own writes cross no network, unless they go to another replica.
  const control::ClusterMap& map = context_.client.map();
  const bool may_be_late = context_.doubts != nullptr || map.is_cluster() || map.nodes.size() > 1 ||
                           map.replicas_of(control::pool_of(data_.layers().front().id.chunk(0))) > 1;
  auto place = std::bit_cast<std::array<uint32_t, 4>>(info_.id);
  place[2] ^= piece.chunk;
  place[3] ^= piece.extent.offset / info_.block_bytes;
  return {*context_.latches, std::bit_cast<engine::ChunkId>(place), {}, may_be_late ? Mode::alone : Mode::change};
}

void StoredVolume::note_outcome(uint32_t chunk, Errc code) {
  if (code == Errc::timed_out) overdue_.insert(data_.layers().front().id.chunk(chunk));
}

Task<Result<void>> StoredVolume::await_overdue(Time until) {
  while (!overdue_.empty()) {
    const engine::ChunkId chunk = *overdue_.begin();
    // A clone of itself is never made, but is refused only when all earlier changes of the chunk have ended.
    client::Client& client = context_.client;
    const Time now = context_.loop.now();
    const bool may_skip = client.map().nodes.size() > 1 && now + kLeaderlessAfter < until;
    auto cloned = co_await client.chunk_clone(chunk, chunk, {.deadline = may_skip ? now + kLeaderlessAfter : until});
    const Errc code = cloned.code();
    if (may_skip && code == Errc::unavailable) {
      // Their lease has ended, and the group's next leader, if there ever is one, applies what it has before it serves.
      std::erase_if(overdue_, [&](engine::ChunkId other) {
        return client.group_of_chunk(other) == client.group_of_chunk(chunk);
      });
      continue;
    }
    // A device that has failed does nothing more, and must not keep anybody from removing the volume.
    if (code != Errc::already_exists && code != Errc::not_found && !client::out_of_service(code)) co_return cloned;
    overdue_.erase(chunk);
  }
  co_return Result<void>{};
}

Task<Result<void>> StoredVolume::answer(Error error, Gate::Pass* pass) {
  if (context_.doubts != nullptr && Doubts::leaves(error.code())) {
    pass->leave();
    co_await context_.doubts->settle();
  }
  co_return error;
}

Task<Result<mem::BufChain>> StoredVolume::read(uint64_t offset, uint32_t length, CallContext context) {
  Counted counted(*this, Operation::read, length);
  Gate::Pass pass(gate_);
  if (!pass.granted()) CO_TRY(co_await wait(&pass, context.cancel));
  Range left{offset, length};
  CO_TRY(check(left, kMaxTransfer));
  mem::BufChain all;
  const CancelToken cancel = context.cancel;
  while (left.length > 0) {
    const auto [chunk, extent] = first_piece(left);
    const engine::ChunkId own = data_.layers().front().id.chunk(chunk);
    ReadInterrupter interrupter(context_.pool, gate_, cancel);
    context.cancel = interrupter.token();
    auto spill = all.empty() ? nullptr : std::make_unique<mem::SpillGuard>(context_.pool, all);
    auto data =
        co_await (data_.is_settled(chunk) ? context_.client.chunk_read(own, extent.offset, extent.length, context)
                                          : data_.read(chunk, extent, context));
    spill.reset();
    context.cancel = cancel;
    if (!data && interrupter.interrupted()) {
      all.clear();
      left = {offset, length};
      pass.leave();
      CO_TRY(co_await wait(&pass, cancel));
      CO_TRY(check(left, kMaxTransfer));
      continue;
    }
    if (!data || data->size() < extent.length) data = data_.complete(chunk, std::move(data), extent.length);
    if (!data) co_return data;
    skip(left, extent.length);
    if (all.empty()) {
      all = *std::move(data);
    } else {
      all.append(*std::move(data));
    }
  }
  if (mem::is_on_heap(all)) {
    pass.leave();  // Writes that wait at a closed gate hold memory.
    CO_TRY(all, co_await gather_in_pool(&context_.pool, std::move(all), context));
  }
  counted.succeeded();
  co_return all;
}

Task<Result<void>> StoredVolume::write(uint64_t offset, mem::BufChain data, CallContext context) {
  Counted counted(*this, Operation::write, data.size());
  limit_age(context_, data.size(), context);
  WriteOrder::Write ordered(*context_.order, *context_.recent_writes, info_.id, {offset, data.size()}, context.cancel);
  if (ordered.must_wait()) CO_TRY(co_await wait(&ordered, &context_.client, context));
  Gate::Pass pass(gate_);
  if (!pass.granted()) CO_TRY(co_await wait(&pass, context.cancel));
  CO_TRY(commit_to(context));
  Range left{offset, data.size()};
  CO_TRY(begin_change(left, kMaxTransfer));
  Result<void> written;
  while (left.length > 0 && written) {
    const auto [chunk, extent] = first_piece(left);
    skip(left, extent.length);
    mem::BufChain part = left.length == 0 ? std::move(data) : data.split_front(extent.length);
    auto turn = turn_of({chunk, extent});
    if (!turn.granted()) CO_TRY(co_await turn.wait(context.abandoned));
    const auto own = data_.known_own_chunk(chunk);
    written = own ? co_await write_to(*own, extent.offset, std::move(part), context)
                  : co_await write_chunk(chunk, extent.offset, std::move(part), context);
    note_outcome(chunk, written.code());
  }
  if (!written) co_return co_await answer(std::move(written).error(), &pass);
  counted.succeeded();
  co_return Result<void>{};
}

Task<Result<void>> StoredVolume::write_chunk(uint32_t chunk, uint32_t offset, mem::BufChain data, CallContext context) {
  CO_TRY(const engine::ChunkId own, co_await data_.own_chunk(chunk, context));
  co_return co_await write_to(own, offset, std::move(data), context);
}

Task<Result<void>> StoredVolume::write_to(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                          CallContext context) {
  if (is_in_pages(offset, data)) return context_.client.chunk_write(chunk, offset, std::move(data), context);
  return context_.client.chunk_update(chunk, offset, std::move(data), context);
}

Task<Result<void>> StoredVolume::compare_and_write(uint64_t offset, mem::BufChain expected, mem::BufChain data,
                                                   CallContext context) {
  Counted counted(*this, Operation::write, data.size());
  limit_age(context_, data.size(), context);
  WriteOrder::Write ordered(*context_.order, *context_.recent_writes, info_.id, {offset, data.size()}, context.cancel);
  if (ordered.must_wait()) CO_TRY(co_await wait(&ordered, &context_.client, context));
  Gate::Pass pass(gate_);
  if (!pass.granted()) CO_TRY(co_await wait(&pass, context.cancel));
  CO_TRY(commit_to(context));
  const Range range{offset, data.size()};
  CO_TRY(begin_change(range, kMaxTransfer));
  if (expected.size() != data.size())
    co_return Error(Errc::invalid_argument, "the compare data and the write data differ in length");
  if (data.empty()) {
    counted.succeeded();
    co_return Result<void>{};
  }
  const auto [chunk, extent] = first_piece(range);
  if (extent.length != range.length) {
    co_return Error(Errc::invalid_argument, "a compare-and-write must not cross a 4 MiB boundary");
  }
  CO_TRY(const engine::ChunkId own, co_await data_.own_chunk(chunk, context));
  Result<void> done;
  {
    auto turn = turn_of({chunk, extent});
    if (!turn.granted()) CO_TRY(co_await turn.wait(context.abandoned));
    done = co_await context_.client.chunk_compare_and_write(own, extent.offset, std::move(expected), std::move(data),
                                                            context);
  }
  note_outcome(chunk, done.code());
  // That they differ is an answer.
  if (done || done.code() == Errc::condition_failed) counted.succeeded();
  if (!done) co_return co_await answer(std::move(done).error(), &pass);
  co_return done;
}

template <typename F>
Task<Result<void>> StoredVolume::run_piece(Piece piece, F* what) {
  Result<void> done = co_await (*what)(piece);
  note_outcome(piece.chunk, done.code());
  co_return done;
}

template <typename ChunkAt, typename F>
Task<Result<void>> StoredVolume::in_batches(Range range, size_t count, ChunkAt chunk_at, F what) {
  const auto call = [&](Piece piece) { return run_piece(piece, &what); };
  for (size_t at = 0; at < count;) {
    const size_t borrowed = std::min(count - at - 1, context_.shared->spare_calls);
    context_.shared->spare_calls -= borrowed;
    ParallelCalls calls(context_.loop);
    for (const size_t last = at + borrowed; at <= last; ++at) {
      const uint64_t begin = std::max(range.offset, uint64_t{chunk_at(at)} * kChunkBytes);
      calls.start(call, first_piece({begin, range.end() - begin}));
    }
    Result<void> done = co_await calls.join();
    context_.shared->spare_calls += borrowed;
    CO_TRY(std::move(done));
  }
  co_return Result<void>{};
}

template <typename F>
Task<Result<void>> StoredVolume::for_each_piece(Range range, F what, CallContext context) {
  while (range.length > 0) {
    const Range part{range.offset, std::min(range.length, kPart - range.offset % kPart)};
    skip(range, part.length);
    const auto first = static_cast<uint32_t>(part.offset / kChunkBytes);
    const auto last = static_cast<uint32_t>((part.end() - 1) / kChunkBytes);
    CO_TRY(const std::vector<uint32_t> chunks, co_await data_.present(first, last, context));
    CO_TRY(co_await in_batches(part, chunks.size(), [&chunks](size_t i) { return chunks[i]; }, what));
  }
  co_return Result<void>{};
}

Task<Result<void>> StoredVolume::zero(Range range, CallContext context) {
  return clear(&StoredVolume::zero_piece, range, context);
}

Task<Result<void>> StoredVolume::discard(Range range, CallContext context) {
  return clear(&StoredVolume::discard_piece, range, context);
}

Task<Result<void>> StoredVolume::clear(ClearPiece how, Range range, CallContext context) {
  Counted counted(*this, Operation::discard, range.length);
  limit_age(context_, range.length, context);
  WriteOrder::Write ordered(*context_.order, *context_.recent_writes, info_.id, range, context.cancel);
  if (ordered.must_wait()) CO_TRY(co_await wait(&ordered, &context_.client, context));
  Gate::Pass pass(gate_);
  if (!pass.granted()) CO_TRY(co_await wait(&pass, context.cancel));
  CO_TRY(commit_to(context));
  CO_TRY(begin_change(range, UINT64_MAX));
  auto done = co_await for_each_piece(range, [=, this](Piece piece) { return (this->*how)(piece, context); }, context);
  if (!done) co_return co_await answer(std::move(done).error(), &pass);
  counted.succeeded();
  co_return Result<void>{};
}

Task<Result<void>> StoredVolume::zero_piece(Piece piece, CallContext context) {
  CO_TRY(check_host_waits(context));
  auto turn = turn_of(piece);
  if (!turn.granted()) CO_TRY(co_await turn.wait(context.abandoned));
  CO_TRY(const engine::ChunkId own, co_await data_.own_chunk(piece.chunk, context));
  co_return co_await context_.client.chunk_zero(own, piece.extent, context);
}

Task<Result<void>> StoredVolume::discard_piece(Piece piece, CallContext context) {
  CO_TRY(check_host_waits(context));
  auto turn = turn_of(piece);
  if (!turn.granted()) CO_TRY(co_await turn.wait(context.abandoned));
  const auto [chunk, extent] = piece;
  const uint64_t chunk_bytes = std::min<uint64_t>(kChunkBytes, info_.bytes - uint64_t{chunk} * kChunkBytes);
  if (extent.length == chunk_bytes) co_return co_await data_.drop(chunk, context);
  CO_TRY(const engine::ChunkId own, co_await data_.own_chunk(chunk, context));
  // Parts of pages can't be given back, but read as zeroes, too.
  const uint32_t first = std::min(extent.end(), (extent.offset + kPageBytes - 1) / kPageBytes * kPageBytes);
  const uint32_t last = std::max(first, extent.end() / kPageBytes * kPageBytes);
  if (extent.offset < first) {
    CO_TRY(co_await context_.client.chunk_zero(own, {extent.offset, first - extent.offset}, context));
  }
  if (first < last) CO_TRY(co_await context_.client.chunk_discard(own, {first, last - first}, context));
  if (last < extent.end()) CO_TRY(co_await context_.client.chunk_zero(own, {last, extent.end() - last}, context));
  co_return Result<void>{};
}

Task<Result<void>> StoredVolume::clone_from(Volume* source, Range range, CallContext context) {
  auto* other = dynamic_cast<StoredVolume*>(source);
  if (other == nullptr || other == this) co_return Error(Errc::unsupported);
  if ((range.offset | range.length) % kCloneGrain != 0)
    co_return Error(Errc::invalid_argument, "the offsets and the length must be multiples of 64 KiB");
  const std::pair before(reservations_, other->reservations_);
  const uint64_t revocations = revocations_;
  if (data_.layers().front().id.pool() != other->data_.layers().front().id.pool()) co_return Error(Errc::unsupported);
  WriteOrder::Write ordered(*context_.order, *context_.recent_writes, info_.id, range, context.cancel);
  if (ordered.must_wait()) CO_TRY(co_await wait(&ordered, &context_.client, context));
  if (family() != other->family()) co_await try_to_join(other->info_.id, context);

  CO_TRY(co_await Gate::both_open(&gate_, &other->gate_, context.cancel));
  Gate::Pass pass(gate_);
  Gate::Pass source_pass(other->gate_);
  ASSERT(pass.granted() && source_pass.granted());
  if (family() != other->family()) co_return Error(Errc::unsupported);
  Counted counted(*this, Operation::write, range.length);
  if (before != std::pair(reservations_, other->reservations_)) co_return reservations_changed();
  if (revocations_ != revocations && !removed_) co_return access_changed();
  CO_TRY(commit_to(context));
  CO_TRY(begin_change(range, UINT64_MAX));
  CO_TRY(other->check(range, UINT64_MAX));
  const uint64_t first = range.offset / kChunkBytes;
  const size_t chunks = range.length == 0 ? 0 : (range.end() - 1) / kChunkBytes - first + 1;
  Result<void> cloned = co_await in_batches(
      range, chunks, [first](size_t i) { return first + i; },
      [&](Piece piece) { return clone_piece(&other->data_, piece, context); });
  if (!cloned) {
    source_pass.leave();
    co_return co_await answer(std::move(cloned).error(), &pass);
  }
  counted.succeeded();
  co_return Result<void>{};
}

// The keeper would stop the volume to see whether it has data: so it is asked only if there seems to be none.
Task<void> StoredVolume::try_to_join(Id128 relative, CallContext context) {
  if (data_.layers().size() > 1) co_return;
  context.deadline = std::min(context.deadline, context_.loop.now() + kMostJoin);
  if (!co_await check_empty(context_.client, data_.layers().front(), context)) co_return;
  (void)co_await context_.keeper.join_family(info_.id, relative, context);
}

Task<Result<void>> StoredVolume::clone_piece(LayeredData* source, Piece piece, CallContext context) {
  CO_TRY(check_host_waits(context));
  CO_TRY(const auto from, co_await source->visible_chunk(piece.chunk, context));
  if (from) {
    CO_TRY(const engine::ChunkId own, co_await data_.own_chunk(piece.chunk, context));
    auto turn = turn_of(piece);
    if (!turn.granted()) CO_TRY(co_await turn.wait(context.abandoned));
    auto cloned = co_await context_.client.chunk_clone_range(*from, own, piece.extent, context);
    if (cloned.code() == Errc::not_found) co_return Error(Errc::busy, "the source has changed: try again");
    co_return cloned;
  }
  CO_TRY(const auto present, co_await data_.present(piece.chunk, piece.chunk, context));
  if (present.empty()) co_return Result<void>{};
  co_return co_await discard_piece(piece, context);
}

Task<Result<std::vector<Range>>> StoredVolume::mapped(Range range, CallContext context) {
  Gate::Pass pass(gate_);
  if (!pass.granted()) CO_TRY(co_await wait(&pass, context.cancel));
  CO_TRY(check(range, UINT64_MAX));
  std::deque<MappedPiece> pieces;
  CO_TRY(co_await for_each_piece(range, [&](Piece piece) { return add_piece(&pieces, piece, context); }, context));
  // QEMU asks again for each range, which costs more than reading a short hole.
  constexpr uint64_t kShortestHole = 8 * engine::kUnitBytes;
  std::vector<Range> found;
  for (const auto& [piece, units] : pieces) {
    for (uint32_t at = piece.extent.offset, end = 0; at < piece.extent.end(); at = end) {
      end = std::min(piece.extent.end(), (at / engine::kUnitBytes + 1) * engine::kUnitBytes);
      if ((units >> (at / engine::kUnitBytes) & 1) == 0) continue;
      const uint64_t offset = uint64_t{piece.chunk} * kChunkBytes + at;
      if (found.empty() || offset - found.back().end() >= kShortestHole) found.push_back({offset, 0});
      found.back().length = offset + (end - at) - found.back().offset;
    }
  }
  co_return found;
}

// Only the first chunks are looked into, since hosts ask again from the end of the first range. Any others, and those
// that give no answer, count as full.
Task<Result<void>> StoredVolume::add_piece(std::deque<MappedPiece>* found, Piece piece, CallContext context) {
  constexpr size_t kChunksLookedInto = 4;
  MappedPiece& added = found->emplace_back(piece);
  if (found->size() > kChunksLookedInto) co_return Result<void>{};
  if (const auto id = (co_await data_.visible_chunk(piece.chunk, context)).value_or(std::nullopt))
    added.units = (co_await context_.client.chunk_units(*id, context)).value_or(UINT64_MAX);
  co_return Result<void>{};
}

Task<Result<void>> StoredVolume::reserve(ReservationCommand command, CallContext context) {
  if (removed_) co_return Error(Errc::not_found, "the volume has been deleted");
  co_return co_await context_.keeper.reserve(info_.id, std::move(command), context);
}

}  // namespace cairn::block
