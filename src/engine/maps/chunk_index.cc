#include "engine/maps/chunk_index.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {
namespace {

// With the allocator's overhead.
constexpr uint64_t kIndexPageNodeBytes = 112;
constexpr uint64_t kScatteredPageNodeBytes = 64;

bool entry_precedes(const IndexEntry& entry, const ChunkId& id) { return entry.id < id; }

void decode_valid_page(ChunkIndex::Pages::const_iterator page, std::vector<IndexEntry>& out) {
  decode_valid_index_page(page->first, page->second, out);
}

}  // namespace

uint64_t ChunkIndex::memory_bytes() const {
  return page_bytes_ + pages_.size() * kIndexPageNodeBytes + scattered_pages_.size() * kScatteredPageNodeBytes +
         directory_.memory_bytes();
}

ChunkIndex::Pages::const_iterator ChunkIndex::page_of(ChunkId id) const {
  const auto next = pages_.upper_bound(id);
  return next == pages_.begin() ? next : std::prev(next);
}

void ChunkIndex::open(Pages::const_iterator page) const {
  ASSERT(!is_open_page_changed_);
  if (page == pages_.end() || open_key_ == page->first) return;
  open_key_ = page->first;
  open_entries_.clear();
  decode_valid_page(page, open_entries_);
}

bool ChunkIndex::open_page_spans(ChunkId id) const {
  return !open_entries_.empty() && !(id < open_entries_.front().id) && !(open_entries_.back().id < id);
}

std::optional<IndexEntry> ChunkIndex::find(ChunkId id) const {
  if (!open_page_spans(id)) open(page_of(id));
  const auto at = std::lower_bound(open_entries_.begin(), open_entries_.end(), id, entry_precedes);
  return at != open_entries_.end() && at->id == id ? std::optional(*at) : std::nullopt;
}

std::optional<IndexEntry> ChunkIndex::next_after(std::optional<ChunkId> after) const {
  if (after) {
    if (!open_page_spans(*after)) open(page_of(*after));
    auto at = std::lower_bound(open_entries_.begin(), open_entries_.end(), *after, entry_precedes);
    if (at != open_entries_.end() && at->id == *after) ++at;
    if (at != open_entries_.end()) return *at;
  }
  const auto page = after ? pages_.upper_bound(*after) : pages_.begin();
  if (page == pages_.end()) return std::nullopt;
  open(page);
  return open_entries_.front();
}

std::optional<ChunkId> ChunkIndex::next_scattered(std::optional<ChunkId> after) const {
  if (scattered_pages_.empty()) return std::nullopt;
  const ChunkId first = page_of(after.value_or(ChunkId{}))->first;
  for (auto key = scattered_pages_.lower_bound(first); key != scattered_pages_.end(); ++key) {
    open(pages_.find(*key));
    for (const IndexEntry& entry : open_entries_) {
      if (entry.is_scattered && (!after || *after < entry.id)) return entry.id;
    }
  }
  return std::nullopt;
}

std::optional<IndexEntry> ChunkIndex::exchange(ChunkId id, const std::optional<IndexEntry>& entry) {
  ASSERT(!entry || entry->id == id);
  if (const auto page = open_page_spans(id) ? pages_.end() : page_of(id);
      page != pages_.end() && open_key_ != page->first) {
    write_back();
    open(page_of(id));
  }
  const auto at = std::lower_bound(open_entries_.begin(), open_entries_.end(), id, entry_precedes);
  std::optional<IndexEntry> previous;
  if (at != open_entries_.end() && at->id == id) {
    previous = *at;
    --size_;
    if (at->has_delta) --deltas_;
    if (!entry) open_entries_.erase(at);
  }
  if (entry) {
    ++size_;
    if (entry->has_delta) ++deltas_;
    if (previous) {
      *at = *entry;
    } else {
      open_entries_.insert(at, *entry);
    }
  }
  is_open_page_changed_ |= previous != entry;
  if (previous && entry && previous->group == entry->group) return previous;
  if (previous) directory_.remove(id, previous->group);
  if (entry && directory_.add(id, entry->group)) oversized_ranges_.push_back(id);
  return previous;
}

std::vector<ChunkId> ChunkIndex::seal() {
  write_back();
  for (const ChunkId id : std::exchange(oversized_ranges_, {})) divide_range_of(id);
  return std::exchange(changed_keys_, {});
}

void ChunkIndex::divide_range_of(ChunkId id) {
  const auto range = directory_.ranges().lower_bound(id);
  const uint32_t count = range->second.entries;
  if (count <= GroupDirectory::kMaxRangeEntries) return;
  std::optional<ChunkId> after;
  if (range != directory_.ranges().begin()) after = std::prev(range)->first;
  directory_.clear_range_of(id);
  for (uint32_t i = 0; i < count; ++i) {
    const std::optional<IndexEntry> entry = next_after(after);
    ASSERT(entry && !(range->first < entry->id));
    directory_.append(entry->id, entry->group);
    after = entry->id;
  }
}

// Encodes the open page. It absorbs the next one if it is too small, and is split evenly if it is too large.
void ChunkIndex::write_back() {
  if (!std::exchange(is_open_page_changed_, false)) return;
  std::vector<IndexEntry> entries = std::exchange(open_entries_, {});
  if (const auto key = std::exchange(open_key_, std::nullopt)) {
    remove_page(*key);
    const auto next = pages_.upper_bound(*key);
    if (!entries.empty() && entries.size() < kMaxIndexPageEntries / 4 && next != pages_.end()) {
      decode_valid_page(next, entries);
      remove_page(next->first);
    }
  }
  std::span<const IndexEntry> rest = entries;
  for (size_t pages = (rest.size() + kMaxIndexPageEntries - 1) / kMaxIndexPageEntries; pages > 0; --pages) {
    const auto part = rest.first(rest.size() / pages);
    rest = rest.subspan(part.size());
    add_page(part, encode_index_page(part));
    changed_keys_.push_back(part.front().id);
  }
  open_entries_.reserve(kMaxIndexPageEntries);
}

void ChunkIndex::add_page(std::span<const IndexEntry> entries, std::string page) {
  page_bytes_ += page.size();
  pages_.emplace_hint(pages_.end(), entries.front().id, std::move(page));
  if (std::ranges::any_of(entries, &IndexEntry::is_scattered)) scattered_pages_.insert(entries.front().id);
}

void ChunkIndex::remove_page(ChunkId key) {
  page_bytes_ -= pages_.extract(key).mapped().size();
  scattered_pages_.erase(key);
  changed_keys_.push_back(key);
}

bool ChunkIndex::append_page(ChunkId first, std::string page, UnitDigest& digest) {
  if (!pages_.empty()) {
    open(std::prev(pages_.end()));
    if (!(open_entries_.back().id < first)) return false;
  }
  std::vector<IndexEntry> entries;
  entries.reserve(kMaxIndexPageEntries);
  if (!decode_index_page(first, page, entries)) return false;
  for (const IndexEntry& entry : entries) {
    digest.add(entry.units);
    directory_.append(entry.id, entry.group);
    if (entry.has_delta) ++deltas_;
  }
  size_ += entries.size();
  add_page(entries, std::move(page));
  open_key_ = first;
  open_entries_ = std::move(entries);
  return true;
}

}  // namespace cairn::engine
