#include "engine/maps/group_scan.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::engine {
namespace {

constexpr size_t kScanStepCost = 16'384;
constexpr size_t kDirectoryRangeCost = 16;

// Adds the entries up to step.reached, which it lowers if it meets the limit first.
void scan_pages(const ChunkIndex& index, const Splits& splits, const GroupScan& scan, std::span<const GroupId> lineage,
                GroupScanStep& step) {
  std::vector<IndexEntry> candidates;
  for (auto page = index.page_of(scan.after.value_or(ChunkId{}));
       page != index.pages().end() && !(step.reached < page->first); ++page) {
    candidates.clear();
    step.cost += filter_index_page(page->first, page->second, lineage, candidates);
    for (const IndexEntry& entry : candidates) {
      if (step.reached < entry.id) return;
      if (scan.after && !(*scan.after < entry.id)) continue;
      if (splits.owner(entry.group, entry.id) != scan.group) continue;
      step.entries.push_back(entry);
      if (step.entries.size() == scan.limit) step.reached = entry.id;
    }
  }
}

}  // namespace

GroupScanStep scan_group(const ChunkIndex& index, const Splits& splits, GroupScan scan) {
  ASSERT(scan.limit > 0);
  GroupScanStep step{.reached = scan.until};
  if (scan.after && !(*scan.after < scan.until)) return step;
  const std::vector<Splits::Origin> lineage = splits.lineage(scan.group);
  std::vector<GroupId> present;
  const GroupDirectory::Ranges& ranges = index.directory().ranges();
  for (auto range = scan.after ? ranges.upper_bound(*scan.after) : ranges.begin();; ++range) {
    ASSERT(range != ranges.end());
    step.reached = std::min(range->first, scan.until);
    step.cost += kDirectoryRangeCost;
    present.clear();
    for (const Splits::Origin& origin : lineage) {
      if (range->second.may_have(origin.group, origin.hashes)) present.push_back(origin.group);
    }
    if (!present.empty()) scan_pages(index, splits, scan, present, step);
    if (step.reached == scan.until || step.entries.size() == scan.limit || step.cost >= kScanStepCost) return step;
    scan.after = step.reached;
  }
}

}  // namespace cairn::engine
