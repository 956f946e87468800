#include "engine/dirty_layer.h"

#include "base/assert.h"

namespace cairn::engine {

uint64_t DirtyLayer::give_up_memory(size_t place) {
  const uint64_t freed = std::exchange(arrivals_[place].page.buf, {}).size();
  memory_bytes_ -= freed;
  return freed;
}

void DirtyLayer::put(HomePage home, DirtyPage page) {
  ASSERT(page.buf.empty() || page.buf.size() == kPageBytes);
  const auto place = static_cast<uint32_t>(arrivals_.size());
  if (const auto [at, is_new] = places_.try_emplace(home, place); is_new) {
    ++units_[unit_of(home)];
    homes_.push(home);
  } else {
    give_up_memory(std::exchange(at.value(), place));
  }
  memory_bytes_ += page.buf.size();
  arrivals_.push_back({home, std::move(page)});
}

void DirtyLayer::drop(HomePage home) {
  if (!forget_memory(home)) return;
  places_.erase(home);
  if (--units_.at(unit_of(home)) == 0) units_.erase(unit_of(home));
}

const DirtyPage* DirtyLayer::find(HomePage home) const {
  const auto found = places_.find(home);
  return found == places_.end() ? nullptr : &arrivals_[found->second].page;
}

bool DirtyLayer::forget_memory(HomePage home) {
  const auto found = places_.find(home);
  if (found == places_.end()) return false;
  give_up_memory(found->second);
  return true;
}

uint64_t DirtyLayer::shed(uint64_t bytes) {
  uint64_t freed = 0;
  while (freed < bytes && memory_bytes_ > 0) freed += give_up_memory(shed_++);
  return freed;
}

std::optional<HomePage> DirtyLayer::next_home() {
  while (!homes_.empty()) {
    const HomePage home = homes_.top();
    while (!homes_.empty() && homes_.top() == home) homes_.pop();
    if (places_.contains(home)) return home;
  }
  return std::nullopt;
}

void DirtyLayer::move_onto(DirtyLayer& other) && {
  for (Arrival& arrival : arrivals_) {
    if (find(arrival.home) == &arrival.page) other.put(arrival.home, std::move(arrival.page));
  }
  *this = {};
}

}  // namespace cairn::engine
