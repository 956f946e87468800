#include "engine/space/space.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {

bool Space::try_reserve(uint64_t count, uint64_t keep) {
  if (allocator_.free_count() < reserved_ + count + keep) return false;
  reserved_ += count;
  return true;
}

void Space::unreserve(uint64_t count) {
  ASSERT(count <= reserved_);
  reserved_ -= count;
}

void Space::take(uint32_t count, std::vector<UnitRun>& out, Unit at) {
  unreserve(count);
  if (at == kNoUnit) {
    allocator_.allocate(count, out);
  } else {
    for (uint32_t i = 0; i < count; ++i) allocator_.mark_used(at + i);
    out.push_back({at, count});
  }
  pending_ += count;
}

Unit Space::take_home(Unit at) {
  unreserve(1);
  ++used_;
  if (at == kNoUnit) return allocator_.allocate_one();
  allocator_.mark_used(at);
  return at;
}

bool Space::claim_used(Unit unit, uint32_t references) {
  if (unit.value >= total()) return false;
  if (!allocator_.in_use(unit)) {
    allocator_.mark_used(unit);
    ++used_;
    --references;
  }
  if (references > 0) shares_.set(unit, shares_.get(unit) + references);
  return true;
}

bool Space::claim_pending(Unit unit) {
  if (unit.value >= total() || allocator_.in_use(unit)) return false;
  allocator_.mark_used(unit);
  ++pending_;
  return true;
}

void Space::claim_again(Unit unit) {
  share(unit);
  claimed_again_.insert(unit);
}

void Space::hold(Unit unit, Lsn by) {
  if (unit.value >= total() || allocator_.in_use(unit)) return;
  allocator_.mark_used(unit);
  ++freeing_;
  superseded_[by].push_back(unit);
}

void Space::adopt(Unit unit) {
  if (const auto again = claimed_again_.find(unit); again != claimed_again_.end()) {
    claimed_again_.erase(again);
    return;
  }
  ASSERT(pending_ > 0 && allocator_.in_use(unit));
  --pending_;
  ++used_;
}

void Space::share(Unit unit) {
  ASSERT(used_ > 0 && allocator_.in_use(unit));
  shares_.set(unit, shares_.get(unit) + 1);
}

void Space::write_protect(Unit unit, Lsn by) {
  if (!is_shared(unit)) return;
  Lsn& until = write_protected_[unit];
  until = std::max(until, by);
}

bool Space::drop(Unit unit, Lsn by) {
  ASSERT(used_ > 0 && allocator_.in_use(unit));
  if (const uint32_t others = shares_.get(unit); others > 0) {
    shares_.set(unit, others - 1);
    if (others == 1) ++came_to_one_name_;
    return false;
  }
  write_protected_.erase(unit);
  --used_;
  ++freeing_;
  superseded_[by].push_back(unit);
  return true;
}

void Space::abandon(Unit unit, Lsn by) {
  ASSERT(pending_ > 0 && allocator_.in_use(unit) && !claimed_again_.contains(unit));
  --pending_;
  ++freeing_;
  superseded_[by].push_back(unit);
}

void Space::unreserve_behind(uint64_t count, Lsn by) {
  if (count == 0) return;
  promised_until_[by] += count;
  unreserving_ += count;
}

uint64_t Space::enter_read() {
  ++newest_reads_;
  return generation_;
}

void Space::leave_read(uint64_t ticket) {
  if (ticket == generation_) {
    ASSERT(newest_reads_ > 0);
    --newest_reads_;
    return;
  }
  const auto found = reads_.find(ticket);
  ASSERT(found != reads_.end());
  if (--found->second == 0) reads_.erase(found);
}

void Space::release_below(Lsn tail) {
  std::erase_if(write_protected_, [tail](const auto& item) { return item.second < tail; });
  while (!promised_until_.empty() && promised_until_.begin()->first < tail) {
    unreserve(promised_until_.begin()->second);
    unreserving_ -= promised_until_.begin()->second;
    promised_until_.erase(promised_until_.begin());
  }
  for (auto at = superseded_.begin(); at != superseded_.end() && at->first < tail; at = superseded_.erase(at)) {
    released_.push_back({std::move(at->second), generation_});
  }
  if (newest_reads_ > 0) reads_.emplace(generation_, std::exchange(newest_reads_, 0));
  ++generation_;
}

std::vector<Unit> Space::take_released(size_t limit) {
  const uint64_t oldest_read = reads_.empty() ? UINT64_MAX : reads_.begin()->first;
  std::vector<Unit> units;
  while (!released_.empty() && units.size() < limit && released_.front().after < oldest_read) {
    auto& from = released_.front().units;
    const size_t n = std::min(limit - units.size(), from.size());
    units.insert(units.end(), from.end() - static_cast<ptrdiff_t>(n), from.end());
    from.resize(from.size() - n);
    if (from.empty()) released_.pop_front();
  }
  return units;
}

uint64_t Space::unpromised() const {
  return allocator_.free_count() - std::min<uint64_t>(allocator_.free_count(), reserved_ + reserve_units_);
}

bool Space::claim_for_store(Unit unit) {
  if (unit.value >= total() || allocator_.in_use(unit)) return false;
  allocator_.mark_used(unit);
  ++in_store_;
  return true;
}

void Space::take_for_store(uint32_t count, std::vector<UnitRun>& out) {
  ASSERT(count <= unpromised());
  allocator_.allocate(count, out);
  in_store_ += count;
}

void Space::free_from_store(UnitRun run) {
  ASSERT(run.count <= in_store_);
  in_store_ -= run.count;
  for (uint32_t i = 0; i < run.count; ++i) allocator_.free(run.first + i);
}

UnitRun Space::lend_free(Unit from, uint32_t limit) {
  const UnitRun run =
      allocator_.allocate_next(from, static_cast<uint32_t>(std::min<uint64_t>(limit, unpromised() / 2)));
  lent_ += run.count;
  return run;
}

void Space::give_back(UnitRun run) {
  ASSERT(run.count <= lent_);
  lent_ -= run.count;
  for (uint32_t i = 0; i < run.count; ++i) allocator_.free(run.first + i);
}

void Space::free_unit(Unit unit) {
  ASSERT(freeing_ > 0);
  --freeing_;
  allocator_.free(unit);
}

}  // namespace cairn::engine
