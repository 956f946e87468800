#include "block/testing/memory_volume.h"

#include <algorithm>
#include <cstring>

#include "base/mismatch.h"
#include "engine/types.h"
#include "reactor/turn.h"

namespace cairn::block {

MemoryVolume::MemoryVolume(Loop& loop, mem::Pool& pool, VolumeInfo info, Options options)
    : loop_(loop), pool_(pool), info_(std::move(info)), options_(options), bytes_(info_.bytes) {}

void MemoryVolume::resize(uint64_t bytes) {
  info_.bytes = bytes;
  bytes_.resize(bytes);
}

Task<void> MemoryVolume::take_time() {
  const auto most = static_cast<uint64_t>(options_.latency_max.ns);
  if (most > 0) (void)co_await loop_.sleep(nanoseconds(static_cast<int64_t>(loop_.rng().below(most))), {});
}

Task<Result<void>> MemoryVolume::begin(Range range, CallContext context) {
  if (context.cancel.cancelled()) co_return Error(Errc::cancelled);
  if (range.offset % info_.block_bytes != 0 || range.length % info_.block_bytes != 0) {
    co_return Error(Errc::invalid_argument, "not whole blocks");
  }
  if (range.length > info_.bytes || range.offset > info_.bytes - range.length) {
    co_return Error(Errc::invalid_argument, "beyond the volume's end");
  }
  co_await take_time();
  if (context.cancel.cancelled()) co_return Error(Errc::cancelled);
  if (next_error_) co_return *std::exchange(next_error_, std::nullopt);
  co_return Result<void>{};
}

Task<Result<void>> MemoryVolume::begin_change(Gate::Pass* pass, Range range, CallContext context) {
  if (!pass->granted()) {
    const ReservationState before = reservations_;
    CO_TRY(co_await pass->wait(context.cancel));
    if (reservations_ != before) co_return Error(Errc::busy);
  }
  if (context.cancel.cancelled()) co_return Error(Errc::cancelled);
  co_return co_await begin(range, {});
}

Task<Result<mem::BufChain>> MemoryVolume::read(uint64_t offset, uint32_t length, CallContext context) {
  CO_TRY(co_await begin({offset, length}, context));
  CO_TRY(mem::BufChain memory, co_await pool_.alloc_chain(length, mem::Purpose::client, context.cancel));
  size_t at = offset;
  mem::BufChain data;
  for (const mem::Buf& buf : memory.slices()) {
    mem::Buf piece = buf;
    std::memcpy(piece.writable(), bytes_.data() + at, piece.size());  // cairn-allow(memcpy): stands for the device
    at += piece.size();
    data.append(std::move(piece));
  }
  memory.clear();
  co_await take_time();
  co_return data;
}

Task<Result<void>> MemoryVolume::write(uint64_t offset, mem::BufChain data, CallContext context) {
  Gate::Pass pass(changes_);
  CO_TRY(co_await begin_change(&pass, {offset, data.size()}, context));
  data.copy_metadata_to(std::span(bytes_).subspan(offset, data.size()));
  co_await take_time();
  co_return Result<void>{};
}

Task<Result<void>> MemoryVolume::compare_and_write(uint64_t offset, mem::BufChain expected, mem::BufChain data,
                                                   CallContext context) {
  if (expected.size() != data.size()) co_return Error(Errc::invalid_argument, "the two parts differ in length");
  if (offset / kAtomicBoundary != (offset + data.size() - 1) / kAtomicBoundary) {
    co_return Error(Errc::invalid_argument, "crosses an atomic boundary");
  }
  Gate::Pass pass(changes_);
  CO_TRY(co_await begin_change(&pass, {offset, data.size()}, context));
  std::vector<std::byte> wanted(expected.size());
  expected.copy_metadata_to(wanted);
  const auto there = std::span(bytes_).subspan(offset, wanted.size());
  const auto differs = std::ranges::mismatch(wanted, there);
  if (differs.in1 != wanted.end()) {
    co_return mismatch_error(static_cast<size_t>(differs.in1 - wanted.begin()));
  }
  data.copy_metadata_to(there);
  co_await take_time();
  co_return Result<void>{};
}

Task<Result<void>> MemoryVolume::zero(Range range, CallContext context) {
  Gate::Pass pass(changes_);
  CO_TRY(co_await begin_change(&pass, range, context));
  std::ranges::fill(std::span(bytes_).subspan(range.offset, range.length), std::byte{});
  co_return Result<void>{};
}

Task<Result<void>> MemoryVolume::discard(Range range, CallContext context) { return zero(range, context); }

Task<Result<std::vector<Range>>> MemoryVolume::mapped(Range range, CallContext context) {
  CO_TRY(co_await begin(range, context));
  std::vector<Range> found;
  for (uint64_t at = range.offset; at < range.end();) {
    const uint64_t end = std::min(range.end(), (at / engine::kPageBytes + 1) * engine::kPageBytes);
    const auto page = std::span(bytes_).subspan(at, end - at);
    if (page.front() != std::byte{} || std::memcmp(page.data(), page.data() + 1, page.size() - 1) != 0) {
      if (!found.empty() && found.back().end() == at) {
        found.back().length += end - at;
      } else {
        found.push_back({at, end - at});
      }
    }
    at = end;
  }
  co_return found;
}

Task<Result<void>> MemoryVolume::reserve(ReservationCommand command, CallContext context) {
  CO_TRY(co_await begin({}, context));
  CO_TRY(co_await reserving_.take());
  const Turn turn(reserving_);
  CO_TRY(ReservationChange change, apply(reservations_, command));
  if (change.fences) CO_TRY(co_await changes_.close({}));
  changes_.open();
  reservations_ = std::move(change.state);
  if (exports_ != nullptr) {
    for (Exports::Listener* listener : exports_->listeners_) listener->reservation_changed(info_.id, change.notices);
  }
  co_return Result<void>{};
}

void MemoryExports::set(Target target) {
  for (auto& [number, volume] : target.volumes) {
    if (auto* memory = dynamic_cast<MemoryVolume*>(volume.get())) memory->exports_ = this;
  }
  std::string name = target.name;
  targets_[std::move(name)] = std::make_shared<const Target>(std::move(target));
  tell_changed();
}

void MemoryExports::erase(std::string_view name) {
  if (const auto at = targets_.find(name); at != targets_.end()) targets_.erase(at);
  tell_changed();
}

void MemoryExports::tell_changed() {
  for (auto& [name, target] : targets_) target = std::make_shared<const Target>(*target);
  for (Exports::Listener* listener : listeners_) listener->targets_changed();
}

}  // namespace cairn::block
