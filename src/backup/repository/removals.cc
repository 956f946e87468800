#include "backup/repository/removals.h"

#include <algorithm>

namespace cairn::backup::repo {

void Removals::add(uint64_t sequence) {
  if (sequence <= forgotten || contains(sequence)) return;
  Range added{sequence, sequence};
  auto next = std::ranges::lower_bound(ranges, sequence - 1, {}, &Range::last);
  while (next != ranges.end() && next->first <= sequence + 1) {
    added = {std::min(added.first, next->first), std::max(added.last, next->last)};
    next = ranges.erase(next);
  }
  ranges.insert(next, added);
  if (ranges.size() <= kMaxRanges) return;
  forgotten = ranges.front().last;
  ranges.erase(ranges.begin());
}

bool Removals::contains(uint64_t sequence) const {
  const auto found = std::ranges::lower_bound(ranges, sequence, {}, &Range::last);
  return found != ranges.end() && found->first <= sequence;
}

std::vector<uint64_t> Removals::others(uint64_t last) const {
  std::vector<uint64_t> sequences;
  auto next = ranges.begin();
  for (uint64_t sequence = forgotten + 1; sequence <= last; ++sequence) {
    if (next != ranges.end() && next->first == sequence) {
      sequence = (next++)->last;
    } else {
      sequences.push_back(sequence);
    }
  }
  return sequences;
}

}  // namespace cairn::backup::repo
