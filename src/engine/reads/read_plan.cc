#include "engine/reads/read_plan.h"

#include <algorithm>

namespace cairn::engine {
namespace {

class Planner {
 public:
  Planner(ShardState& state, ReadPlan& plan, PageCache::Use use) : state_(state), plan_(plan), use_(use) {}

  // Pages [from, to) of a slot; `chunk_page` is the chunk's page at `from`.
  Result<void> add_slot(const Chunk& chunk, uint32_t chunk_page, uint32_t from, uint32_t to);

 private:
  static uint16_t mask(uint32_t from, uint32_t to) { return static_cast<uint16_t>((1u << to) - (1u << from)); }
  void add_zero(uint32_t chunk_page, uint32_t pages);
  void add_memory(uint32_t chunk_page, HomePage home, mem::Buf memory, const uint32_t* crcs);
  void add_device(const UnitSlot& slot, HomePage home, uint32_t chunk_page, uint32_t from, uint32_t to);
  void add_journal(uint32_t chunk_page, const DirtyPage& page, uint32_t fingerprint);
  bool add_cached(const UnitSlot& slot, HomePage home, uint32_t chunk_page, uint32_t count);
  void add_page(const Chunk& chunk, const UnitSlot& slot, uint32_t chunk_page);

  ShardState& state_;
  ReadPlan& plan_;
  const PageCache::Use use_;
};

void Planner::add_zero(uint32_t chunk_page, uint32_t pages) {
  if (!plan_.pieces.empty() && plan_.pieces.back().source == ReadPiece::Source::zero) {
    plan_.pieces.back().pages += pages;
    return;
  }
  plan_.pieces.push_back({.source = ReadPiece::Source::zero, .first_page = chunk_page, .pages = pages, .memory = {}});
}

void Planner::add_memory(uint32_t chunk_page, HomePage home, mem::Buf memory, const uint32_t* crcs) {
  const auto pages = static_cast<uint32_t>(memory.size() / kPageBytes);
  state_.metrics.cache_hits.add(pages);
  const auto crc_at = static_cast<uint32_t>(plan_.memory_crcs.size());
  plan_.memory_crcs.insert(plan_.memory_crcs.end(), crcs, crcs + pages);
  plan_.pieces.push_back({.source = ReadPiece::Source::memory,
                          .first_page = chunk_page,
                          .pages = pages,
                          .memory = std::move(memory),
                          .home = home,
                          .crc_at = crc_at});
}

void Planner::add_device(const UnitSlot& slot, HomePage home, uint32_t chunk_page, uint32_t from, uint32_t to) {
  const uint32_t pages = to - from;
  state_.metrics.cache_misses.add(pages);
  plan_.device_bytes += uint64_t{pages} * kPageBytes;
  const auto crc_at = static_cast<uint32_t>(plan_.crcs.size());
  plan_.crcs.insert(plan_.crcs.end(), slot.crc.begin() + from, slot.crc.begin() + to);
  if (!slot.fingerprints.empty()) {
    plan_.fingerprints.resize(crc_at);
    for (uint32_t page = from; page < to; ++page) plan_.fingerprints.push_back(slot.fingerprints[page]);
  }
  if (!plan_.pieces.empty()) {
    ReadPiece& last = plan_.pieces.back();
    if (last.source == ReadPiece::Source::device && last.home + last.pages == home) {
      last.pages += pages;
      return;
    }
  }
  plan_.pieces.push_back({.source = ReadPiece::Source::device,
                          .first_page = chunk_page,
                          .pages = pages,
                          .memory = {},
                          .home = home,
                          .crc_at = crc_at});
}

void Planner::add_journal(uint32_t chunk_page, const DirtyPage& page, uint32_t fingerprint) {
  state_.metrics.cache_misses.add();
  plan_.device_bytes += kPageBytes;
  const auto crc_at = static_cast<uint32_t>(plan_.crcs.size());
  plan_.crcs.push_back(page.crc);
  if (fingerprint != 0) {
    plan_.fingerprints.resize(crc_at);
    plan_.fingerprints.push_back(fingerprint);
  }
  plan_.pieces.push_back({.source = ReadPiece::Source::journal,
                          .first_page = chunk_page,
                          .pages = 1,
                          .memory = {},
                          .lsn = page.lsn,
                          .crc_at = crc_at});
}

// All of the pages or none: reading the gaps between cached pages costs more than reading everything.
bool Planner::add_cached(const UnitSlot& slot, HomePage home, uint32_t chunk_page, uint32_t count) {
  const uint32_t from = page_in_unit(home);
  const uint32_t* const crcs = slot.crc.data() + from;  // a page is at the same place in each unit that it may lie in
  if (mem::Buf whole = state_.cache.find_unit(unit_of(home), from + count, use_)) {
    add_memory(chunk_page, home, whole.slice(size_t{from} * kPageBytes, size_t{count} * kPageBytes), crcs);
    return true;
  }
  boost::container::small_vector<mem::Buf, kPagesPerUnit> pages;
  for (uint32_t i = 0; i < count; ++i) {
    mem::Buf hit = state_.cache.find_page(home + i, use_);
    if (!hit) return false;
    pages.push_back(std::move(hit));
  }
  for (uint32_t i = 0; i < count; ++i) add_memory(chunk_page + i, home + i, std::move(pages[i]), crcs + i);
  return true;
}

void Planner::add_page(const Chunk& chunk, const UnitSlot& slot, uint32_t chunk_page) {
  const uint32_t of_unit = chunk_page % kPagesPerUnit;
  if (!slot.is_present(of_unit)) return add_zero(chunk_page, 1);
  const HomePage home = chunk.home(chunk_page);
  const DirtyPage* dirty = state_.dirty.find(home);
  if (dirty == nullptr) {
    if (!add_cached(slot, home, chunk_page, 1)) add_device(slot, home, chunk_page, of_unit, of_unit + 1);
  } else if (dirty->buf) {
    add_memory(chunk_page, home, dirty->buf, &dirty->crc);
  } else {
    add_journal(chunk_page, *dirty, slot.fingerprints[of_unit]);
  }
}

Result<void> Planner::add_slot(const Chunk& chunk, uint32_t chunk_page, uint32_t from, uint32_t to) {
  const UnitSlot* slot = chunk.find_slot(chunk_page / kPagesPerUnit);
  if (slot == nullptr || !slot->mapped()) {
    add_zero(chunk_page, to - from);
    return {};
  }
  if ((slot->lost & mask(from, to)) != 0) {
    return Error(Errc::corrupt, "data lost: its chunk map or its only copy in the journal was corrupt");
  }
  // The usual case: all of it lies together, and at home.
  const uint32_t here = slot->present & ~chunk.inherited_pages(chunk_page / kPagesPerUnit);
  if ((here & mask(from, to)) == mask(from, to) && state_.dirty.none_of(slot->unit)) {
    const HomePage home = home_page(slot->unit, from);
    if (!add_cached(*slot, home, chunk_page, to - from)) add_device(*slot, home, chunk_page, from, to);
    return {};
  }
  for (uint32_t page = from; page < to; ++page, ++chunk_page) add_page(chunk, *slot, chunk_page);
  return {};
}

bool may_have_moved(const ShardState& state, ChunkId id, const ReadPiece& piece) {
  const auto found = state.chunks.find(id);
  if (found == state.chunks.end() || !found->second.slots.loaded()) return true;
  for (uint32_t i = 0; i < piece.pages; ++i) {
    const uint32_t page = piece.first_page + i;
    const UnitSlot* slot = found->second.find_slot(page / kPagesPerUnit);
    if (slot == nullptr || !slot->mapped() || found->second.home(page) != piece.home + i) return true;
  }
  return false;
}

}  // namespace

Result<ReadPlan> plan_read(ShardState& state, const Chunk& chunk, uint32_t first, uint32_t count, PageCache::Use use) {
  Result<ReadPlan> plan;  // made in its place: a plan is dear to move
  plan->last_change = chunk.last_change;
  plan->superblock_generation = state.superblock.generation;
  plan->unshared_units = state.space.came_to_one_name();
  Planner planner(state, *plan, use);
  for (uint32_t page = first; page < first + count;) {
    const uint32_t from = page % kPagesPerUnit;
    const uint32_t to = std::min(kPagesPerUnit, from + (first + count - page));
    if (auto added = planner.add_slot(chunk, page, from, to); !added) {
      plan = std::move(added).error();
      break;
    }
    page += to - from;
  }
  return plan;
}

bool is_current(const ShardState& state, const Chunk& chunk, const ReadPlan& plan, const ReadPiece& piece,
                uint32_t index) {
  if (!chunk.slots.loaded()) return false;  // it may have changed before
  const uint32_t page = piece.first_page + index;
  const UnitSlot* slot = chunk.find_slot(page / kPagesPerUnit);
  if (slot == nullptr || !slot->mapped()) return false;
  const uint32_t of_unit = page % kPagesPerUnit;
  if (!slot->is_present(of_unit) || slot->crc[of_unit] != plan.crcs[piece.crc_at + index]) return false;
  const HomePage home = chunk.home(page);
  const DirtyPage* dirty = state.dirty.find(home);
  if (piece.source == ReadPiece::Source::journal) return dirty != nullptr && dirty->lsn == piece.lsn;
  return dirty == nullptr && home == piece.home + index &&
         slot->fingerprints[of_unit] == plan.fingerprint(piece.crc_at + index);
}

// A checkpoint writes a superblock before it writes pages back.
bool may_be_overwritten(const ShardState& state, const Chunk& chunk, const ReadPlan& plan) {
  return chunk.last_change != plan.last_change && state.superblock.generation != plan.superblock_generation;
}

bool may_be_reused(const ShardState& state, ChunkId id, const ReadPlan& plan, Lsn journal_head) {
  const bool clone_may_have_written = state.superblock.generation != plan.superblock_generation &&
                                      state.space.came_to_one_name() != plan.unshared_units;
  return std::ranges::any_of(plan.pieces, [&](const ReadPiece& piece) {
    if (piece.source == ReadPiece::Source::journal) return journal_head > piece.lsn + state.layout.journal_bytes;
    return clone_may_have_written && piece.source == ReadPiece::Source::device && may_have_moved(state, id, piece);
  });
}

}  // namespace cairn::engine
