#include "engine/reads/page_cache.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::engine {
namespace {

constexpr uint8_t kMaxHits = 3;
constexpr uint64_t kSmallShare = 10;  // the small queue's part of the limit: one tenth

}  // namespace

PageCache::Node* PageCache::find(Unit unit) {
  const auto found = nodes_.find(unit);
  return found == nodes_.end() ? nullptr : found->second.get();
}

void PageCache::count(Node& node, Use use) {
  if (use == Use::any) node.hits = std::min<uint8_t>(node.hits + 1, kMaxHits);
}

mem::Buf PageCache::find_page(HomePage home, Use use) {
  Node* node = find(unit_of(home));
  if (node == nullptr) return {};
  const uint32_t number = page_in_unit(home);
  mem::Buf hit;
  if (node->whole.size() >= (size_t{number} + 1) * kPageBytes) {
    hit = node->whole.slice(size_t{number} * kPageBytes, kPageBytes);
  } else if (node->has_single(number)) {
    hit = *node->place_of(number);
  }
  if (hit) count(*node, use);
  return hit;
}

mem::Buf PageCache::find_unit(Unit unit, uint32_t pages, Use use) {
  Node* node = find(unit);
  if (node == nullptr || node->whole.size() < size_t{pages} * kPageBytes) return {};
  count(*node, use);
  return node->whole.slice(0, size_t{pages} * kPageBytes);
}

bool PageCache::is_in_use(Unit unit) {
  const Node* node = find(unit);
  return node != nullptr && (node->hits > 0 || node->in_main);
}

// A flood would only wash itself out again. Memory that isn't kept is still in the processor's cache when the next
// write is received into it. A page counts as a unit does, since it is as much work (docs/design/engine.md).
bool PageCache::takes_written(Time now) {
  if (now >= written_until_) {
    written_until_ = now + seconds(1);
    written_ = 0;
  }
  return ++written_ <= limit_ / kUnitBytes;
}

PageCache::Node& PageCache::find_or_make(Unit unit) {
  std::unique_ptr<Node>& node = nodes_[unit];
  if (node == nullptr) {
    node = std::make_unique<Node>();
    node->unit = unit;
    node->in_main = ghosts_.erase(unit) > 0;
    (node->in_main ? main_ : small_).push_front(*node);
  }
  return *node;
}

void PageCache::drop_pages(Node& node, uint32_t from, uint32_t to) {
  const auto first = node.place_of(from);
  const auto end = node.place_of(to);
  for (auto page = first; page != end; ++page) held_.release(*page);
  node.pages.erase(first, end);
  node.single &= static_cast<uint16_t>(~((1u << to) - (1u << from)));
}

void PageCache::account(Node& node, uint64_t before) {
  if (!node.in_main) small_bytes_ = small_bytes_ - before + node.bytes();
  gauge_.set(static_cast<int64_t>(held_.bytes()));
}

void PageCache::insert_page(HomePage home, mem::Buf page) {
  ASSERT(page.size() == kPageBytes);
  if (!has_room_for(page)) return erase_page(home);
  Node& node = find_or_make(unit_of(home));
  const uint64_t before = node.bytes();
  const uint32_t number = page_in_unit(home);
  if (node.whole.size() > size_t{number} * kPageBytes) held_.release(node.whole);
  if (node.has_single(number)) {
    held_.replace(*node.place_of(number), std::move(page));
  } else {
    held_.hold(page);
    node.pages.insert(node.place_of(number), std::move(page));
    node.single |= static_cast<uint16_t>(1u << number);
  }
  account(node, before);
  make_room();
}

void PageCache::insert_unit(Unit unit, mem::Buf pages) {
  ASSERT(pages.size() > 0 && pages.size() <= kUnitBytes && pages.size() % kPageBytes == 0);
  if (!has_room_for(pages)) return;
  Node& node = find_or_make(unit);
  const uint64_t before = node.bytes();
  const auto count = static_cast<uint32_t>(pages.size() / kPageBytes);
  held_.replace(node.whole, std::move(pages));
  drop_pages(node, 0, count);
  account(node, before);
  make_room();
}

void PageCache::erase_page(HomePage home) {
  Node* node = find(unit_of(home));
  if (node == nullptr) return;
  const uint64_t before = node->bytes();
  const uint32_t number = page_in_unit(home);
  // The rest of a whole unit goes with it: splitting it up would pin all its memory for less.
  if (node->whole.size() > size_t{number} * kPageBytes) held_.release(node->whole);
  drop_pages(*node, number, number + 1u);
  account(*node, before);
  if (node->bytes() == 0) remove(*node);
}

void PageCache::erase_unit(Unit unit) {
  if (Node* node = find(unit); node != nullptr) remove(*node);
  ghosts_.erase(unit);
}

void PageCache::remove(Node& node) {
  const uint64_t before = node.bytes();
  held_.release(node.whole);
  drop_pages(node, 0, kPagesPerUnit);
  account(node, before);
  Queue& queue = node.in_main ? main_ : small_;
  queue.erase(queue.iterator_to(node));
  nodes_.erase(Unit(node.unit));
}

void PageCache::remember(Unit unit) {
  ghosts_.insert(unit);
  ghost_order_.push_back(unit);
  // As many as there are units here.
  while (ghost_order_.size() > nodes_.size() + 64) {
    ghosts_.erase(ghost_order_.front());
    ghost_order_.pop_front();
  }
}

// One step: something is evicted, moved to the main queue, or sent round again with a hit less. Ends because hits run
// out.
void PageCache::evict_one() {
  if (!small_.empty() && (small_bytes_ * kSmallShare > limit_ || main_.empty())) {
    Node& node = small_.back();
    if (node.hits == 0) {
      const Unit unit = node.unit;
      remove(node);
      remember(unit);
      return;
    }
    small_.erase(small_.iterator_to(node));
    small_bytes_ -= node.bytes();
    node.in_main = true;
    node.hits = 0;
    main_.push_front(node);
    return;
  }
  if (main_.empty()) return;
  Node& node = main_.back();
  if (node.hits == 0) return remove(node);
  --node.hits;
  main_.erase(main_.iterator_to(node));
  main_.push_front(node);
}

void PageCache::make_room() {
  while (held_.bytes() > limit_) evict_one();
}

bool PageCache::evict(uint64_t bytes) {
  if (nodes_.empty()) return false;
  const uint64_t goal = held_.bytes() - std::min(held_.bytes(), bytes);
  while (held_.bytes() > goal) evict_one();
  return true;
}

void PageCache::clear() {
  while (!nodes_.empty()) remove(small_.empty() ? main_.back() : small_.back());
}

}  // namespace cairn::engine
