#include "replica/usage_meter.h"

#include <algorithm>
#include <numeric>
#include <span>
#include <utility>

#include "base/assert.h"
#include "control/windows.h"

namespace cairn::replica {
namespace {

constexpr Duration kUsagePeriod = seconds(5);
constexpr Duration kUsageSmoothing = seconds(300);
constexpr Duration kRelistInterval = seconds(300);

// The ids of narrow chunks sort by their window.
engine::ChunkId bound_of_window(control::PoolId pool, uint32_t hash, bool is_upper) {
  const uint64_t rest = is_upper ? UINT64_MAX : 0;
  const uint64_t window = control::window_of_hash(hash);
  const uint64_t family =
      engine::kNarrowFamilyMark | window << engine::kWindowShiftInFamily | rest >> (64 - engine::kWindowShiftInFamily);
  return control::VersionedChunk{.tag = control::VersionedChunk::tag_of(pool),
                                 .family = family,
                                 .version = static_cast<uint32_t>(rest),
                                 .number = static_cast<uint32_t>(rest)}
      .id();
}

// Half by load, and half by bytes.
void keep_main_windows(std::vector<control::WindowUsage>& windows) {
  constexpr size_t kMost = control::GroupUsage::kMaxWindows;
  if (windows.size() <= kMost) return;
  std::ranges::sort(windows, std::greater(), [](const auto& one) { return std::pair(one.load, one.bytes); });
  std::ranges::sort(windows.begin() + kMost / 2, windows.end(), std::greater(), &control::WindowUsage::bytes);
  windows.resize(kMost);
  std::ranges::sort(windows, {}, &control::WindowUsage::window);
}

// A counter has a weight above so many bits of its layer's hash.
constexpr int kLayerHashBits = 24;

// The Space-Saving algorithm: a layer without a counter takes over the smallest one, with its weight. So the weights
// are exact while the counters suffice, and else too high by at most their mean.
void add_layer_weight(std::span<uint64_t> counters, uint64_t layer, uint64_t weight) {
  constexpr uint64_t kHashMask = (uint64_t{1} << kLayerHashBits) - 1;
  const uint64_t hash = layer * 0x9e3779b97f4a7c15 >> (64 - kLayerHashBits);
  auto counter = std::ranges::find_if(counters, [hash](uint64_t one) { return (one & kHashMask) == hash; });
  if (counter == counters.end()) counter = std::ranges::min_element(counters);
  *counter = ((*counter & ~kHashMask) + (weight << kLayerHashBits)) | hash;
}

}  // namespace

void UsageMeter::count(const engine::ChunkId& chunk, uint64_t cost, uint64_t weight) {
  cost_ += cost;
  const std::optional<engine::Window> window = engine::window_of(chunk);
  if (!window) return;
  WindowCounts& counts = windows_[*window];
  counts.cost += cost;
  const auto id = control::VersionedChunk::of(chunk);
  const uint64_t layer = uint64_t{id.family} + uint32_t{id.version};
  if (weight > 0) add_layer_weight(counts.layers, layer, weight);
}

void UsageMeter::sample(const Subject& subject, uint64_t stored_bytes, Time now) {
  if (subject_ != subject) {
    *this = UsageMeter();
    subject_ = subject;
    began_ = folded_ = now;
  }
  stored_bytes_ = stored_bytes;
  if (now >= folded_ + kUsagePeriod) fold(now);
  const uint64_t change = std::max(stored_bytes, listed_at_bytes_) - std::min(stored_bytes, listed_at_bytes_);
  const bool is_stale = change > listed_at_bytes_ / 16 || (change > 0 && now >= listed_at_ + kRelistInterval);
  if (!listing_ && (!has_listed_ || is_stale)) begin_listing(now);
}

// A plain mean at first, so that a new leader does not report a load that rises from zero.
void UsageMeter::fold(Time now) {
  const double period_s = (now - std::exchange(folded_, now)).seconds();
  const double weight = std::min(1.0, period_s / std::min(now - began_, kUsageSmoothing).seconds());
  load_ += weight * (static_cast<double>(std::exchange(cost_, 0)) / period_s - load_);
  for (auto& [window, counts] : windows_) {
    const double rate = static_cast<double>(std::exchange(counts.cost, 0)) / period_s;
    counts.load += weight * (rate - counts.load);
    auto layers = std::exchange(counts.layers, {});
    for (uint64_t& counter : layers) counter >>= kLayerHashBits;
    const auto all = static_cast<double>(std::accumulate(layers.begin(), layers.end(), uint64_t{0}));
    if (all == 0) continue;
    const double shared = 1 - static_cast<double>(std::ranges::max(layers)) / all;
    counts.shared += weight * rate / counts.load * (shared - counts.shared);
  }
  std::erase_if(windows_, [](const auto& one) {
    return one.second.load < 1 && one.second.chunks == 0 && one.second.listed_chunks == 0;
  });
}

void UsageMeter::begin_listing(Time now) {
  listed_at_ = now;
  listed_at_bytes_ = stored_bytes_;
  listing_ = {.after = bound_of_window(subject_->pool, subject_->range.first, false),
              .until = bound_of_window(subject_->pool, subject_->range.last, true)};
}

void UsageMeter::add_listed(const engine::ListStep& step) {
  ASSERT(listing_.has_value());
  bool has_narrow = false;
  for (const engine::ChunkId& chunk : step.ids) {
    const std::optional<engine::Window> window = engine::window_of(chunk);
    if (!window || !subject_->range.contains(engine::chunk_hash(chunk))) continue;
    ++windows_[*window].listed_chunks;
    has_narrow = true;
  }
  listing_->after = step.reached;
  // A group within one window has nothing to tell apart.
  if (step.reached != listing_->until && !(has_narrow && control::is_within_window(subject_->range))) return;
  for (auto& [window, counts] : windows_) counts.chunks = std::exchange(counts.listed_chunks, 0);
  listing_.reset();
  has_listed_ = true;
}

control::GroupUsage UsageMeter::usage() const {
  if (!subject_) return {};
  control::GroupUsage usage{
      .load = static_cast<uint64_t>(load_), .measured_for = folded_ - began_, .counting = !has_listed_};
  uint64_t chunks = 0;
  for (const auto& [window, counts] : windows_) chunks += counts.chunks;
  // Chunks may be sparse or share their data.
  uint64_t chunk_bytes = stored_bytes_ / std::max<uint64_t>(chunks, 1);
  if (!control::is_within_window(subject_->range)) chunk_bytes = std::min<uint64_t>(chunk_bytes, engine::kChunkBytes);
  usage.narrow_bytes = chunks * chunk_bytes;
  for (const auto& [window, counts] : windows_) {
    // The map announces a split before the group stops serving the child's chunks.
    const engine::HashRange range = engine::range_of_window(window);
    if (range.first > subject_->range.last) break;
    usage.windows.push_back({.window = window,
                             .bytes = counts.chunks * chunk_bytes,
                             .load = static_cast<uint64_t>(counts.load),
                             .shared_load = static_cast<uint64_t>(counts.load * counts.shared)});
  }
  keep_main_windows(usage.windows);
  return usage;
}

}  // namespace cairn::replica
