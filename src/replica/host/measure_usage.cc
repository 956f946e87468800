#include <vector>

#include "replica/group_host.h"
#include "replica/usage_meter.h"

namespace cairn::replica {

Task<void> measure_usage(GroupHost* host, Loop* loop) {
  constexpr size_t kIdsPerListing = 512;
  // A report waits for these. The next call continues.
  constexpr int kListingsPerCall = 256;
  constexpr Duration kListingTime = milliseconds(50);
  std::vector<engine::GroupId> due;
  for (Group* group : host->groups()) {
    const control::GroupEntry* entry = host->map().find_group(group->id());
    if (entry == nullptr || !group->serves_here() || host->map().is_coded(group->id())) continue;
    const GroupStatus status = group->status();
    if (!status.health) continue;
    UsageMeter& meter = group->meter();
    meter.sample({entry->pool, entry->range, status.term}, group->stored_bytes(), loop->now());
    const auto listing = meter.next_listing();
    if (listing && group->stored_bytes() == 0) meter.add_listed({.reached = listing->until});
    if (meter.next_listing()) due.push_back(group->id());
  }
  const Time deadline = loop->now() + kListingTime;
  for (int listings = 0; !due.empty() && listings < kListingsPerCall && loop->now() < deadline;) {
    Group* group = host->own(due.back());
    const auto listing = group != nullptr && group->status().health ? group->meter().next_listing() : std::nullopt;
    if (!listing) {
      due.pop_back();
      continue;
    }
    group->meter().add_listed(group->shard().list_group(group->id(), listing->after, listing->until, kIdsPerListing));
    ++listings;
    co_await loop->yield();
  }
}

}  // namespace cairn::replica
