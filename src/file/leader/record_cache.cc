#include "file/leader/record_cache.h"

#include <algorithm>
#include <bit>
#include <span>
#include <utility>

#include "file/leader/keys.h"

namespace cairn::file {
namespace {

constexpr size_t kMinSlots = 8;
constexpr size_t kScannedBytesPerTrim = size_t{1} << 20;

uint64_t hash_of_key(std::string_view key) { return std::hash<std::string_view>()(key); }
uint32_t slot_hash(uint64_t hash) { return static_cast<uint32_t>(hash >> 32); }

}  // namespace

struct [[gnu::may_alias]] RecordCache::Header {
  uint64_t awaited_batch = 0;
  uint64_t written_by = 0;
  uint32_t value_bytes = 0;
  uint16_t key_bytes = 0;
  bool present = false;
  bool used = true;

  size_t words() const { return (sizeof(Header) + key_bytes + value_bytes + 7) / 8; }
  char* text() { return reinterpret_cast<char*>(this + 1); }
  std::string_view key() { return {text(), key_bytes}; }
  Value value() { return present ? Value({text() + key_bytes, value_bytes}) : std::nullopt; }
};

RecordCache::Header& RecordCache::Segment::entry(Slot slot) { return *reinterpret_cast<Header*>(&words[slot.at - 1]); }

RecordCache::Slot& RecordCache::Segment::slot_of(uint32_t hash, std::string_view key) {
  for (size_t i = hash;; ++i) {
    Slot& slot = slots[i & (slots.size() - 1)];
    if (slot.at == 0 || (slot.hash == hash && entry(slot).key() == key)) return slot;
  }
}

void RecordCache::Segment::resize_slots(size_t count) {
  for (const Slot slot : std::exchange(slots, std::vector<Slot>(count))) {
    if (slot.at == 0) continue;
    size_t i = slot.hash;
    while (slots[i & (count - 1)].at != 0) ++i;
    slots[i & (count - 1)] = slot;
  }
}

RecordCache::Slot RecordCache::Segment::append(uint32_t hash, size_t count) {
  const size_t at = words.size();
  // Doubling would leave up to half of the budget unused.
  if (at + count > words.capacity()) words.reserve(at + at / 4 + count);
  words.resize(at + count);
  return {hash, static_cast<uint32_t>(at + 1)};
}

template <typename Keep>
void RecordCache::Segment::rebuild(Keep keep) {
  size_t kept_words = 0;
  entries = 0;
  for (Slot& slot : slots) {
    if (slot.at != 0 && !keep(entry(slot))) slot = {};
    if (slot.at == 0) continue;
    kept_words += entry(slot).words();
    ++entries;
  }
  std::vector<uint64_t> kept;
  kept.reserve(kept_words);
  for (Slot& slot : slots) {
    if (slot.at == 0) continue;
    const auto old = std::span(words).subspan(slot.at - 1, entry(slot).words());
    slot.at = static_cast<uint32_t>(kept.size() + 1);
    kept.insert(kept.end(), old.begin(), old.end());
  }
  words = std::move(kept);
  replaced_words = 0;
  resize_slots(std::max(kMinSlots, std::bit_ceil(size_t{entries} * 2)));
}

std::string RecordCache::key_in(uint32_t snapshot, const std::string& key) {
  return snapshot == 0 ? key : keys::with_number<4>("S", snapshot).append(key);
}

RecordCache::Header* RecordCache::lookup(std::string_view key) {
  const uint64_t hash = hash_of_key(key);
  Segment& segment = segments_[hash % kSegments];
  if (segment.slots.empty()) return nullptr;
  const Slot slot = segment.slot_of(slot_hash(hash), key);
  return slot.at == 0 ? nullptr : &segment.entry(slot);
}

RecordCache::Header& RecordCache::put(std::string_view key, Value value) {
  const uint64_t hash = hash_of_key(key);
  Segment& segment = segments_[hash % kSegments];
  bytes_ -= segment.bytes();
  if (segment.replaced_words > segment.words.size() / 2) segment.rebuild([](const Header&) { return true; });
  if (segment.entries >= segment.slots.size() / 4 * 3)
    segment.resize_slots(std::max(kMinSlots, segment.slots.size() * 2));
  const std::string_view bytes = value.value_or("");
  Header header{.value_bytes = static_cast<uint32_t>(bytes.size()),
                .key_bytes = static_cast<uint16_t>(key.size()),
                .present = value.has_value()};
  Slot& slot = segment.slot_of(slot_hash(hash), key);
  const size_t old_words = slot.at == 0 ? 0 : segment.entry(slot).words();
  if (slot.at == 0) {
    ++segment.entries;
  } else {
    header.awaited_batch = segment.entry(slot).awaited_batch;
  }
  if (header.words() != old_words) {
    segment.replaced_words += static_cast<uint32_t>(old_words);
    slot = segment.append(slot_hash(hash), header.words());
  }
  Header& entry = segment.entry(slot) = header;
  std::ranges::copy(bytes, std::ranges::copy(key, entry.text()).out);  // cairn-allow(memcpy): a record
  bytes_ += segment.bytes();
  return entry;
}

std::optional<RecordCache::Entry> RecordCache::find(std::string_view key) {
  Header* const entry = lookup(key);
  if (entry == nullptr) return std::nullopt;
  entry->used = true;
  return Entry{entry->value(), entry->awaited_batch};
}

uint64_t RecordCache::evictions(std::string_view key) const {
  return segments_[hash_of_key(key) % kSegments].evictions;
}

void RecordCache::add_loaded(std::string_view key, Value value) {
  // What is there already was written meanwhile, and is newer.
  if (lookup(key) == nullptr) put(key, value);
}

void RecordCache::write(std::string_view key, Value value, uint64_t batch, bool awaited) {
  Header& entry = put(key, value);
  entry.written_by = last_batch_ = batch;
  if (awaited) entry.awaited_batch = batch;
}

void RecordCache::trim(uint64_t committed_batch) {
  if (bytes_ <= kOwnBytes) return;
  claim_share(true);
  const size_t allowed = std::max(kOwnBytes, budget_ == nullptr ? 0 : budget_->share());
  for (size_t scanned = 0; bytes_ > allowed && scanned < kScannedBytesPerTrim;) {
    Segment& segment = segments_[clock_hand_++ % kSegments];
    scanned += segment.bytes();
    bytes_ -= segment.bytes();
    ++segment.evictions;
    segment.rebuild([committed_batch](Header& entry) {
      return std::exchange(entry.used, false) || entry.written_by > committed_batch;
    });
    bytes_ += segment.bytes();
  }
}

void RecordCache::clear(uint64_t committed_batch) {
  if (last_batch_ > committed_batch) return;
  for (Segment& segment : segments_) segment = {.slots = {}, .words = {}, .evictions = segment.evictions + 1};
  bytes_ = 0;
  claim_share(false);
}

void RecordCache::claim_share(bool wanted) {
  if (budget_ == nullptr || std::exchange(has_share_, wanted) == wanted) return;
  wanted ? budget_->join() : budget_->leave();
}

}  // namespace cairn::file
