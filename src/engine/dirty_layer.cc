#include "engine/dirty_layer.h"

#include <bit>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {

uint32_t DirtyLayer::Places::pop() {
  const int first = std::countr_zero(pages);
  pages &= static_cast<uint16_t>(pages - 1);
  return of[first];
}

const uint32_t* DirtyLayer::place_of(HomePage home) const {
  const auto found = places_.find(unit_of(home));
  const uint32_t page = page_in_unit(home);
  return found != places_.end() && found->second.has(page) ? &found->second.of[page] : nullptr;
}

uint64_t DirtyLayer::give_up_memory(size_t place) {
  const uint64_t freed = std::exchange(arrivals_[place].page.buf, {}).size();
  memory_bytes_ -= freed;
  return freed;
}

void DirtyLayer::put(HomePage home, DirtyPage page) {
  ASSERT(page.buf.empty() || page.buf.size() == kPageBytes);
  Places& places = places_[unit_of(home)];
  const uint32_t number = page_in_unit(home);
  if (places.pages == 0) units_.push(unit_of(home));
  if (places.has(number)) {
    give_up_memory(places.of[number]);
  } else {
    ++size_;
  }
  places.pages |= static_cast<uint16_t>(1u << number);
  places.of[number] = static_cast<uint32_t>(arrivals_.size());
  memory_bytes_ += page.buf.size();
  arrivals_.push_back({home, std::move(page)});
}

void DirtyLayer::drop(HomePage home) {
  if (!forget_memory(home)) return;
  --size_;
  uint16_t& pages = places_.at(unit_of(home)).pages;
  pages &= static_cast<uint16_t>(~(1u << page_in_unit(home)));
  if (pages == 0) places_.erase(unit_of(home));
}

const DirtyPage* DirtyLayer::find(HomePage home) const {
  const uint32_t* place = place_of(home);
  return place == nullptr ? nullptr : &arrivals_[*place].page;
}

bool DirtyLayer::forget_memory(HomePage home) {
  const uint32_t* place = place_of(home);
  if (place != nullptr) give_up_memory(*place);
  return place != nullptr;
}

uint64_t DirtyLayer::shed(uint64_t bytes) {
  uint64_t freed = 0;
  while (freed < bytes && memory_bytes_ > 0) freed += give_up_memory(shed_++);
  return freed;
}

const DirtyLayer::Arrival* DirtyLayer::next_home() {
  while (going_home_.pages == 0) {
    if (units_.empty()) return nullptr;
    const Unit unit = units_.top();
    while (!units_.empty() && units_.top() == unit) units_.pop();
    if (const auto found = places_.find(unit); found != places_.end()) going_home_ = found->second;
    for (Places all = going_home_; all.pages != 0;) __builtin_prefetch(&arrivals_[all.pop()]);
  }
  const Arrival& arrival = arrivals_[going_home_.pop()];
  // The caller writes the page before this one meanwhile.
  __builtin_prefetch(arrival.page.buf.block());
  return &arrival;
}

DirtyLayer::OfOneUnit DirtyLayer::take_oldest() {
  ASSERT(size_ > 0);
  while (find(arrivals_[oldest_].home) != &arrivals_[oldest_].page) ++oldest_;
  const Unit unit = unit_of(arrivals_[oldest_].home);
  OfOneUnit taken;
  for (Places left = places_.at(unit); left.pages != 0; --size_) {
    taken.push_back(std::move(arrivals_[left.pop()]));
    memory_bytes_ -= taken.back().page.buf.size();
  }
  places_.erase(unit);
  return taken;
}

void DirtyLayer::move_onto(DirtyLayer& other) && {
  for (Arrival& arrival : arrivals_) {
    if (find(arrival.home) == &arrival.page) other.put(arrival.home, std::move(arrival.page));
  }
  *this = {};
}

}  // namespace cairn::engine
