#include "block/write_order.h"

#include <algorithm>
#include <functional>
#include <ranges>

#include "reactor/backoff.h"

namespace cairn::block {
namespace {

// cairn-allow(lock): see WriteOrder::Bucket
using WriteListLock = std::lock_guard<std::mutex>;

constexpr Duration kLongestOrderPoll = milliseconds(8);

}  // namespace

WriteOrder::Write::Write(WriteOrder& order, RecentWrites& recent, Id128 volume, Range range, CancelToken host)
    : bucket_(order.buckets_[std::hash<Id128>{}(volume) % order.buckets_.size()]),
      recent_(recent),
      slow_at_(recent.loop_.now() + kSlowAfter),
      volume_(volume),
      range_(range),
      abandoned_(host, &list, this) {
  if (bucket_.has_writes) newest_awaited_ = find_overlap(UINT64_MAX);
  recent_.add(*this);
}

WriteOrder::Write::~Write() {
  if (is_linked()) recent_.remove(*this);
  if (ticket_ == 0) return;
  const WriteListLock lock(bucket_.mutex);
  std::erase(bucket_.writes, this);
  bucket_.has_writes = !bucket_.writes.empty();
}

void WriteOrder::Write::list(void* self) {
  auto& write = *static_cast<Write*>(self);
  if (write.ticket_ != 0) return;
  const WriteListLock lock(write.bucket_.mutex);
  write.ticket_ = ++write.bucket_.last_ticket;
  write.bucket_.writes.push_back(&write);
  write.bucket_.has_writes = true;
}

uint64_t WriteOrder::Write::find_overlap(uint64_t limit) const {
  const WriteListLock lock(bucket_.mutex);
  for (const Write* other : bucket_.writes | std::views::reverse) {
    const bool overlaps = other->range_.offset < range_.end() && range_.offset < other->range_.end();
    if (overlaps && other->ticket_ <= limit && other->volume_ == volume_) return other->ticket_;
  }
  return 0;
}

// It polls, because the other writes may end on any thread.
Task<Result<void>> WriteOrder::Write::wait(const client::Client* storage, client::CallContext context) {
  for (Backoff backoff(recent_.loop_, {milliseconds(1), kLongestOrderPoll}, Time::never(), context.cancel);
       must_wait();) {
    const Time now = recent_.loop_.now();
    if (now >= context.last_deadline() || (now >= context.retry_until && !storage->has_met_overload()))
      co_return Error(Errc::busy, "an earlier write to the same blocks is still in flight: try again");
    CO_TRY(co_await backoff.wait());
    newest_awaited_ = find_overlap(newest_awaited_);
  }
  co_return Result<void>{};
}

void WriteOrder::RecentWrites::add(Write& write) {
  if (writes_.empty()) loop_.arm(timer_, write.slow_at_);
  writes_.push_back(write);
}

void WriteOrder::RecentWrites::remove(Write& write) {
  writes_.erase(writes_.iterator_to(write));
  if (writes_.empty()) loop_.disarm(timer_);
}

void WriteOrder::RecentWrites::list_slow(void* self) {
  auto& recent = *static_cast<RecentWrites*>(self);
  for (; !recent.writes_.empty(); recent.writes_.pop_front()) {
    Write& oldest = recent.writes_.front();
    if (recent.loop_.now() < oldest.slow_at_) return recent.loop_.arm(recent.timer_, oldest.slow_at_);
    Write::list(&oldest);
  }
}

}  // namespace cairn::block
