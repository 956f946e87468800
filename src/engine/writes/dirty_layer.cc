#include "engine/writes/dirty_layer.h"

#include <algorithm>
#include <bit>
#include <boost/container/static_vector.hpp>
#include <utility>

#include "base/assert.h"
#include "base/prefetch.h"

namespace cairn::engine {

const uint32_t* DirtyLayer::place_of(HomePage home) const {
  const auto found = places_.find(unit_of(home));
  const uint32_t page = page_in_unit(home);
  return found != places_.end() && found->second.has(page) ? &place_of(found->second, page) : nullptr;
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
    give_up_memory(place_of(places, number));
  } else {
    ++size_;
    if (places.pages != 0 && !places.has_row) {
      rows_.emplace_back()[std::countr_zero(places.pages)] = places.at;
      places.at = static_cast<uint32_t>(rows_.size() - 1);
      places.has_row = true;
    }
  }
  places.pages |= static_cast<uint16_t>(1u << number);
  (places.has_row ? rows_[places.at][number] : places.at) = static_cast<uint32_t>(arrivals_.size());
  memory_bytes_ += page.buf.size();
  arrivals_.push_back({home, std::move(page)});
}

// The table doesn't say where an entry would lie, so it is looked for. Look-ups in a row wait for memory together.
void DirtyLayer::prefetch(Unit unit) const {
  if (const auto found = places_.find(unit); found != places_.end()) __builtin_prefetch(&place_of(found->second, 0));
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

// Unit, page, block, bytes: each is found by the one before, and none is in the processor's cache. So each step is
// taken for several units before the next, and they wait together.
void DirtyLayer::line_up() {
  constexpr size_t kUnitsPerStep = 16;
  boost::container::static_vector<Unit, kUnitsPerStep> units;
  for (; !units_.empty(); units_.pop()) {
    if (!units.empty() && units.back() == units_.top()) continue;
    if (units.size() == kUnitsPerStep) break;
    units.push_back(units_.top());
  }
  boost::container::static_vector<const Places*, kUnitsPerStep> found;
  for (const Unit unit : units) {
    if (const auto at = places_.find(unit); at != places_.end()) found.push_back(&at->second);
  }
  for (const Places* places : found) {
    for (uint32_t left = places->pages; left != 0; left &= left - 1) {
      going_home_.push_back(&arrivals_[place_of(*places, std::countr_zero(left))]);
      __builtin_prefetch(&going_home_.back()->page.buf);
    }
  }
  for (const Arrival* arrival : going_home_) __builtin_prefetch(arrival->page.buf.block());
  for (const Arrival* arrival : going_home_) __builtin_prefetch(arrival->page.buf.data());
  std::ranges::reverse(going_home_);
}

DirtyLayer::Arrival* DirtyLayer::next_home() {
  while (going_home_.empty() && !units_.empty()) line_up();
  if (going_home_.empty()) return nullptr;
  Arrival* const arrival = going_home_.back();
  going_home_.pop_back();
  cairn::prefetch(arrival->page.buf.bytes());  // the caller writes the page before this one meanwhile
  return arrival;
}

mem::Buf DirtyLayer::settle(Arrival& arrival) {
  arrival.page.settled = true;
  memory_bytes_ -= arrival.page.buf.size();
  return std::move(arrival.page.buf);
}

void DirtyLayer::unsettle_all() {
  for (Arrival& arrival : arrivals_) arrival.page.settled = false;
}

void DirtyLayer::move_onto(DirtyLayer& other) && {
  for (Arrival& arrival : arrivals_) {
    if (find(arrival.home) == &arrival.page) other.put(arrival.home, std::move(arrival.page));
  }
  *this = {};
}

}  // namespace cairn::engine
