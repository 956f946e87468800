#include "object/records/layout.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::object {

Layout::Layout(DataRef data) : size_(data.size) {
  if (data.size > 0) runs_.push_back({.data = data, .begin = 0});
}

Layout::Layout(const PartTable& table) {
  runs_.reserve(table.parts.size());
  for (const TablePart& part : table.parts) {
    if (part.data.size == 0) continue;
    runs_.push_back({.data = part.data, .begin = size_});
    size_ += part.data.size;
  }
}

Piece piece_at(DataId data, uint64_t within, uint64_t length) {
  return {.chunk = data.chunk(static_cast<uint32_t>(within / engine::kChunkBytes)),
          .offset = static_cast<uint32_t>(within % engine::kChunkBytes),
          .length = static_cast<uint32_t>(std::min<uint64_t>(kPieceBytes - within % kPieceBytes, length))};
}

Layout::Span Layout::at(uint64_t position, uint64_t end) const {
  ASSERT(position < end);
  ASSERT(end <= size_);
  const auto next = std::ranges::upper_bound(runs_, position, {}, &Run::begin);
  ASSERT(next != runs_.begin());
  const Run& run = *std::prev(next);
  const uint64_t run_end = next == runs_.end() ? size_ : next->begin;
  return {.run = run.data, .offset = position - run.begin, .length = std::min(run_end, end) - position};
}

Piece last_byte_of_chunk(const DataRef& run, uint32_t number) {
  ASSERT(number < run.chunk_count());
  return piece_at(run.id, std::min(run.size, (uint64_t{number} + 1) * engine::kChunkBytes) - 1, 1);
}

}  // namespace cairn::object
