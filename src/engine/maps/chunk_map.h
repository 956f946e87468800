// The chunk map: what every chunk of the shard consists of. Checkpoints carry it to the store as one record a chunk
// (chunk_record.h). Only an index of the chunks is always in memory; their maps are cached (slot_cache.h).
#pragma once

#include <tsl/robin_set.h>

#include <array>
#include <bit>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "engine/geometry.h"
#include "engine/maps/chunk_index.h"
#include "engine/maps/fingerprints.h"
#include "engine/types.h"

namespace cairn::engine {

class Splits;

// A bit for each unit of a chunk.
using SlotMask = uint64_t;
inline constexpr SlotMask kAllSlots = UINT64_MAX;
static_assert(kUnitsPerChunk == 64);

// A unit of a chunk. A page is a hole (reads as zeroes), present (its bytes match its CRC, wherever they are), or lost
// (rot destroyed the only copy: it can't be read until it is written again).
// Invariants: present & lost == 0; unit == kNoUnit exactly when both are 0.
struct UnitSlot {
  Unit unit = kNoUnit;
  uint16_t present = 0;
  uint16_t lost = 0;
  std::array<uint32_t, kPagesPerUnit> crc{};
  Fingerprints fingerprints{};

  bool mapped() const { return unit != kNoUnit; }
  bool is_present(uint32_t page) const { return (present >> page & 1) != 0; }
  bool is_lost(uint32_t page) const { return (lost >> page & 1) != 0; }
};
static_assert(sizeof(UnitSlot) == 80);

// Pages of a slot that lie in another unit than the slot's: what was there when other chunks had the unit, too, and a
// small write had to go elsewhere (docs/design/engine.md). Always at the same place within the
// unit. Invariants: pages != 0, all present; no page is in two of them.
struct Inherited {
  Unit unit;
  uint16_t pages = 0;
  uint8_t slot = 0;
  bool operator==(const Inherited&) const = default;
};

// A chunk's slots, by unit of the chunk; fewer when the rest are holes. A clone has its source's until one of the two
// changes, so a snapshot of everything costs a few dozen bytes a chunk.
//
// They may be in the store only: then loaded() is all that can be asked.
class Slots {
 public:
  struct Body {
    std::vector<UnitSlot> units;
    std::vector<Inherited> inherited;  // few, in no order
    bool has_fingerprints = false;     // some slot has had any
  };

  bool loaded() const { return body_.get() != &none_; }
  void unload();
  // What they take, those that it shares with clones included.
  uint32_t memory_bytes() const;

  size_t size() const { return body().units.size(); }
  const UnitSlot& operator[](size_t index) const { return body().units[index]; }
  auto begin() const { return body().units.begin(); }
  auto end() const { return body().units.end(); }
  const std::vector<Inherited>& inherited() const { return body().inherited; }

  void prefetch_body() const { __builtin_prefetch(body_.get()); }

  // To change them: nobody else has them from now on.
  Body& change() {
    ASSERT(loaded());
    if (!body_) {
      body_ = std::make_shared<Body>();
    } else if (body_.use_count() > 1) {
      body_ = std::make_shared<Body>(*body_);
    }
    return *body_;
  }

 private:
  const Body& body() const {
    ASSERT(loaded());
    return body_ ? *body_ : none_;
  }

  static const Body none_;

  std::shared_ptr<Body> body_;  // null: no slots; &none_: not loaded
};

// Where MapImage has recorded a chunk's last change.
struct ChangeMark {
  uint32_t generation = 0;  // 0: nowhere
  uint32_t position = 0;
};

struct Chunk {
  GroupId group{};
  uint32_t size = 0;
  Index last_change{};
  Slots slots;
  SlotMask delta_slots = 0;  // those in its stored delta; known once the slots are loaded
  // The slot cache's:
  uint32_t counted_bytes = 0;
  bool used_lately = false;
  // For MapImage:
  uint8_t mapped_slots = 0;  // when it was last loaded or encoded; 0: unknown
  ChangeMark change{};
  // The address of the first slot when the slot cache last counted them. It may be stale, so it is only prefetched.
  uintptr_t slots_address = 0;

  // Unlike an access through `slots`, this waits for no cache miss.
  void prefetch_slots(SlotMask wanted) const;

  // To change it.
  UnitSlot& slot(uint32_t index) {
    auto& units = slots.change().units;
    if (index >= units.capacity()) units.reserve(std::bit_ceil(index + 1));  // resize() could exceed a full chunk
    if (index >= units.size()) units.resize(index + 1);
    return units[index];
  }
  const UnitSlot* find_slot(uint32_t index) const { return index < slots.size() ? &slots[index] : nullptr; }

  // The units that it references, once for each reference.
  std::vector<Unit> units() const;

  // Where a page lies that is present.
  HomePage home(uint32_t page) const {
    const uint32_t slot = page / kPagesPerUnit;
    const uint32_t of_unit = page % kPagesPerUnit;
    for (const Inherited& one : slots.inherited()) {
      if (one.slot == slot && (one.pages >> of_unit & 1) != 0) return home_page(one.unit, of_unit);
    }
    return home_page(slots[slot].unit, of_unit);
  }
  // Pages of the slot that lie in other units than its own.
  uint16_t inherited_pages(uint32_t slot) const {
    uint16_t pages = 0;
    for (const Inherited& one : slots.inherited()) {
      if (one.slot == slot) pages |= one.pages;
    }
    return pages;
  }
};

static_assert(sizeof(Chunk) == 64);

// For tables that go by the low bits: ids count in their last bytes.
struct ChunkHash {
  size_t operator()(const ChunkId& id) const noexcept {
    constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
    const auto halves = std::bit_cast<std::array<uint64_t, 2>>(id.bytes);
    return (halves[0] * kGoldenRatio ^ std::byteswap(halves[1])) * kGoldenRatio >> 32;
  }
};

// The shard's chunks: the index of the stored ones, overlaid by the resident ones, which are in use or have changed.
//
// Invariant: a chunk that differs from its entry in the index is resident, or noted as erased.
class ChunkMap {
 public:
  using Resident = std::map<ChunkId, Chunk>;
  using Iterator = Resident::iterator;

  // `splits` corrects the groups that the index names.
  explicit ChunkMap(const Splits* splits = nullptr) : splits_(splits) {}
  ChunkMap(const ChunkMap&) = delete;
  ChunkMap& operator=(const ChunkMap&) = delete;

  // Makes the chunk resident, without loading its slots. Unless it is pinned or changed, the result is valid only until
  // the slot cache shrinks.
  Iterator find(const ChunkId& id) {
    const auto found = find_resident(id);
    return found != end() ? found : find_in_index(id);
  }
  Resident::const_iterator find(const ChunkId& id) const { return const_cast<ChunkMap&>(*this).find(id); }
  Iterator end() { return resident_.end(); }
  Resident::const_iterator end() const { return resident_.end(); }
  // Creates the chunk if there is none.
  Chunk& operator[](const ChunkId& id);
  void set_on_create(std::function<void(ChunkId)> listener) { on_create_ = std::move(listener); }
  void erase(Iterator chunk);
  void erase(const ChunkId& id) {
    if (const auto found = find(id); found != end()) erase(found);
  }

  // These make no chunk resident, so they suit a walk over all chunks.
  std::optional<ChunkStat> stat(const ChunkId& id) const;
  bool contains(const ChunkId& id) const { return stat(id).has_value(); }
  // Returns the first chunk if `after` is empty.
  std::optional<ChunkId> next_after(std::optional<ChunkId> after) const;
  // The same among the chunks with a slot in several units, and some that had one or were deleted.
  std::optional<ChunkId> next_scattered(std::optional<ChunkId> after) const;
  // See Shard::list_group().
  ListStep list_group(GroupId group, ChunkId after, ChunkId until, size_t limit) const;
  // The resident chunk has such a slot.
  void note_scattered(const ChunkId& id) { scattered_.insert(id); }

  ChunkIndex& index() { return index_; }
  const ChunkIndex& index() const { return index_; }
  Iterator find_resident(const ChunkId& id) {
    const Table& table = table_of(id);
    const auto found = table.find(id);
    return found != table.end() ? *found : end();
  }
  // The chunk is not resident yet.
  Iterator make_resident(const ChunkId& id, Chunk chunk);
  // Callers must not add or remove chunks.
  Resident& resident() { return resident_; }
  const Resident& resident() const { return resident_; }
  // The index has the chunk as it is. Returns the next resident one.
  Iterator evict(Iterator chunk);
  // The same, but the chunk stays resident if it exists.
  void on_saved(const ChunkId& id) {
    erased_.erase(id);
    scattered_.erase(id);
  }

 private:
  static const ChunkId& id_of(const ChunkId& id) { return id; }
  static const ChunkId& id_of(Iterator chunk) { return chunk->first; }
  struct IdHash {
    size_t operator()(const auto& key) const { return ChunkHash()(id_of(key)); }
  };
  struct SameId {
    using is_transparent = void;  // NOLINT(readability-identifier-naming): the table looks for this name
    bool operator()(const auto& a, const auto& b) const { return id_of(a) == id_of(b); }
  };
  using Table = tsl::robin_set<Iterator, IdHash, SameId, std::allocator<Iterator>, /*StoreHash=*/true>;
  static constexpr uint32_t kTableBits = 4;

  Table& table_of(const ChunkId& id) { return tables_[ChunkHash()(id) >> (32 - kTableBits)]; }
  Iterator find_in_index(const ChunkId& id);
  std::optional<ChunkStat> stat_in_index(const ChunkId& id) const;

  const Splits* splits_;
  std::function<void(ChunkId)> on_create_;
  ChunkIndex index_;
  Resident resident_;
  // Exactly the resident chunks, by hash. There are several tables so that growing one doesn't stall the reactor.
  std::array<Table, 1U << kTableBits> tables_;
  // Both only until the chunk is saved.
  std::set<ChunkId> erased_;
  std::set<ChunkId> scattered_;
};

}  // namespace cairn::engine
