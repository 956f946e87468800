#include "engine/space/write_gate.h"

#include <algorithm>

#include "engine/overload.h"
#include "engine/writes/write_plan.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::engine {
namespace {

constexpr uint64_t kUngatedShardUnits = 32;
constexpr uint32_t kUngatedGroupWrites = 2;
constexpr Duration kWriteGatePoll = milliseconds(10);

}  // namespace

bool WriteGate::applies_to(const Entry& entry) const {
  return entry.length >= kDirectBytes && entry.kind == EntryKind::chunk_write && state_.context.device.is_slow();
}

bool WriteGate::has_room(GroupId group) const {
  const auto log = state_.groups.find(group);
  if (closed_ || log == state_.groups.end() || state_.space.pending() < kUngatedShardUnits) return true;
  uint32_t writes = 0;
  for (const PendingEntry& pending : log->second.pending) {
    if (!pending.record.units.empty() && ++writes == kUngatedGroupWrites) return !is_saturated(state_.context.device);
  }
  return true;
}

Task<Result<void>> WriteGate::wait(GroupId group, CancelToken token) {
  const Duration longest = std::min(state_.options.admission_wait, kOverloadedWriteWait);
  Deadline until(state_.context.loop, state_.context.loop.now() + longest, token);
  if (waiting_++ == 0) idle_.reset();
  const uint64_t applies = state_.applies;
  const Result<void> passed = co_await wait_in_line(group, until.token());
  if (--waiting_ == 0) {
    lines_.clear();
    idle_.set();
  }
  if (passed) co_return passed;
  if (token.cancelled()) co_return Error(token.reason());
  const bool disk_works = state_.applies > applies || is_saturated(state_.context.device);
  co_return disk_works ? overload_error() : Error(Errc::busy, "earlier writes have not completed");
}

Task<Result<void>> WriteGate::wait_in_line(GroupId group, CancelToken token) {
  Semaphore& line = lines_.try_emplace(group, state_.context.loop, 1).first->second;
  CO_TRY(co_await line.take(1, token));
  const Turn turn(line);
  co_return co_await poll_until(state_.context.loop, {kWriteGatePoll}, Time::never(), token,
                                [&] { return has_room(group); });
}

Task<void> WriteGate::close() {
  closed_ = true;
  while (waiting_ > 0) (void)co_await idle_.wait();
}

}  // namespace cairn::engine
