#include "engine/space/admission.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/reason.h"
#include "base/units.h"
#include "engine/overload.h"
#include "reactor/deadline.h"

namespace cairn::engine {

Admission::Admission(ShardState& state, Journal& journal, Listener& listener)
    : state_(state), journal_(journal), listener_(listener) {}

Need Admission::need_of(const Entry& entry) {
  Need need;
  uint64_t record_bytes = sizeof(RecordOnDisk) + entry.body.size();
  uint64_t inline_bytes = 0;
  if (entry.kind == EntryKind::chunk_write) {
    // A last unit that isn't full counts once either way: as a unit of its own or as the home of inline pages.
    const WritePlan plan = plan_write(entry.offset, entry.length, false);
    need.units = plan.unit_count + inline_units(plan, entry.offset, entry.length);
    inline_bytes = uint64_t{plan.inline_pages()} * kPageBytes;
    record_bytes += (2 * pages_of(entry.length) + plan.unit_count + 1) * sizeof(Le32);
  } else if (entry.kind == EntryKind::chunk_scatter) {
    need.units = slots_of(entry.extents);
    inline_bytes = uint64_t{pages_of(entry.length)} * kPageBytes;
    record_bytes += 2 * sizeof(Le32) * pages_of(entry.length) + entry.extents.size() * sizeof(ExtentOnDisk);
  } else if (entry.kind == EntryKind::chunk_clone) {
    record_bytes += sizeof(CloneBodyOnDisk);
  }
  need.journal_bytes = meta_bytes_for(record_bytes) + inline_bytes;
  return need;
}

Admission::Lane Admission::lane_of(const Entry& entry, mem::Purpose purpose) const {
  // A new leader commits nothing before its own entry, and a full journal may wait for just that.
  if (entry.kind == EntryKind::group_state || entry.kind == EntryKind::noop) return Lane::state;
  if (purpose == mem::Purpose::internal || entry.kind == EntryKind::chunk_delete ||
      entry.kind == EntryKind::chunk_discard || entry.kind == EntryKind::chunk_zero) {
    return Lane::reserved;
  }
  if (entry.kind == EntryKind::chunk_scatter) {
    const bool all_have = std::ranges::all_of(entry.extents, [&](const Extent& one) { return has_homes(entry, one); });
    return all_have ? Lane::in_place : Lane::client;
  }
  if (entry.kind != EntryKind::chunk_write) return Lane::in_place;
  if (!has_homes(entry, {entry.offset, entry.length})) return Lane::client;
  return plan_write(entry.offset, entry.length, false).unit_count > 0 ? Lane::overwrite : Lane::in_place;
}

// Each slot of the range has a unit that nobody else has, too.
bool Admission::has_homes(const Entry& entry, Extent range) const {
  const auto found = state_.chunks.find(entry.chunk);
  if (found == state_.chunks.end() || !found->second.slots.loaded()) return false;
  for (uint32_t i = range.offset / kUnitBytes; i <= (range.end() - 1) / kUnitBytes; ++i) {
    const UnitSlot* slot = found->second.find_slot(i);
    if (slot == nullptr || !slot->mapped() || !state_.space.is_exclusive(slot->unit)) return false;
  }
  return true;
}

Admission::Outcome Admission::try_take(Need need, Lane lane) {
  const uint64_t keep_journal = lane == Lane::state      ? 0
                                : lane == Lane::reserved ? journal_.reserve() / 8
                                                         : journal_.reserve() + state_.pace.held_back();
  if (!journal_.has_room(need.journal_bytes, keep_journal)) return Outcome::no_journal_yet;
  const Space& space = state_.space;
  const uint64_t keep_units = lane == Lane::client      ? space.reserve_units()
                              : lane == Lane::overwrite ? space.reserve_units() / 2
                                                        : 0;
  if (need.units > 0 && !state_.space.try_reserve(need.units, keep_units)) {
    const uint64_t coming = space.freeing() + space.unreserving();
    const bool comes = space.free() + coming >= space.reserved() + need.units + keep_units;
    // What others hold comes back, too: to those who may use the reserve that is more than chance.
    const bool returns = lane != Lane::client && space.freeing() + space.reserved() + space.pending() > 0;
    return comes || returns ? Outcome::no_units_yet : Outcome::no_units;
  }
  journal_.promise(need.journal_bytes);
  return Outcome::fits;
}

std::optional<Error> Admission::refusal() const {
  if (state_.damage) return state_.damage;
  if (journal_.fenced()) return journal_.fenced();
  if (closed_) return Error(Errc::closed, "the shard is closing");
  return std::nullopt;
}

Permit Admission::try_admit(Need need) {
  return waiting_ == 0 && !refusal() && try_take(need, Lane::client) == Outcome::fits ? Permit(*this, need) : Permit();
}

Task<Result<Permit>> Admission::admit(Need need, Lane lane, CancelToken token, Time overloaded_at) {
  if (auto error = refusal()) co_return *std::move(error);
  if (token.cancelled()) co_return Error(token.reason());
  // Those who wait in this lane go first.
  if (queue(lane).empty()) {
    const Outcome outcome = try_take(need, lane);
    if (outcome == Outcome::fits) co_return Permit(*this, need);
    if (outcome == Outcome::no_units) co_return too_late(outcome);
  }
  if (waiting_ >= state_.options.admission_queue) {
    co_return Error(Errc::busy, Reason::queue_full,
                    fmt::format("{} writes are already waiting for the journal", waiting_));
  }
  state_.metrics.admission_waits.add();
  ++waiting_;
  auto permit = co_await wait(need, lane, token, overloaded_at);
  --waiting_;
  co_return permit;
}

Task<Result<Permit>> Admission::wait(Need need, Lane lane, CancelToken token, Time overloaded_at) {
  Deadline deadline(state_.context.loop, state_.context.loop.now() + state_.options.admission_wait, token);
  Waiter waiter(state_.context.loop, need);
  queue(lane).push_back(waiter);
  serve(lane);
  const auto waits_for_disk = [&] { return checkpoint_helps(waiter.outcome) && is_saturated(state_.context.device); };
  Deadline early(state_.context.loop, overloaded_at, deadline.token());
  (void)co_await waiter.answered.wait(early.token());
  if (!waiter.answer && !deadline.token().cancelled() && !waits_for_disk())
    (void)co_await waiter.answered.wait(deadline.token());
  if (!waiter.answer) {
    queue(lane).erase(Queue::s_iterator_to(waiter));
    serve(lane);  // the next may need less
    waiter.answer = waits_for_disk() ? overload_error() : too_late(waiter.outcome);
  }
  if (token.cancelled()) co_return Error(token.reason());
  co_return *std::move(waiter.answer);
}

// All that fit, at once. If each let the next one in, that would take a round of the reactor; newcomers would line up
// as fast as the queue gets on, and it would never end.
void Admission::serve(Lane lane) {
  for (Queue& waiters = queue(lane); !waiters.empty(); waiters.pop_front()) {
    Waiter& waiter = waiters.front();
    if (auto error = refusal()) {
      waiter.answer = *std::move(error);
    } else if (waiter.outcome = try_take(waiter.need, lane); waiter.outcome == Outcome::fits) {
      waiter.answer = Permit(*this, waiter.need);
    } else if (waiter.outcome == Outcome::no_units) {
      waiter.answer = too_late(waiter.outcome);
    } else {
      // A write-back that holds writers back serves them again as it advances.
      if (checkpoint_helps(waiter.outcome) && state_.pace.held_back() == 0) listener_.want_checkpoint();
      return;
    }
    waiter.answered.set();
  }
}

// Otherwise what is missing waits for an entry to be applied or a read to end, which is told by changed(), too.
bool Admission::checkpoint_helps(Outcome outcome) const {
  if (outcome == Outcome::no_units_yet) return state_.space.would_release(journal_.first_unapplied());
  return journal_.first_unapplied() > journal_.tail();
}

Error Admission::too_late(Outcome outcome) const {
  if (outcome == Outcome::no_journal_yet) {
    return Error(Errc::busy, "the journal is full because checkpoints are not keeping up");
  }
  const uint64_t unit = kUnitBytes;
  return Error(Errc::no_space, fmt::format("the shard is full ({} of {} MiB used): delete data or add a device",
                                           (state_.space.used() + state_.space.pending()) * unit / kMiB,
                                           state_.space.capacity() * unit / kMiB));
}

void Admission::give_back(Need need) {
  state_.space.unreserve(need.units);
  journal_.take_back(need.journal_bytes);
  changed();
}

}  // namespace cairn::engine
