#include "gateway/swift/objects/ranges.h"

#include <algorithm>
#include <ranges>
#include <string>

#include "gateway/http/headers.h"
#include "gateway/s3/range.h"
#include "gateway/swift/limits.h"

namespace cairn::swift {

std::optional<std::vector<object::ByteRange>> parse_ranges(std::string_view header, uint64_t size) {
  constexpr size_t kMaxOverlaps = 2;
  std::string text = http::to_lower(header);
  std::erase(text, ' ');
  if (!text.starts_with("bytes=") || text.size() == 6) return std::nullopt;
  std::vector<object::ByteRange> ranges;
  for (const auto item : std::views::split(std::string_view(text).substr(6), ',')) {
    const auto range = s3::parse_range(std::string("bytes=").append(std::string_view(item)), size);
    if (range && !*range) return std::nullopt;
    if (range) ranges.push_back(**range);
  }
  if (ranges.size() > kMaxRanges) return std::vector<object::ByteRange>();
  size_t overlaps = 0;
  for (size_t i = 0; i < ranges.size(); ++i) {
    const auto overlap = [&](const object::ByteRange& other) {
      return other.offset < ranges[i].offset + ranges[i].length && ranges[i].offset < other.offset + other.length;
    };
    overlaps += static_cast<size_t>(std::ranges::count_if(std::span(ranges).first(i), overlap));
  }
  if (overlaps > kMaxOverlaps) ranges.clear();
  return ranges;
}

}  // namespace cairn::swift
