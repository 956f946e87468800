#include "engine/reads/read_streams.h"

#include <algorithm>
#include <bit>

#include "engine/geometry.h"

namespace cairn::engine {
namespace {

constexpr uint32_t kFirstWindow = 2 * kUnitBytes;
// So many reads of others does a stream survive longer than a single read does.
constexpr uint64_t kStreamBonus = 1024;

}  // namespace

ChunkId next_chunk(ChunkId chunk) {
  for (size_t i = chunk.bytes.size(); i > chunk.bytes.size() - sizeof(uint32_t); --i) {
    if (++chunk.bytes[i - 1] != 0) break;
  }
  return chunk;
}

size_t ReadStreams::find(ChunkId chunk, uint32_t offset) const {
  uint32_t possible = 0;
  for (size_t i = 0; i < kStreams; ++i) possible |= uint32_t{next_[i] == offset} << i;
  for (; possible != 0; possible &= possible - 1) {
    const auto index = static_cast<size_t>(std::countr_zero(possible));
    if (streams_[index].chunk == chunk) return index;
  }
  return kNone;
}

// In turn, but streams that were read from lately stay, unless there is nothing else.
size_t ReadStreams::next_victim() {
  for (size_t i = 0; i < kStreams; ++i) {
    hand_ = (hand_ + 1) % kStreams;
    if (streams_[hand_].window == 0 || reads_ - streams_[hand_].last_use > kStreamBonus) return hand_;
  }
  return hand_ = (hand_ + 1) % kStreams;
}

ReadStreams::Advice ReadStreams::note(ChunkId chunk, uint32_t offset, uint32_t length) {
  if (most_ahead_ == 0 || length == 0 || length > kChunkBytes || offset > kChunkBytes - length) return {};
  ++reads_;
  const uint32_t end = offset + length;
  size_t index = find(chunk, offset);
  const bool is_new = index == kNone;
  if (is_new) index = next_victim();
  Stream* const stream = &streams_[index];
  Advice advice;
  if (is_new) {
    *stream = {.chunk = chunk, .ahead = end};
  } else {
    advice.in_order = true;
    stream->window = std::min(most_ahead_, std::max({stream->window * 2, length * 2, kFirstWindow}));
    advice.window = stream->window;
    stream->ahead = std::max(stream->ahead, end);
    // In pieces of half a window, not with each small read.
    if (stream->ahead - end <= stream->window / 2) {
      advice.from = stream->ahead;
      advice.to = stream->ahead = static_cast<uint32_t>(round_up(end + stream->window, kUnitBytes));
    }
  }
  next_[index] = end;
  stream->last_use = reads_;
  if (end == kChunkBytes) {
    stream->chunk = next_chunk(chunk);
    next_[index] = 0;
    stream->ahead -= kChunkBytes;
  }
  return advice;
}

}  // namespace cairn::engine
