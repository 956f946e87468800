#include "engine/scrub/chunk_verifier.h"

#include <algorithm>
#include <utility>

#include "engine/scrub/unit_check.h"

namespace cairn::engine {
namespace {

constexpr size_t kUnitsPerVerifyRead = 16;

}  // namespace

std::vector<ChunkVerifier::Piece> ChunkVerifier::pieces_of(ChunkId chunk, Verification& series) const {
  std::vector<Piece> pieces;
  for (uint32_t index = 0; index < kUnitsPerChunk; ++index) {
    for (const UnitSlot& place : places_of(state_, chunk, index)) {
      if ((place.present & ~series.intact_pages(place.unit.value)) != 0)
        pieces.push_back({.index = index, .slot = place, .pages = pages_at_home(state_, place)});
    }
  }
  std::ranges::sort(pieces, {}, [](const Piece& piece) { return piece.slot.unit; });
  return pieces;
}

Task<Result<void>> ChunkVerifier::read_pieces(std::vector<Piece>* pieces, Verification* series, CancelToken token) {
  mem::Pool& pool = state_.context.pool;
  for (auto piece = pieces->begin(); piece != pieces->end();) {
    if (token.cancelled()) co_return Error(token.reason());
    const bool yields = series->yields && state_.yields();
    const size_t most = yields && !state_.context.device.is_slow() ? 1 : kUnitsPerVerifyRead;
    size_t count = 1;
    for (auto next = piece + 1; next != pieces->end() && count < most; ++next, ++count) {
      if (next->slot.unit != (next - 1)->slot.unit + 1) break;
    }
    if (yields) CO_TRY(co_await state_.options.pace->admit(count * kUnitBytes, token, BackgroundPace::Work::other));
    std::vector<mem::Buf> units(1);
    CO_TRY(units.front(), co_await pool.alloc(kUnitBytes, mem::Purpose::request, token));
    mem::BufChain run(units.front());
    while (units.size() < count) {
      auto more = pool.try_alloc(kUnitBytes, mem::Purpose::client);
      if (!more) break;
      run.append(units.emplace_back(*std::move(more)));
    }
    state_.metrics.read_bytes.add(run.size());
    const auto done = co_await read(state_.context.device, state_.layout.unit_offset(piece->slot.unit), std::move(run));
    for (const mem::Buf& memory : units) {
      uint16_t bad = done ? mismatches(piece->slot, piece->pages, memory.bytes()) : piece->pages;
      if (bad != 0) bad = co_await read_and_check(state_, piece->slot, bad, memory);
      series->intact_pages(piece->slot.unit.value) |= piece->pages & ~bad;
      piece->pages = bad;
      ++piece;
    }
  }
  co_return Result<void>();
}

Task<Result<std::vector<CorruptPage>>> ChunkVerifier::verify(ChunkId chunk, Verification* series, CancelToken token) {
  const ChunkPin pin = state_.slots.pin(chunk);
  const bool in_use = state_.slots.has(chunk);
  CO_TRY(co_await state_.slots.load(chunk));
  // Lost pages have no checksums, so they would pass for holes.
  const auto is_lost = [](const UnitSlot& slot) { return slot.lost != 0; };
  if (const auto found = state_.chunks.find(chunk);
      found != state_.chunks.end() && std::ranges::any_of(found->second.slots, is_lost)) {
    state_.damaged.add_if_lost(chunk);
    co_return Error(Errc::corrupt, "chunk " + chunk.to_string() + " has lost pages");
  }
  std::vector<Piece> pieces = pieces_of(chunk, *series);
  const auto is_in_journal = [](const Piece& piece) { return piece.pages != piece.slot.present; };
  if (!series->written_back && std::ranges::any_of(pieces, is_in_journal)) {
    CO_TRY(co_await listener_.checkpoint());
    series->written_back = true;
    pieces = pieces_of(chunk, *series);
  }
  CO_TRY(co_await read_pieces(&pieces, series, token));
  std::vector<CorruptPage> corrupt;
  for (const Piece& piece : pieces) {
    if (piece.pages == 0) continue;
    const uint16_t bad = still_spoiled(state_, chunk, piece.index, piece.slot, piece.pages);
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if ((bad >> page & 1) == 0) continue;
      corrupt.push_back({.page = piece.index * kPagesPerUnit + page, .crc = piece.slot.crc[page]});
      note_damage(state_, chunk, corrupt.back().page, state_.layout.page_offset(home_page(piece.slot.unit, page)));
    }
  }
  if (!in_use) state_.slots.done_with(chunk);
  std::ranges::sort(corrupt, {}, &CorruptPage::page);
  co_return corrupt;
}

Task<Result<void>> ChunkVerifier::repair(ChunkId chunk, OfferedPages pages, CancelToken token) {
  const ChunkPin pin = state_.slots.pin(chunk);
  CO_TRY(co_await state_.slots.load(chunk));
  Result<void> repaired;
  for (auto next = pages.begin(); next != pages.end();) {
    const uint32_t index = next->first / kPagesPerUnit;
    uint32_t offered = 0;
    for (; next != pages.end() && next->first / kPagesPerUnit == index; ++next)
      offered |= 1U << (next->first % kPagesPerUnit);
    const uint16_t corrupt = co_await mender_.mend(chunk, index, token, &pages);
    if (corrupt == 0) {
      state_.damaged.forget_unit(chunk, index);
    } else if ((corrupt & offered) != 0 && !places_of(state_, chunk, index).empty()) {
      repaired = Error(Errc::corrupt, "a corrupt page can't be repaired");
    }
  }
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
  CO_TRY(co_await listener_.checkpoint());
  co_return repaired;
}

}  // namespace cairn::engine
