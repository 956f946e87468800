#include "engine/dirty_pages.h"

#include <utility>

#include "base/assert.h"

namespace cairn::engine {
namespace {

uint16_t bit_of(HomePage home) { return static_cast<uint16_t>(1u << page_in_unit(home)); }

bool has(const UnitTable<uint16_t>& pages, HomePage home) {
  const auto found = pages.find(unit_of(home));
  return found != pages.end() && (found->second & bit_of(home)) != 0;
}

}  // namespace

uint64_t DirtyPages::give_up_memory(Kept& page) {
  const uint64_t freed = page.buf.size();
  if (freed == 0) return 0;
  memory_bytes_ -= freed;
  page.buf = {};
  page.unlink();
  return freed;
}

void DirtyPages::put(HomePage home, DirtyPage page) {
  ASSERT(page.buf.empty() || page.buf.size() == kPageBytes);
  in_current_[unit_of(home)] |= bit_of(home);
  Kept& kept = current_[home];
  give_up_memory(kept);
  static_cast<DirtyPage&>(kept) = std::move(page);
  if (kept.buf.empty()) return;
  by_age_.push_back(kept);
  memory_bytes_ += kept.buf.size();
  if (memory_bytes_ > memory_limit_) shed(memory_bytes_ - memory_limit_);
}

void DirtyPages::drop(HomePage home) {
  if (!has(in_current_, home)) return;
  uint16_t& pages = in_current_[unit_of(home)];
  pages ^= bit_of(home);
  if (pages == 0) in_current_.erase(unit_of(home));
  const auto found = current_.find(home);
  give_up_memory(found->second);
  current_.erase(found);
}

void DirtyPages::drop_unit(Unit unit) {
  if (in_current_.erase(unit) == 0) return;
  auto at = current_.lower_bound(home_page(unit, 0));
  while (at != current_.end() && at->first < home_page(unit, kPagesPerUnit)) {
    give_up_memory(at->second);
    at = current_.erase(at);
  }
}

void DirtyPages::forget_memory(HomePage home) {
  for (Layer* layer : {&current_, &flushing_}) {
    const auto found = layer->find(home);
    if (found == layer->end()) continue;
    give_up_memory(found->second);
    return;
  }
}

const DirtyPage* DirtyPages::find(HomePage home) const {
  if (has(in_current_, home)) return &current_.at(home);
  return has(in_flushing_, home) ? &flushing_.at(home) : nullptr;
}

bool DirtyPages::none_of(Unit unit) const { return !in_current_.contains(unit) && !in_flushing_.contains(unit); }

void DirtyPages::begin_flush() {
  ASSERT(!flushing_under_way_ && flushing_.empty());
  flushing_under_way_ = true;
  flushing_ = std::exchange(current_, {});
  in_flushing_.swap(in_current_);
}

DirtyPages::Layer DirtyPages::end_flush() {
  ASSERT(flushing_under_way_);
  flushing_under_way_ = false;
  in_flushing_.clear();
  // Their memory goes with them.
  for (auto& [home, page] : flushing_) {
    memory_bytes_ -= page.buf.size();
    page.unlink();
  }
  return std::exchange(flushing_, {});
}

void DirtyPages::abort_flush() {
  ASSERT(flushing_under_way_);
  flushing_under_way_ = false;
  in_flushing_.clear();
  for (const auto& [home, page] : flushing_) in_current_[unit_of(home)] |= bit_of(home);
  current_.merge(flushing_);  // what is newer stays
  for (auto& [home, page] : flushing_) give_up_memory(page);
  flushing_.clear();
}

uint64_t DirtyPages::shed(uint64_t bytes) {
  uint64_t freed = 0;
  while (freed < bytes && !by_age_.empty()) freed += give_up_memory(by_age_.front());
  return freed;
}

}  // namespace cairn::engine
