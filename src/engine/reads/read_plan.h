// Where each part of a read comes from, as the chunk map has it at one moment.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>

#include "base/status.h"
#include "engine/shard/shard_state.h"
#include "mem/buf_chain.h"

namespace cairn::engine {

// A run of pages from one source, with the CRCs that they had.
struct ReadPiece {
  enum class Source : uint8_t { zero, memory, device, journal };
  Source source = Source::zero;
  uint32_t first_page = 0;  // of the chunk
  uint32_t pages = 0;
  mem::Buf memory;      // memory
  HomePage home{};      // memory, device: of the first page; the others follow
  Lsn lsn{};            // journal: always one page
  uint32_t crc_at = 0;  // of the first page's CRC: device, journal: in ReadPlan::crcs, memory: in memory_crcs
};

struct ReadPlan {
  boost::container::small_vector<ReadPiece, 2> pieces;  // in order, without gaps
  boost::container::small_vector<uint32_t, 16> crcs;
  boost::container::small_vector<uint32_t, 16> memory_crcs;
  std::vector<uint32_t> fingerprints;  // beside `crcs`, as far as the pages have any
  uint64_t device_bytes = 0;           // of memory that has to be read into
  // When the plan was made:
  Index last_change{};
  uint64_t superblock_generation = 0;
  uint64_t unshared_units = 0;  // Space::came_to_one_name()

  uint32_t fingerprint(size_t at) const { return at < fingerprints.size() ? fingerprints[at] : 0; }
};

// Of whole pages [first, first + count) of the chunk. corrupt: one of them is lost.
Result<ReadPlan> plan_read(ShardState& state, const Chunk& chunk, uint32_t first, uint32_t count, PageCache::Use use);

// Whether the page at `index` of a device or journal piece is still where the plan found it, with the same CRC. If it
// is, and its bytes don't match, they are rotten; if not, they were just replaced, or the chunk's map isn't in memory
// any more.
bool is_current(const ShardState& state, const Chunk& chunk, const ReadPlan& plan, const ReadPiece& piece,
                uint32_t index);

// Whether a write to the chunk may have been applied and written back since the plan was made. is_current() can miss
// that, because all contents of a page that ends in its own CRC32C have the same checksum.
bool may_be_overwritten(const ShardState& state, const Chunk& chunk, const ReadPlan& plan);
// Likewise, whether another chunk's page may have been written where the plan reads: by a clone that is left as the
// only owner of a unit, or by the journal, which has reached `journal_head`.
bool may_be_reused(const ShardState& state, ChunkId id, const ReadPlan& plan, Lsn journal_head);

}  // namespace cairn::engine
