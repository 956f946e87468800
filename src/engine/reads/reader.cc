#include "engine/reads/reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "base/crc32c.h"
#include "base/log.h"
#include "engine/journal/journal.h"
#include "engine/reads/disk_order.h"
#include "engine/scrub/unit_check.h"
#include "mem/checksums.h"

namespace cairn::engine {
namespace {

// A page can be replaced again while it is looked up again; a page that is so often will be read from memory soon.
constexpr int kMaxTries = 16;

// Each failure may take a disk seconds.
constexpr int kMostFailedRereads = 4;

// After a failed read. Pages that stay unread are made to fail their checksums, so they are treated as corrupt.
Task<void> reread_by_pages(ShardState* state, const ReadPlan* plan, mem::BufChain memory) {
  int failures = 0;
  for (const ReadPiece& piece : plan->pieces) {
    if (piece.source != ReadPiece::Source::device && piece.source != ReadPiece::Source::journal) continue;
    for (uint32_t i = 0; i < piece.pages; ++i) {
      const uint64_t at = piece.source == ReadPiece::Source::device ? state->layout.page_offset(piece.home + i)
                                                                    : Journal::device_offset(state->layout, piece.lsn);
      mem::Buf page = memory.split_front(kPageBytes).slices().front();
      if (failures < kMostFailedRereads && co_await read(state->context.device, at, page)) continue;
      ++failures;
      std::memset(page.writable(), 0, page.size());
      if (crc32c(page.bytes()) == plan->crcs[piece.crc_at + i]) *page.writable() = std::byte{1};
    }
  }
}

bool any_replaced(const ShardState& state, ChunkId id, const ReadPlan& plan, std::span<const SpoiledPage> pages) {
  const auto found = state.chunks.find(id);
  if (found == state.chunks.end()) return true;
  for (const ReadPiece& piece : plan.pieces) {
    if (piece.source != ReadPiece::Source::device && piece.source != ReadPiece::Source::journal) continue;
    for (const SpoiledPage& spoiled : pages) {
      const uint32_t index = spoiled.page - piece.first_page;
      if (index < piece.pages && !is_current(state, found->second, plan, piece, index)) return true;
    }
  }
  return false;
}

}  // namespace

// A tenth of the cache is for newcomers: what is read ahead must still be there when it is asked for.
Reader::Reader(ShardState& state, Listener& listener)
    : state_(state),
      listener_(listener),
      idle_(state.context.loop),
      gates_{ReadGate(state.context.loop, state.context.device, state.context.pool),
             ReadGate(state.context.loop, state.context.device, state.context.pool),
             ReadGate(state.context.loop, state.context.device, state.context.pool)},
      streams_(static_cast<uint32_t>(std::min<uint64_t>(state.options.read_ahead_bytes,
                                                        state.options.cache_bytes / 16 / kUnitBytes * kUnitBytes))),
      arrived_(state.context.loop),
      ahead_(state.context.loop) {}

Task<Result<void>> Reader::start() {
  CO_TRY(zeroes_, co_await state_.context.pool.alloc(kUnitBytes, mem::Purpose::internal));
  std::memset(zeroes_.writable(), 0, zeroes_.size());
  mem::note_checksums(zeroes_);
  co_return Result<void>{};
}

Task<void> Reader::stop() {
  ASSERT(refusing_);
  while (under_way_ > 0) {
    idle_.reset();
    (void)co_await idle_.wait();
  }
  co_await ahead_.join();
  zeroes_ = {};
}

Task<Result<mem::BufChain>> Reader::read(ChunkId id, uint32_t offset, uint32_t length, CancelToken token,
                                         mem::Purpose purpose, IoClass io_class) {
  if (refusing_) co_return Error(Errc::closed, "the shard is closing");
  // An empty read only asks whether the chunk exists, which needs no map from the store.
  if (length == 0 && !state_.damage && state_.chunks.contains(id)) co_return mem::BufChain();
  const UnderWay under_way(*this);
  const Time began = state_.context.loop.now();
  const ReadStreams::Advice advice = streams_.note(id, offset, length);
  if (may_start_sweep(id, {offset, length}, advice)) co_await start_sweep(id, offset);
  // Background work takes turns, and what is read ahead for it would come in bursts.
  if (advice.from != advice.to && (io_class == IoClass::client || !state_.yields())) read_ahead(id, advice);
  if (!coming_.empty()) CO_TRY(co_await wait_for_coming(id, offset, length, token));
  ChunkPin pin;
  for (int tries = 0; tries < kMaxTries; ++tries) {
    if (state_.damage) co_return *state_.damage;
    if (token.cancelled()) co_return Error(token.reason());
    const auto found = state_.chunks.find(id);
    if (found == state_.chunks.end()) co_return Error(Errc::not_found, "no such chunk");
    if (!found->second.slots.loaded()) {
      CO_TRY(co_await state_.slots.load(id));
      continue;
    }
    found->second.used_lately = true;
    const Chunk& chunk = found->second;
    if (offset >= chunk.size) co_return mem::BufChain();
    const uint32_t size = std::min(length, chunk.size - offset);
    if (size == 0) co_return mem::BufChain();
    const uint32_t first = offset / kPageBytes;
    const uint32_t pages = pages_of(uint64_t{offset} + size) - first;

    const Ticket ticket(*this);
    auto plan =
        plan_read(state_, chunk, first, pages, advice.in_order ? PageCache::Use::in_order : PageCache::Use::any);
    if (!plan) co_return std::move(plan).error().with_context(fmt::format("chunk {}", id.to_string()));
    mem::BufChain memory;
    if (plan->device_bytes > 0) {
      // Clients must not wait at the gate for a read of a lower class.
      std::optional<ReadGate::Pass> pass;
      if (io_class == IoClass::client) {
        ReadGate& gate = gates_[static_cast<size_t>(purpose)];
        if (!gate.is_open()) CO_TRY(co_await gate.wait(began, token));
        pass.emplace(gate);
      }
      // What the cache keeps of it are units.
      const size_t largest_block = state_.cache.limit() > 0 ? kUnitBytes : mem::kMaxBlock;
      memory = state_.context.pool.try_alloc_blocks(plan->device_bytes, largest_block, purpose);
      if (memory.empty()) {
        CO_TRY(memory, co_await state_.context.pool.alloc_blocks(plan->device_bytes, largest_block, purpose, token));
      }
      DeviceGroup reads(state_.context.device, plan->pieces.size(), io_class);
      add_reads(reads, *plan, memory);
      const Result<void> done = end_reads(id, co_await reads);
      if (!done) {
        if (done.code() != Errc::io_error || state_.options.repair == nullptr) co_return done.error();
        co_await reread_by_pages(&state_, &*plan, memory);
      }
      Finding finding = check(id, *plan, memory);
      if (!finding.spoiled.empty()) pin = state_.slots.pin(id);
      if (!finding.spoiled.empty() && !co_await refetch(state_, id, finding.spoiled, token)) {
        if (token.cancelled()) co_return Error(token.reason());          // Another replica may well have the bytes.
        if (any_replaced(state_, id, *plan, finding.spoiled)) continue;  // No replica keeps what a write has replaced.
        if (!done) co_return done.error();
        co_return Error(Errc::corrupt,
                        fmt::format("chunk {}: data on the device does not match its checksum; the log has the offset",
                                    id.to_string()));
      }
      if (finding.changed) {
        pin = state_.slots.pin(id);  // so that next time it can be told what is changed, and what is rotten
        continue;
      }
      // A fetch may outlast a write and its write-back, and equal checksums don't prove equal content.
      if (finding.spoiled.empty() || state_.chunks.stat(id).value_or(ChunkStat()).last_change == plan->last_change)
        keep(id, *plan, memory);
    }
    if (!plan->memory_crcs.empty() && !check_memory(*plan, purpose)) continue;
    mem::BufChain all = assemble(*plan, std::move(memory));
    if (all.size() == size) co_return all;
    co_return all.slice(offset % kPageBytes, size);
  }
  co_return Error(Errc::busy, "the chunk was overwritten repeatedly during the read");
}

void Reader::add_reads(DeviceGroup& group, const ReadPlan& plan, mem::BufChain memory) {
  if (plan.pieces.size() == 1 && plan.pieces.front().source == ReadPiece::Source::device) {
    group.add(IoRequest::Op::read, state_.layout.page_offset(plan.pieces.front().home), std::move(memory));
  } else {
    for (DeviceRead& one : reads_in_disk_order(state_.layout, plan, memory)) {
      group.add(IoRequest::Op::read, one.offset, std::move(one.memory));
    }
  }
  state_.metrics.read_bytes.add(plan.device_bytes);
}

Result<void> Reader::end_reads(ChunkId id, Errc result) {
  if (result != Errc::ok) return Error(result, fmt::format("chunk {}: the device failed a read", id.to_string()));
  return {};
}

Reader::Finding Reader::check(ChunkId id, const ReadPlan& plan, const mem::BufChain& memory) {
  // All pages of all device and journal pieces, in the order of their CRCs.
  Finding finding;
  finding.changed = may_be_reused(state_, id, plan, listener_.journal_head());
  const uint16_t turn = memory_check_turn();
  auto piece = plan.pieces.begin();
  uint32_t page = 0;
  for (mem::Buf slice : memory.slices()) {
    for (size_t at = 0; at < slice.size(); at += kPageBytes, ++page) {
      const auto bytes = slice.bytes().subspan(at, kPageBytes);
      if (crc32c(bytes) == plan.crcs[page] && matches_fingerprint(bytes, plan.fingerprint(page))) {
        mem::note_compared(slice, at, kPageBytes, plan.crcs[page], turn);
        continue;
      }
      while (piece->source == ReadPiece::Source::zero || piece->source == ReadPiece::Source::memory ||
             page >= piece->crc_at + piece->pages) {
        ++piece;
      }
      const uint32_t index = page - piece->crc_at;
      const auto found = state_.chunks.find(id);
      if (found == state_.chunks.end() || !is_current(state_, found->second, plan, *piece, index)) {
        finding.changed = true;
        continue;
      }
      report(id, *piece, index);
      finding.spoiled.push_back({.page = piece->first_page + index,
                                 .crc = plan.crcs[page],
                                 .bytes = slice.writable() + at,
                                 .fingerprint = plan.fingerprint(page)});
    }
  }
  return finding;
}

// Which memory_check_interval it is; the same again only after 65,535 others. 0: pages are always compared.
uint16_t Reader::memory_check_turn() const {
  const Duration interval = state_.options.memory_check_interval;
  if (interval.ns == 0) return 0;
  return static_cast<uint16_t>(state_.context.loop.now().ns / interval.ns % UINT16_MAX + 1);
}

// False: some of it has changed by itself, and isn't there any more.
bool Reader::check_memory(const ReadPlan& plan, mem::Purpose purpose) {
  const uint16_t turn = memory_check_turn();
  // What isn't read for a client may be stored anew, or become the only copy.
  const bool may_trust = turn != 0 && purpose == mem::Purpose::client;
  bool sound = true;
  for (const ReadPiece& piece : plan.pieces) {
    if (piece.source != ReadPiece::Source::memory) continue;
    for (uint32_t page = 0; page < piece.pages; ++page) {
      const size_t at = size_t{page} * kPageBytes;
      const uint32_t crc = plan.memory_crcs[piece.crc_at + page];
      if (may_trust && mem::was_compared(piece.memory, at, kPageBytes, crc, turn)) continue;
      if (crc32c(piece.memory.bytes().subspan(at, kPageBytes)) == crc) {
        mem::note_compared(piece.memory, at, kPageBytes, crc, turn);
        continue;
      }
      sound = false;
      state_.metrics.spoiled_memory_pages.add();
      LOG(warn, "shard {}: a cached page is corrupt in memory; reading it from the device", state_.extent.shard);
      state_.dirty.forget_memory(piece.home + page);
      state_.cache.erase_page(piece.home + page);
    }
  }
  return sound;
}

void Reader::report(ChunkId id, const ReadPiece& piece, uint32_t index) {
  const uint64_t offset = piece.source == ReadPiece::Source::device ? state_.layout.page_offset(piece.home + index)
                                                                    : Journal::device_offset(state_.layout, piece.lsn);
  note_damage(state_, id, piece.first_page + index, offset);
  listener_.on_damage(id, piece.first_page + index);
}

// What was read and is still what the map says goes to the cache.
void Reader::keep(ChunkId id, const ReadPlan& plan, const mem::BufChain& memory) {
  if (state_.cache.limit() == 0) return;
  const auto found = state_.chunks.find(id);
  if (found == state_.chunks.end() || refusing_ || state_.context.pool.has_waiters()) return;
  if (may_be_overwritten(state_, found->second, plan)) return;
  size_t at = 0;
  for (const ReadPiece& piece : plan.pieces) {
    if (piece.source != ReadPiece::Source::device && piece.source != ReadPiece::Source::journal) continue;
    if (piece.source == ReadPiece::Source::device) keep_piece(found->second, plan, piece, memory, at);
    at += size_t{piece.pages} * kPageBytes;
  }
}

// The piece lies in `memory` from `begin` on.
void Reader::keep_piece(const Chunk& chunk, const ReadPlan& plan, const ReadPiece& piece, const mem::BufChain& memory,
                        size_t begin) {
  const uint32_t chunk_pages = pages_of(chunk.size);
  for (uint32_t i = 0; i < piece.pages;) {
    const uint32_t page = piece.first_page + i;
    const uint32_t of_unit = page % kPagesPerUnit;
    const uint32_t in_piece = std::min(kPagesPerUnit - of_unit, piece.pages - i);
    const uint32_t in_unit = std::min(kPagesPerUnit, chunk_pages - page / kPagesPerUnit * kPagesPerUnit);
    bool current = true;
    for (uint32_t k = 0; k < in_piece && current; ++k) current = is_current(state_, chunk, plan, piece, i + k);
    if (current) {
      const mem::BufChain unit = memory.slice(begin + size_t{i} * kPageBytes, size_t{in_piece} * kPageBytes);
      if (of_unit == 0 && in_piece == in_unit && unit.slices().size() == 1) {
        state_.cache.insert_unit(unit_of(piece.home + i), unit.slices().front());
      } else {
        for (uint32_t k = 0; k < in_piece; ++k) {
          state_.cache.insert_page(piece.home + (i + k),
                                   unit.slice(size_t{k} * kPageBytes, kPageBytes).slices().front());
        }
      }
    }
    i += in_piece;
  }
}

// A bit that flips in these zeroes would be in every hole.
void Reader::append_zeroes(mem::BufChain& chain, size_t size) {
  ASSERT(!zeroes_.empty());
  const auto bytes = zeroes_.bytes().first(std::min(size, zeroes_.size()));
  if (bytes[0] != std::byte{0} || std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) != 0) {
    state_.metrics.spoiled_memory_pages.add();
    std::memset(zeroes_.writable(), 0, zeroes_.size());
    mem::note_checksums(zeroes_);
  }
  for (; size > 0; size -= std::min(size, zeroes_.size()))
    chain.append(zeroes_.slice(0, std::min(size, zeroes_.size())));
}

// Takes what was in memory out of the plan.
mem::BufChain Reader::assemble(ReadPlan& plan, mem::BufChain memory) {
  // Mostly all of it comes from the device, in one piece.
  if (memory.size() == size_t{plan.pieces.front().pages} * kPageBytes && plan.pieces.size() == 1) return memory;
  mem::BufChain all;
  for (ReadPiece& piece : plan.pieces) {
    const size_t size = size_t{piece.pages} * kPageBytes;
    switch (piece.source) {
      case ReadPiece::Source::memory:
        all.append(std::move(piece.memory));
        break;
      case ReadPiece::Source::device:
      case ReadPiece::Source::journal:
        all.append(memory.split_front(size));
        break;
      case ReadPiece::Source::zero:
        append_zeroes(all, size);
        break;
    }
  }
  return all;
}

}  // namespace cairn::engine
