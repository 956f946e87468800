// The two ends of a group's way to another shard. What they exchange is small; payload is read by the target from where
// the group is served, so that it passes like every other.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "engine/types.h"
#include "kv/batch.h"
#include "kv/ordered_store.h"
#include "reactor/cancel.h"
#include "reactor/sync.h"
#include "replica/group_host.h"

namespace cairn::replica {

struct ListedChunk {
  engine::ChunkId id;
  uint32_t size = 0;
  engine::Index last_change{};
  uint32_t parent = 0;   // see Group::find_parent; only of those that changed
  bool is_lost = false;  // see CopySource::check_maps
};

// Part of a group's chunks, in order: all that it has in (after, until].
struct ChunkList {
  engine::ChunkId after;
  engine::ChunkId until;
  std::vector<ListedChunk> chunks;
  bool more = false;
};

// Where the group is.
class CopySource {
 public:
  // Calls end with the token's reason when it is cancelled. The host outlives the source.
  CopySource(GroupHost& host, engine::GroupId group, CancelToken stopping)
      : host_(host), group_(group), stopping_(stopping) {}

  // Chunks that change from now on have a later last_change.
  Result<engine::Index> position();
  // As many as fit a page; one that has much to copy, of what changed after `since`, ends earlier.
  Task<Result<ChunkList>> list(engine::ChunkId after, engine::Index since);
  // For a group without other replicas. Marks the chunks that changed after `since` and have a corrupt map as lost, so
  // that the target stores them as unreadable. Errors: corrupt (there are some, and the loss is not accepted).
  Task<Result<void>> check_maps(ChunkList* list, engine::Index since, bool accepts_loss);
  Task<Result<void>> watch_keys(size_t most_bytes);
  // A part of the keys with their values, from `begin`.
  Task<Result<kv::ScanResult>> scan(std::string begin);
  // What changed since the last call, as it is now, in batches that fit a log entry. None: too much did.
  Task<Result<std::optional<std::vector<std::vector<kv::Mutation>>>>> changed_keys();
  Task<Result<void>> freeze();
  void thaw();

 private:
  Result<Group*> group() { return host_.find(group_); }

  GroupHost& host_;
  engine::GroupId group_;
  CancelToken stopping_;
};

// Reads chunks where the group is served.
class ChunkReader {
 public:
  virtual ~ChunkReader() = default;
  virtual Task<Result<mem::BufChain>> read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                           CancelToken cancel) = 0;
  // See engine::Shard::mapped_units().
  virtual Task<Result<uint64_t>> units(engine::ChunkId /*chunk*/, CancelToken /*cancel*/) { co_return UINT64_MAX; }
  // How large the next piece of a whole chunk may be.
  virtual uint32_t next_piece_bytes() { return kChunkPieceBytes; }
  // The unit_digests() of a range. Within a node, reading the bytes costs less.
  virtual bool has_digests() const { return false; }
  virtual Task<Result<std::string>> digests(engine::ChunkId /*chunk*/, engine::Extent /*range*/,
                                            CancelToken /*cancel*/) {
    co_return Error(Errc::unsupported);
  }
  // The target is about to delete its copy of the chunk. The source may need that copy for a repair.
  virtual Task<Result<void>> before_replacing(engine::ChunkId /*chunk*/) { co_return Result<void>(); }

 protected:
  static constexpr uint32_t kChunkPieceBytes = 1 << 20;
};

// Where it goes: a group that nobody uses yet.
class CopyTarget {
 public:
  // All outlive the target.
  struct Context {
    Loop& loop;
    mem::Pool& pool;
    ChunkReader& source;
    CancelToken stopping;
  };
  CopyTarget(const Context& context, Group& copy);

  // Makes this part of the chunks as the source has it; what didn't change after `since` is here. Bytes copied.
  Task<Result<uint64_t>> take(const ChunkList& list, engine::Index since, uint64_t* progress_bytes = nullptr);
  // Copies these chunks whole, in the order of their ids. Bytes copied.
  Task<Result<uint64_t>> take_chunks(std::vector<ListedChunk> chunks, uint64_t* progress_bytes = nullptr);
  // Copies whole pages, several pieces at a time. Bytes copied.
  struct Piece {
    engine::ChunkId chunk;
    engine::Extent range;
  };
  static constexpr uint32_t kRangePieceBytes = 256 << 10;  // at most
  Task<Result<uint64_t>> take_pieces(std::vector<Piece> pieces);
  // Deletes what the list lacks.
  Task<Result<void>> delete_missing(const ChunkList& list);
  Task<Result<void>> put(std::vector<kv::Mutation> mutations);

 private:
  struct Work;
  struct Pieces;
  Task<Result<uint64_t>> take_piece(Piece piece);
  Task<Result<void>> take_chunk(ListedChunk chunk);
  // True: the chunk is here with mostly the same data, kept or cloned from its parent. False: it isn't here.
  Task<Result<bool>> begin_chunk(ListedChunk chunk);
  // Fails with not_found if the source has deleted the chunk.
  Task<Result<void>> copy_pieces(ListedChunk chunk, bool is_there);
  Task<void> copy_piece(Piece piece, bool is_there, Result<void>* result);
  Task<Result<void>> take_what_differs(Piece piece);
  Task<Result<void>> write_what_differs(engine::ChunkId chunk, uint32_t offset, mem::BufChain data);
  Task<Result<void>> write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data);

  const Context context_;
  Group& copy_;
  Semaphore filling_;  // one chunk at a time starts its reads
  Semaphore reads_;
  Semaphore pieces_;  // being read or written
};

// Of the keys and values that are copied at a time.
inline constexpr size_t kCopyBatchBytes = kv::kMaxBatchBytes / 4;  // and one value of any size

}  // namespace cairn::replica
