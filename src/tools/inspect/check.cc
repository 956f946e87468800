#include "tools/inspect/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "base/crc32c.h"
#include "engine/journal/journal.h"
#include "tools/inspect/checkpoint_view.h"
#include "tools/inspect/device_view.h"

namespace cairn::inspect {
namespace {

using engine::ChunkId;
using engine::kPageBytes;
using engine::kPagesPerUnit;
using engine::kUnitBytes;
using engine::Unit;
using engine::UnitSlot;

class ShardCheck {
 public:
  ShardCheck(engine::BlockDevice& device, mem::Pool& pool, kv::OrderedStore& store, engine::ShardExtent extent,
             engine::ShardLayout layout, Progress progress)
      : device_(device), pool_(pool), store_(store), extent_(extent), layout_(layout), progress_(std::move(progress)) {
    report_.shard = extent.shard;
  }

  Task<Result<ShardReport>> run();

 private:
  // One unit with the sums that its pages should have.
  struct Place {
    Unit unit;
    engine::GroupId group;
    ChunkId chunk;
    uint32_t first_page;  // of the chunk
    uint16_t present;
    std::array<uint32_t, kPagesPerUnit> crc;
  };

  void problem(std::string what) { report_.problems.push_back(std::move(what)); }
  Task<Result<void>> look_at_superblocks();
  void compare_with_store();
  Task<Result<void>> look_at_journal();
  Task<Result<void>> read_inline_pages(engine::Lsn first, uint32_t count);
  void claim_units();
  void skip_rewritten_pages();
  void share_units();
  bool agree(const Place& one, const Place& other);
  Task<Result<void>> read_units();
  void bad_page(const Place& place, uint32_t page, bool unreadable);

  engine::BlockDevice& device_;
  mem::Pool& pool_;
  kv::OrderedStore& store_;
  const engine::ShardExtent extent_;
  const engine::ShardLayout layout_;
  Progress progress_;
  engine::Superblock superblock_;
  CheckpointView checkpoint_;
  std::vector<Place> places_;
  // Pages that an entry of the journal replaces: a checkpoint that was cut off may have written them home already.
  std::set<std::pair<ChunkId, uint32_t>> rewritten_;
  // The same where clones are concerned: which of them had a unit for itself when it was written to is a long story, so
  // a page of a shared unit isn't held against anybody when an entry replaces a page at its place in any unit.
  std::map<engine::GroupId, uint16_t> rewritten_places_;
  bool clones_in_journal_ = false;
  ShardReport report_;
};

Task<Result<void>> ShardCheck::look_at_superblocks() {
  CO_TRY(const auto view, co_await view_superblocks(device_, pool_, extent_));
  for (uint32_t slot = 0; slot < view.slots.size(); ++slot) {
    const auto& one = view.slots[slot];
    if (one) {
      ++report_.superblocks_whole;
    } else if (one.code() != Errc::not_found) {
      problem(fmt::format("superblock {}: {}", slot, one.error().to_string()));
    }
  }
  if (!view.current) co_return Error(Errc::corrupt, "no superblock is intact, so the start of the journal is unknown");
  superblock_ = *view.slots[*view.current];
  if (const uint32_t twin = *view.current ^ 1; view.slots[twin].code() == Errc::not_found) {
    problem(fmt::format("superblock {}: the second copy of the current superblock is missing", twin));
  }
  co_return Result<void>{};
}

void ShardCheck::compare_with_store() {
  for (const std::string& what : checkpoint_.problems) problem(what);
  const auto& identity = checkpoint_.identity;
  if (!identity) {
    if (superblock_.checkpoint > 0) {
      problem(fmt::format(
          "the metadata store should contain checkpoint {}, but has none: it belongs to another device, or was emptied",
          superblock_.checkpoint));
    }
    return;
  }
  if (identity->device != extent_.device || identity->shard != extent_.shard) {
    problem(fmt::format("the metadata store belongs to shard {} of device {}", identity->shard,
                        identity->device.to_string()));
  }
  // The store is written first.
  if (identity->checkpoint != superblock_.checkpoint && identity->checkpoint != superblock_.checkpoint + 1) {
    problem(fmt::format("the device is at checkpoint {} and the metadata store at {}: one of them is an older copy",
                        superblock_.checkpoint, identity->checkpoint));
  }
}

// A replay passes over unreadable ones, because a node tries again when it needs them.
Task<Result<void>> ShardCheck::read_inline_pages(engine::Lsn first, uint32_t count) {
  CO_TRY(auto memory, co_await pool_.alloc(kPageBytes, mem::Purpose::internal));
  for (uint32_t page = 0; page < count; ++page) {
    const uint64_t offset = engine::Journal::device_offset(layout_, first + uint64_t{page} * kPageBytes);
    if (co_await engine::read(device_, offset, memory)) continue;
    problem(fmt::format("the device can't read a small write in the journal, at offset {}", offset));
  }
  co_return Result<void>{};
}

Task<Result<void>> ShardCheck::look_at_journal() {
  const engine::JournalIdentity identity{.device = extent_.device, .shard = extent_.shard};
  CO_TRY(const auto replay,
         co_await engine::replay_journal(device_, pool_, layout_, identity, superblock_, checkpoint_));
  if (replay.damage) problem(*replay.damage);
  if (replay.rotten_pages > 0)
    problem(fmt::format("{} pages of small writes are corrupt in the journal", replay.rotten_pages));
  report_.journal_entries = replay.entries.size();
  for (const engine::ReplayedEntry& entry : replay.entries) {
    CO_TRY(co_await read_inline_pages(entry.inline_lsn, entry.record.plan.inline_pages()));
    const engine::Record& record = entry.record;
    clones_in_journal_ |= record.kind == engine::EntryKind::chunk_clone;
    const uint32_t first = record.offset / kPageBytes;
    const auto pages = static_cast<uint32_t>(record.page_crcs.size());
    for (uint32_t page = 0; page < pages; ++page) {
      if (page >= record.plan.head_pages && page < pages - record.plan.tail_pages) continue;
      const uint32_t of_chunk = record.chunk_page(page);
      rewritten_.emplace(record.chunk, of_chunk);
      rewritten_places_[record.group] |= static_cast<uint16_t>(1u << of_chunk % kPagesPerUnit);
    }
    // What the maps have by now is read with them.
    if (checkpoint_.was_applied(record)) continue;
    for (uint32_t i = 0; i < record.plan.unit_count; ++i) {
      const uint32_t at = record.plan.head_pages + i * kPagesPerUnit;
      const uint32_t count = std::min(kPagesPerUnit, pages - record.plan.tail_pages - at);
      Place place{.unit = record.units[i],
                  .group = record.group,
                  .chunk = record.chunk,
                  .first_page = first + at,
                  .present = 0,
                  .crc = {}};
      for (uint32_t k = 0; k < count; ++k) {
        place.present = static_cast<uint16_t>(place.present | 1u << k);
        place.crc[k] = record.page_crcs[at + k];
      }
      places_.push_back(place);
    }
  }
  co_return Result<void>{};
}

// Also in units that only the journal knows, since a write-back needs no checkpoint.
void ShardCheck::skip_rewritten_pages() {
  for (Place& place : places_) {
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      const auto bit = static_cast<uint16_t>(1u << page);
      if (rewritten_.contains({place.chunk, place.first_page + page})) {
        place.present = static_cast<uint16_t>(place.present & ~bit);
      }
    }
  }
}

void ShardCheck::claim_units() {
  report_.chunks = checkpoint_.chunks.size();
  for (const auto& [id, chunk] : checkpoint_.chunks) {
    for (uint32_t index = 0; index < chunk.slots.size(); ++index) {
      const UnitSlot& slot = chunk.slots[index];
      if (!slot.mapped()) continue;
      report_.lost_pages += static_cast<uint64_t>(std::popcount(slot.lost));
      const auto own = static_cast<uint16_t>(slot.present & ~chunk.inherited_pages(index));
      Place place{.unit = slot.unit,
                  .group = chunk.group,
                  .chunk = id,
                  .first_page = index * kPagesPerUnit,
                  .present = own,
                  .crc = slot.crc};
      places_.push_back(place);
      for (const engine::Inherited& one : chunk.slots.inherited()) {
        if (one.slot != index) continue;
        place.unit = one.unit;
        place.present = one.pages;
        places_.push_back(place);
      }
    }
  }
}

bool ShardCheck::agree(const Place& one, const Place& other) {
  if (one.group != other.group) return false;
  const uint32_t both = one.present & other.present & ~rewritten_places_[one.group];
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((both >> page & 1) != 0 && one.crc[page] != other.crc[page]) return false;
  }
  return true;
}

// Brings together those who claim the same unit: it is read once.
void ShardCheck::share_units() {
  std::ranges::sort(places_, {}, [](const Place& one) { return std::tuple(one.unit, one.chunk, one.first_page); });
  std::vector<Place> units;
  for (size_t i = 0; i < places_.size();) {
    Place all = places_[i];
    size_t end = i + 1;
    for (; end < places_.size() && places_[end].unit == all.unit; ++end) {
      const Place& other = places_[end];
      if (!agree(all, other)) {
        problem(fmt::format("chunks {} and {} both claim unit {}, and neither is a clone of the other",
                            all.chunk.to_string(), other.chunk.to_string(), all.unit.value));
      }
      for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
        if ((other.present & ~all.present & 1u << page) != 0) all.crc[page] = other.crc[page];
      }
      all.present |= other.present;
    }
    const bool shared = end - i > 1;
    if (shared) ++report_.shared_units;
    if (shared || clones_in_journal_) all.present = static_cast<uint16_t>(all.present & ~rewritten_places_[all.group]);
    ++report_.units;
    if (all.present != 0) units.push_back(all);
    i = end;
  }
  places_ = std::move(units);
}

void ShardCheck::bad_page(const Place& place, uint32_t page, bool unreadable) {
  ++report_.bad_pages;
  if (report_.first_bad.size() == kShownBadPages) return;
  report_.first_bad.push_back({.chunk = place.chunk,
                               .page = place.first_page + page,
                               .offset = layout_.unit_offset(place.unit) + uint64_t{page} * kPageBytes,
                               .unreadable = unreadable});
}

Task<Result<void>> ShardCheck::read_units() {
  CO_TRY(auto memory, co_await pool_.alloc(kUnitBytes, mem::Purpose::internal));
  for (size_t i = 0; i < places_.size(); ++i) {
    const Place& place = places_[i];
    const bool whole = bool(co_await engine::read(device_, layout_.unit_offset(place.unit), memory));
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if ((place.present >> page & 1) == 0) continue;
      ++report_.pages;
      const mem::Buf one = memory.slice(size_t{page} * kPageBytes, kPageBytes);
      const uint64_t at = layout_.unit_offset(place.unit) + uint64_t{page} * kPageBytes;
      // A sector that can't be read shouldn't hide its neighbours.
      const bool readable = whole || bool(co_await engine::read(device_, at, one));
      if (!readable || crc32c(one.bytes()) != place.crc[page]) bad_page(place, page, !readable);
    }
    if (progress_) progress_((i + 1) * uint64_t{kUnitBytes}, places_.size() * uint64_t{kUnitBytes});
  }
  co_return Result<void>{};
}

Task<Result<ShardReport>> ShardCheck::run() {
  if (auto found = co_await look_at_superblocks(); !found) {
    problem(found.error().to_string());
    co_return std::move(report_);
  }
  auto checkpoint = co_await view_checkpoint(store_, layout_.unit_count);
  if (checkpoint.code() == Errc::corrupt) {
    problem(checkpoint.error().to_string());
    co_return std::move(report_);
  }
  CO_TRY(checkpoint_, std::move(checkpoint));
  compare_with_store();
  CO_TRY(co_await look_at_journal());
  claim_units();
  skip_rewritten_pages();
  share_units();
  CO_TRY(co_await read_units());
  co_return std::move(report_);
}

}  // namespace

Task<Result<ShardReport>> check_shard(engine::BlockDevice& device, mem::Pool& pool, kv::OrderedStore& store,
                                      engine::ShardExtent extent, Progress progress) {
  CO_TRY(const auto layout, engine::ShardLayout::of(extent));
  ShardCheck check(device, pool, store, extent, layout, std::move(progress));
  co_return co_await check.run();
}

}  // namespace cairn::inspect
