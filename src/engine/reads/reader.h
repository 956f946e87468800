// Reader: bytes of chunks, from memory or the device, never unchecked.
//
// A read looks everything up at once and then waits for the device without holding anything but a ticket that keeps the
// units it reads from being given to others. Meanwhile a page may be replaced, and a checkpoint may write it home in
// place: then its bytes don't match the CRC that was looked up, and the read looks it up again. Bytes that don't match
// although nothing changed are rotten, and are never served: the RepairSource may have the right ones.
//
// What is in memory has lain there for hours, perhaps, and is checked in the same way, at the last moment: what has
// changed by itself is read from the device. So every answer has the map's checksums (mem/checksums.h), and nobody
// makes others.
//
// For clients that read in order (read_streams.h) the next pieces are brought into the cache meanwhile
// (reader_ahead.cc). A read of what is on its way waits for it instead of asking the device again.
// A fragmented chunk is read ahead in one sweep across the disk instead, so that each of its regions costs one seek.
#pragma once

#include <array>
#include <list>

#include "engine/device/device_group.h"
#include "engine/reads/read_gate.h"
#include "engine/reads/read_plan.h"
#include "engine/reads/read_streams.h"
#include "engine/scrub/refetch.h"
#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::engine {

class Reader {
 public:
  class Listener {
   public:
    // A read is over: units may have waited for it.
    virtual void on_read_done() = 0;
    // The device doesn't give this page's bytes any more.
    virtual void on_damage(ChunkId chunk, uint32_t page) = 0;
    // Nothing has been written to the journal at or after this position.
    virtual Lsn journal_head() const = 0;

   protected:
    ~Listener() = default;
  };

  Reader(ShardState& state, Listener& listener);

  // Needs one block for zeroes.
  Task<Result<void>> start();
  // New reads are refused (closed), and those under way put nothing into the cache any more.
  void refuse() { refusing_ = true; }
  // Waits for the reads under way. Call refuse() before.
  Task<void> stop();
  Task<Result<mem::BufChain>> read(ChunkId chunk, uint32_t offset, uint32_t length, CancelToken token,
                                   mem::Purpose purpose, IoClass io_class);

 private:
  // What is wrong with what was read.
  struct Finding {
    bool changed = false;              // a page was replaced meanwhile
    std::vector<SpoiledPage> spoiled;  // and these were not
  };
  class Ticket {
   public:
    explicit Ticket(Reader& reader) : reader_(reader), ticket_(reader.state_.space.enter_read()) {}
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;
    ~Ticket() {
      reader_.state_.space.leave_read(ticket_);
      reader_.listener_.on_read_done();
    }

   private:
    Reader& reader_;
    uint64_t ticket_;
  };
  class UnderWay {
   public:
    explicit UnderWay(Reader& reader) : reader_(reader) { ++reader_.under_way_; }
    UnderWay(const UnderWay&) = delete;
    UnderWay& operator=(const UnderWay&) = delete;
    ~UnderWay() {
      if (--reader_.under_way_ == 0) reader_.idle_.set();
    }

   private:
    Reader& reader_;
  };

  // A piece of a chunk that is being read ahead.
  struct Piece {
    ChunkId chunk;
    uint32_t offset = 0;
    uint32_t end = 0;
    bool is_sweep = false;
  };

  // The most that one sweep reads. Zero: there are no sweeps.
  uint32_t sweep_bytes() const;
  bool needs_sweep(ChunkId id, const Chunk& chunk) const;
  // Whether the read belongs to a stream that has reached a range for which no sweep has been considered.
  bool may_start_sweep(ChunkId id, Extent range, const ReadStreams::Advice& advice) const;
  Task<void> start_sweep(ChunkId id, uint32_t offset);
  Task<Errc> sweep(const ReadPlan* plan, mem::BufChain memory);
  void read_ahead(ChunkId id, const ReadStreams::Advice& advice);
  Task<void> bring(Piece piece);
  Task<void> bring_into_cache(Piece piece);
  bool is_coming(ChunkId id, uint32_t offset, uint32_t length) const;
  Task<Result<void>> wait_for_coming(ChunkId id, uint32_t offset, uint32_t length, CancelToken token);

  void add_reads(DeviceGroup& group, const ReadPlan& plan, mem::BufChain memory);
  static Result<void> end_reads(ChunkId id, Errc result);
  Finding check(ChunkId id, const ReadPlan& plan, const mem::BufChain& memory);
  uint16_t memory_check_turn() const;
  bool check_memory(const ReadPlan& plan, mem::Purpose purpose);
  void report(ChunkId id, const ReadPiece& piece, uint32_t index);
  void keep(ChunkId id, const ReadPlan& plan, const mem::BufChain& memory);
  void keep_piece(const Chunk& chunk, const ReadPlan& plan, const ReadPiece& piece, const mem::BufChain& memory,
                  size_t begin);
  mem::BufChain assemble(ReadPlan& plan, mem::BufChain memory);
  void append_zeroes(mem::BufChain& chain, size_t size);

  ShardState& state_;
  Listener& listener_;
  mem::Buf zeroes_;  // there as long as a read is under way
  bool refusing_ = false;
  uint64_t under_way_ = 0;
  Event idle_;
  // By mem::Purpose. A read must not queue behind one that waits for memory which the first one's caller holds.
  std::array<ReadGate, mem::kPurposes> gates_;
  ReadStreams streams_;
  std::list<Piece> coming_;
  std::array<Piece, 16> considered_{};  // for sweeps; the latest is first
  Event arrived_;
  Scope ahead_;
};

}  // namespace cairn::engine
