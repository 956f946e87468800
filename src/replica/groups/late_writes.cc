#include "replica/late_writes.h"

#include <algorithm>
#include <array>
#include <bit>
#include <ranges>

#include "base/reason.h"
#include "control/placement.h"
#include "srpc/server.h"

namespace cairn::replica {
namespace {

constexpr size_t kExtentSlots = size_t{1} << 15;
constexpr size_t kMaxRefusals = 16'384;
// A later repetition is refused once more.
constexpr Duration kRefusalLifetime = seconds(6);

uint64_t fingerprint_of(const Id128& id) {
  constexpr uint64_t kOdd = 0x9e3779b97f4a7c15;
  uint64_t hash = 0;
  for (const uint32_t word : std::bit_cast<std::array<uint32_t, 4>>(id)) hash = std::rotl((hash ^ word) * kOdd, 25);
  return hash;
}

Id128 layer_of(const Id128& chunk) {
  auto first = control::VersionedChunk::of(chunk);
  first.number = 0;
  return first.id();
}

uint32_t whole_seconds(Time time) { return static_cast<uint32_t>(time.ns / seconds(1).ns); }

// The writes of the last `period` count beyond this second.
uint32_t expiry_at_age(Duration period, Time now) {
  return whole_seconds(std::max(Time{}, now + (LateWrites::kWindow - period)));
}

uint64_t end_of_write(const LateWrites::Write& write) { return uint64_t{write.offset} + write.length; }

// The group checks the range later, so it may be any.
auto extent_slots(const LateWrites::Write& write) {
  const uint64_t end = std::min<uint64_t>(end_of_write(write), engine::kChunkBytes);
  const uint64_t begin = std::min<uint64_t>(write.offset, end);
  return std::views::iota(begin / engine::kUnitBytes, (end + engine::kUnitBytes - 1) / engine::kUnitBytes) |
         std::views::transform(
             [first = fingerprint_of(write.chunk)](uint64_t unit) { return (first + unit) % kExtentSlots; });
}

bool writes_compete(const LateWrites::Write& one, const LateWrites::Write& other) {
  return one.client != other.client && one.offset < end_of_write(other) && other.offset < end_of_write(one);
}

Error write_must_be_repeated() {
  return {Errc::busy, Reason::late_write, "another gateway writes the same blocks; send the write again"};
}

}  // namespace

void LateWrites::Writers::add(uint64_t writer, uint32_t until) {
  if (writer != last) others_until = last_until;
  last = writer;
  last_until = until;
}

bool LateWrites::admit_at_once(const Write& write, Time now) {
  if (!control::VersionedChunk::is(write.chunk)) return true;
  if (now >= next_cleanup_) forget_old(now);
  const Duration window = now < long_window_until_ ? kLongWindow : kWindow;
  // Other clients are file gateways, which have a protocol of their own, and a single node itself.
  if (must_yield(write, now) || (srpc::is_limited(write.client) && follows_another(write, window, now))) return false;
  record(write, now);
  return true;
}

Result<void> LateWrites::admit(const Write& write, Time now) {
  const auto [first, last] = refusals_.equal_range(write.chunk);
  const auto refused = std::find_if(first, last, [&](const auto& item) { return item.second.write == write; });
  if (refused != last) {
    refusals_.erase(refused);
    record(write, now);
    return {};
  }
  if (admit_at_once(write, now)) return {};
  if (!must_yield(write, now) && refusals_.size() < kMaxRefusals) refusals_.emplace(write.chunk, Refusal{write, now});
  return write_must_be_repeated();
}

bool LateWrites::vouch_for(const Write& write, Duration period, Time now) {
  if (period > kHistory || now < complete_since_ + period) return false;
  if (!control::VersionedChunk::is(write.chunk) || follows_another(write, period, now)) return false;
  long_window_until_ = now + kLongWindow;
  return true;
}

void LateWrites::forget_old(Time now) {
  next_cleanup_ = now + kRefusalLifetime;
  std::erase_if(layers_, [now](const auto& item) { return item.second.last_until <= expiry_at_age(kHistory, now); });
  std::erase_if(refusals_, [now](const auto& item) { return item.second.at + kRefusalLifetime <= now; });
}

bool LateWrites::follows_another(const Write& write, Duration period, Time now) const {
  const uint32_t expiry = expiry_at_age(period, now);
  const uint64_t writer = fingerprint_of(write.client);
  const auto layer = layers_.find(layer_of(write.chunk));
  if (layer == layers_.end() || !layer->second.has_other_than(writer, expiry)) return false;
  return std::ranges::any_of(extent_slots(write),
                             [&](size_t slot) { return extents_[slot].has_other_than(writer, expiry); });
}

bool LateWrites::must_yield(const Write& write, Time now) const {
  const auto [first, last] = refusals_.equal_range(write.chunk);
  return std::any_of(first, last, [&](const auto& item) {
    return now < item.second.at + kPriority && writes_compete(item.second.write, write);
  });
}

void LateWrites::record(const Write& write, Time now) {
  const uint64_t writer = fingerprint_of(write.client);
  const uint32_t until = whole_seconds(now + kWindow) + 1;
  layers_[layer_of(write.chunk)].add(writer, until);
  extents_.resize(kExtentSlots);
  for (const size_t slot : extent_slots(write)) extents_[slot].add(writer, until);
  for (auto [at, last] = refusals_.equal_range(write.chunk); at != last;) {
    at = writes_compete(at->second.write, write) ? refusals_.erase(at) : std::next(at);
  }
}

}  // namespace cairn::replica
