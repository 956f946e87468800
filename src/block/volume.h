// Volume: a disk as its gateways see it, on one reactor. Any number of gateways, on any reactors, may use the same
// volume at once; an answered write is seen by every later read, wherever that is made.
//
// Offsets and lengths are bytes, multiples of the volume's block. Each acknowledged change is on stable storage: there
// is no volatile cache to flush, and FUA costs nothing. One call changes each 4 KiB page (and with 512-byte blocks each
// block) wholly or not at all; larger ones may be half done after a crash, as on any disk.
//
// Errors of every call: invalid_argument (a range that the volume doesn't have, or isn't made of blocks), not_found
// (the volume has been deleted), no_space, busy, unavailable, corrupt (a medium error: the bytes are damaged),
// device_fenced, timed_out, cancelled. client::outcome_unknown() tells which leave a change in doubt.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "block/targets/window_leaders.h"
#include "block/volumes/reservations.h"
#include "client/client.h"
#include "mem/buf_chain.h"
#include "reactor/task.h"

namespace cairn::block {

struct VolumeInfo {
  Id128 id{};  // never used for another volume: what identifiers of SCSI and NVMe are made of
  std::string name{};
  uint64_t bytes = 0;          // a multiple of block_bytes
  uint32_t block_bytes = 512;  // or 4096
  bool read_only = false;      // a snapshot

  uint64_t blocks() const { return bytes / block_bytes; }
  bool operator==(const VolumeInfo&) const = default;
};

struct Range {
  uint64_t offset = 0;
  uint64_t length = 0;

  uint64_t end() const { return offset + length; }
  bool operator==(const Range&) const = default;
};

class Volume {
 public:
  using CallContext = client::CallContext;
  // One call's bytes; gateways tell their initiators.
  static constexpr uint32_t kMaxTransfer = 4 * 1024 * 1024;
  // compare_and_write() doesn't cross a multiple of this.
  static constexpr uint64_t kAtomicBoundary = 4 * 1024 * 1024;
  // clone_from() takes multiples of this.
  static constexpr uint64_t kCloneGrain = engine::kUnitBytes;

  virtual ~Volume() = default;

  // Size and name may change between two calls (Exports tells).
  virtual const VolumeInfo& info() const = 0;
  // Whether this reactor stores that byte itself; the same up to the next multiple of kAtomicBoundary. A hint: data
  // moves, and is reached from everywhere.
  virtual bool is_near(uint64_t offset) const = 0;
  // None: the volume is wide. A change counts as one of the paths (Exports tells).
  virtual std::optional<WindowKey> window() const { return std::nullopt; }
  // A reactor of this process that leads a group of a narrow volume. Consecutive values of `spread` choose consecutive
  // groups. It is a hint, and too slow to ask for each command.
  virtual std::optional<uint32_t> leading_reactor(uint32_t /*spread*/) const { return std::nullopt; }

  // The volume's limits. Whoever is about to do something with so many bytes passes here first, before it has memory
  // for them: what waits for its turn must not keep others from theirs. False: it isn't its turn yet, see
  // wait_for_turn().
  virtual bool try_turn(uint64_t bytes) = 0;
  // Errors: the token's reason.
  virtual Task<Result<void>> wait_for_turn(uint64_t bytes, CancelToken cancel) = 0;

  // Exactly `length` bytes, at most kMaxTransfer; what was never written or has been discarded reads as zeroes.
  virtual Task<Result<mem::BufChain>> read(uint64_t offset, uint32_t length, CallContext context) = 0;
  // Changes can be cancelled before they begin and while they wait for the volume, and no longer.
  //
  // At most kMaxTransfer. Copies nothing if each slice is aligned to 4 KiB in memory, offset and length too.
  virtual Task<Result<void>> write(uint64_t offset, mem::BufChain data, CallContext context) = 0;
  // Writes if the volume has `expected` there, of the data's size, in one atomic step. Else mismatch_at() is
  // the offset in `expected` of the first byte that differs.
  virtual Task<Result<void>> compare_and_write(uint64_t offset, mem::BufChain expected, mem::BufChain data,
                                               CallContext context) = 0;
  // Any length. zero() keeps the space, or takes it; discard() gives it back, and the range reads as zeroes.
  virtual Task<Result<void>> zero(Range range, CallContext context) = 0;
  virtual Task<Result<void>> discard(Range range, CallContext context) = 0;
  // The range becomes what another volume of this reactor has at the same place; no data moves, and they share the
  // space. That takes volumes of one family (layer.h); one without data and snapshots joins its source's for it.
  // unsupported: these two can't share, and nothing has changed.
  virtual Task<Result<void>> clone_from(Volume* source, Range range, CallContext context) = 0;
  // The parts of the range that hold data, ascending and apart, at a granularity of at least 4 KiB.
  virtual Task<Result<std::vector<Range>>> mapped(Range range, CallContext context) = 0;

  // Who may use the volume: see reservations.h. The state as of now on this reactor: to be looked at right before each
  // call, with no wait in between.
  virtual const ReservationState& reservations() const = 0;
  // Returns when all gateways on all reactors obey the new state, and calls have ended that were begun under another
  // one. (A call that waited meanwhile answers busy.) Errors: condition_failed (a reservation conflict),
  // invalid_argument.
  virtual Task<Result<void>> reserve(ReservationCommand command, CallContext context) = 0;
};

}  // namespace cairn::block
