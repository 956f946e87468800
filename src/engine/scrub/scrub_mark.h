// How far the scrub is, kept in the store with each checkpoint, so that a pass goes on where it was.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/endian.h"
#include "base/status.h"
#include "base/time.h"
#include "engine/types.h"

namespace cairn::engine {

struct ScrubMark {
  uint64_t passes = 0;         // completed
  ChunkId after;               // chunks up to this one are done in the pass under way
  uint64_t checked_units = 0;  // in it
  Duration elapsed;            // since it began, without the time that the shard was closed
  // Whether an operator has requested this pass, and the last completed one.
  bool is_requested = false;
  bool was_last_requested = false;
};

struct ScrubMarkOnDisk {
  static constexpr uint16_t kVersion = 1;
  static constexpr uint16_t kRequested = 1;
  static constexpr uint16_t kLastRequested = 2;
  Le16 version;
  Le16 flags;
  Le32 crc;  // of the whole value, this field as zero
  Id128 after;
  Le64 passes;
  Le64 checked_units;
  Le64 elapsed_ms;
};
static_assert(sizeof(ScrubMarkOnDisk) == 48);
static_assert(offsetof(ScrubMarkOnDisk, after) == 8 && offsetof(ScrubMarkOnDisk, elapsed_ms) == 40);

std::string encode_scrub_mark(const ScrubMark& mark);
// Errors: corrupt, unsupported (a newer version).
Result<ScrubMark> decode_scrub_mark(std::string_view value);

}  // namespace cairn::engine
