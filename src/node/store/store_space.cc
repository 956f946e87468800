#include "node/store/store_space.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/units.h"

namespace cairn::node {
namespace {

static_assert(kv::kExtentUnitBytes == engine::kUnitBytes);
// Smaller loans would fragment the files.
constexpr uint64_t kLeastLoanBytes = kMiB;

}  // namespace

StoreSpace::StoreSpace(const engine::DeviceInfo& info) : geometry_(info.geometry) {
  for (uint32_t shard = 0; shard < geometry_.shard_count; ++shard) {
    // A shard without a valid layout can't be opened, and has no units.
    shards_.push_back({engine::ShardLayout::of(info.extent(shard)).value_or(engine::ShardLayout{})});
  }
}

bool StoreSpace::sort_into(std::vector<engine::UnitRun> ShardSpace::* list, kv::DeviceExtent extent) {
  if (extent.offset < geometry_.shard_offset(0) || extent.offset >= geometry_.end()) return false;
  ShardSpace& shard = shards_[(extent.offset - geometry_.shard_offset(0)) / geometry_.shard_bytes];
  const engine::ShardLayout& layout = shard.layout;
  if (extent.offset < layout.data_offset || extent.end() > layout.unit_offset(engine::Unit(layout.unit_count))) {
    return false;
  }
  const auto first = static_cast<uint32_t>((extent.offset - layout.data_offset) / engine::kUnitBytes);
  (shard.*list).push_back({engine::Unit(first), static_cast<uint32_t>(extent.length / engine::kUnitBytes)});
  return true;
}

Result<void> StoreSpace::attach(kv::DeviceFiles& files) {
  files_ = &files;
  for (const kv::DeviceExtent& extent : files.owned()) {
    if (sort_into(&ShardSpace::held_at_opening, extent)) continue;
    return Error(Errc::corrupt, "the file table of its metadata store has an extent outside the data areas");
  }
  return {};
}

kv::DeviceExtents StoreSpace::first_space(uint64_t bytes) const {
  kv::DeviceExtents extents;
  extents.reserve(shards_.size());
  for (const ShardSpace& shard : shards_) {
    extents.push_back({shard.layout.data_offset, kv::round_up_to_units(bytes / shards_.size() + 1)});
  }
  return extents;
}

void StoreSpace::publish(ShardSpace& shard, const engine::UnitLoan& loan) {
  lendable_bytes_ -= shard.lendable_bytes;
  shard.lendable_bytes = loan.lendable_units() * engine::kUnitBytes;
  lendable_bytes_ += shard.lendable_bytes;
}

void StoreSpace::settle(uint32_t shard, engine::UnitLoan& loan) {
  const std::lock_guard lock(mutex_);
  for (const kv::DeviceExtent& extent : files_->take_returned()) {
    const bool sorted = sort_into(&ShardSpace::returned, extent);
    ASSERT(sorted);
  }
  ShardSpace& own = shards_[shard];
  if (loan.is_open()) {
    for (const engine::UnitRun run : std::exchange(own.returned, {})) loan.repay(run);
  }
  publish(own, loan);
  // One loan often meets the target, so the shard that always answers first would otherwise fill alone.
  const bool has_its_share = own.lendable_bytes > 0 && own.lendable_bytes >= lendable_bytes_ / shards_.size() / 8 * 7;
  if (const uint64_t shortfall = files_->shortfall_bytes(); shortfall > 0 && has_its_share) {
    const auto share = static_cast<uint64_t>(__uint128_t{shortfall} * own.lendable_bytes / lendable_bytes_);
    kv::DeviceExtents lent;
    for (const engine::UnitRun run : loan.borrow(std::max(share, kLeastLoanBytes) / engine::kUnitBytes)) {
      lent.push_back({own.layout.unit_offset(run.first), uint64_t{run.count} * engine::kUnitBytes});
    }
    publish(own, loan);
    // In this order the files never seem to have less than they do. If they still lack space, they wake all again.
    files_->set_lendable_bytes(lendable_bytes_ + kv::total_bytes(lent));
    files_->add_space(lent);
  }
  files_->set_lendable_bytes(lendable_bytes_);
}

void StoreSpace::add_waker(const void* owner, std::function<void()> waker) {
  const std::lock_guard lock(wakers_mutex_);
  wakers_[owner] = std::move(waker);
}

void StoreSpace::remove_waker(const void* owner) {
  const std::lock_guard lock(wakers_mutex_);
  wakers_.erase(owner);
}

void StoreSpace::wake() {
  const std::lock_guard lock(wakers_mutex_);
  for (const auto& [owner, waker] : wakers_) waker();
}

}  // namespace cairn::node
