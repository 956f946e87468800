#include "engine/scrub/scrubber.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/units.h"
#include "engine/scrub/journal_check.h"
#include "reactor/deadline.h"

namespace cairn::engine {
namespace {

constexpr size_t kUnitsAtOnce = 4;
constexpr Duration kLongestWait = seconds(60);  // what a pass has to read changes meanwhile
constexpr Duration kLongestYield = milliseconds(100);
constexpr Duration kSaveInterval = seconds(600);
constexpr size_t kMostToMend = 4096;
constexpr Duration kRepairRetryPause = seconds(1);
// More than a checkpoint takes to give up an unreadable page.
constexpr int kCheckpointTries = 40;
constexpr Duration kCheckpointPause = milliseconds(500);

// Of the interval: what is left is for times without a moment of quiet.
constexpr Duration goal_of(Duration interval) { return interval / 10 * 9; }

}  // namespace

Scrubber::Scrubber(ShardState& state, Journal& journal, Listener& listener)
    : state_(state),
      journal_(journal),
      listener_(listener),
      mender_(state, journal, listener),
      wake_(state.context.loop) {}

void Scrubber::start_now() {
  if (asked_ || state_.damage) return;
  asked_ = true;
  ++begun_;
  count_time();
  state_.scrub = {.passes = state_.scrub.passes, .after = {}, .checked_units = 0, .elapsed = {}};
  wake_.set();
}

void Scrubber::look_after(ChunkId chunk, uint32_t page) {
  if (to_mend_.size() >= kMostToMend) return;
  to_mend_.emplace(chunk, page / kPagesPerUnit);
  wake_.set();
}

void Scrubber::count_time() {
  const Time now = state_.context.loop.now();
  state_.scrub.elapsed = state_.scrub.elapsed + (now - std::exchange(counted_, now));
  // A pass over nothing takes no time; else all that is written later would be overdue at once.
  if (state_.space.used() == 0) state_.scrub.elapsed = {};
}

std::optional<Time> Scrubber::due() const {
  if (asked_) return counted_;
  const uint64_t total = state_.space.used();
  const Duration goal = goal_of(state_.options.scrub_interval);
  if (total == 0 || goal.ns <= 0) return std::nullopt;
  const uint64_t then = std::min<uint64_t>(state_.scrub.checked_units + kUnitsPerChunk, total);
  const double share = static_cast<double>(then) / static_cast<double>(total);
  return counted_ + (nanoseconds(static_cast<int64_t>(share * static_cast<double>(goal.ns))) - state_.scrub.elapsed);
}

Task<void> Scrubber::run(CancelToken token) {
  counted_ = state_.context.loop.now();
  save_due_ = counted_ + kSaveInterval;
  while (!token.cancelled() && !state_.damage) {
    count_time();
    if (counted_ >= retry_at_) {
      to_mend_.merge(std::exchange(postponed_, {}));
      failed_.clear();
      retry_at_ = Time::never();
    }
    if (!to_mend_.empty()) {
      co_await mend_one(token);
    } else if (const auto at = due(); at && *at <= counted_) {
      co_await step(token);
    } else {
      co_await wait(token);
    }
  }
  asked_ = false;
}

Task<void> Scrubber::wait(CancelToken token) {
  if (state_.scrub_moved && counted_ >= save_due_) {
    save_due_ = counted_ + kSaveInterval;
    listener_.want_checkpoint();
  }
  const Duration interval = state_.options.scrub_interval;
  const Time latest = counted_ + (interval.ns > 0 ? std::clamp(interval, milliseconds(1), kLongestWait) : kLongestWait);
  Deadline deadline(state_.context.loop, std::min({due().value_or(latest), latest, retry_at_}), token);
  wake_.reset();
  (void)co_await wake_.wait(deadline.token());
}

Task<void> Scrubber::make_way(CancelToken token) {
  Loop& loop = state_.context.loop;
  // Clients' reads that take longer than usual get the device to themselves for the most part.
  const int64_t usual = asked_ ? 1 : 9;
  const bool strained = state_.client_reads.is_strained(loop.now());
  const Duration rest = std::exchange(read_time_, {}) * (strained ? 4 * usual : usual);
  if (rest.ns > 0) (void)co_await loop.sleep(rest, token);
  // With a short interval there is less time to be polite.
  const Duration interval = state_.options.scrub_interval;
  const Time latest = loop.now() + (interval.ns > 0 ? std::min(interval / 1000, kLongestYield) : kLongestYield);
  for (Duration pause = microseconds(100); listener_.has_client_io() && loop.now() < latest; pause = pause * 2) {
    if (!co_await loop.sleep(pause, token)) co_return;
  }
}

Task<void> Scrubber::step(CancelToken token) {
  ScrubMark& mark = state_.scrub;
  if (mark.after.is_zero() && mark.checked_units == 0) co_await check_journal(token);
  const auto next = state_.chunks.next_after(mark.after);
  if (!next) {
    const uint64_t ending = begun_;
    co_await state_.signatures.finish_pass(token);
    if (begun_ == ending) finish_pass();
    co_return;
  }
  const ChunkId chunk = *next;
  const uint64_t pass = begun_;
  co_await check_chunk(chunk, token);
  if (token.cancelled() || begun_ != pass) co_return;  // somebody has asked for a new one meanwhile
  mark.after = chunk;
  state_.scrub_moved = true;
  co_await state_.context.loop.yield();
}

void Scrubber::finish_pass() {
  state_.damaged.prune();
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
  state_.metrics.scrub_passes.add();
  if (asked_ || state_.damaged.pages() > 0) {
    LOG(info, "shard {}: the scrub verified {} MiB and found {} corrupt pages", state_.extent.shard,
        state_.scrub.checked_units * kUnitBytes / kMiB, state_.damaged.pages());
  }
  state_.scrub = {.passes = state_.scrub.passes + 1, .after = {}, .checked_units = 0, .elapsed = {}};
  state_.scrub_moved = true;
  asked_ = false;
  ++begun_;
}

Task<void> Scrubber::check_journal(CancelToken token) {
  JournalCheck check(state_, journal_);
  const auto superblock = co_await check.superblock();
  std::string rot = superblock.value_or("");
  while (rot.empty() && !token.cancelled()) {
    co_await make_way(token);
    const Time begin = state_.context.loop.now();
    const auto found = co_await check.next();
    read_time_ = state_.context.loop.now() - begin;
    if (!found || *found == JournalCheck::Found::done) co_return;
    if (*found == JournalCheck::Found::rot) rot = fmt::format("the journal at position {}", check.position().value);
  }
  if (rot.empty()) co_return;
  state_.metrics.corrupt_pages.add();
  LOG(error, "shard {}: {} does not match its checksum; a checkpoint will replace it", state_.extent.shard, rot);
  // The pass skips small writes until they are written back, and so would miss one that the journal has lost.
  for (int tries = 0; tries < kCheckpointTries && !token.cancelled(); ++tries) {
    if ((co_await listener_.checkpoint()).code() != Errc::io_error) break;
    (void)co_await state_.context.loop.sleep(kCheckpointPause, token);
  }
}

// Units from number `from` on that lie side by side on the device. The first one gets `memory`; there are more when
// there is memory for them now.
std::vector<Scrubber::Target> Scrubber::next_targets(ChunkId chunk, uint32_t from, mem::Buf memory) const {
  std::vector<Target> targets;
  const auto found = state_.chunks.find(chunk);
  if (found == state_.chunks.end()) return targets;
  const auto& slots = found->second.slots;
  for (uint32_t index = from; index < slots.size() && targets.size() < kUnitsAtOnce; ++index) {
    const auto places = places_of(state_, chunk, index);
    if (places.empty() && targets.empty()) continue;
    if (places.size() > 1 && targets.empty()) {
      // One after the other, in the same memory.
      for (const UnitSlot& place : places) {
        targets.push_back({.index = index, .slot = place, .pages = pages_at_home(state_, place), .memory = memory});
      }
      break;
    }
    if (!targets.empty()) {
      if (places.size() != 1 || places.front().unit != targets.back().slot.unit + 1) break;
      auto more = state_.context.pool.try_alloc(kUnitBytes, mem::Purpose::internal);
      if (!more) break;
      memory = *std::move(more);
    }
    const UnitSlot& slot = places.front();
    targets.push_back({.index = index, .slot = slot, .pages = pages_at_home(state_, slot), .memory = memory});
  }
  return targets;
}

Task<void> Scrubber::check_chunk(ChunkId chunk, CancelToken token) {
  const ChunkPin pin = state_.slots.pin(chunk);
  const bool in_use = state_.slots.has(chunk);
  if (const auto loaded = co_await state_.slots.load(chunk); !loaded) {
    if (loaded.code() != Errc::corrupt) co_return;
    state_.metrics.corrupt_pages.add();
    LOG(error, "shard {}: {}: the metadata store is corrupt, and the shard may fail to reopen; drain its device now",
        state_.extent.shard, loaded.error().message());
    co_return;
  }
  for (uint32_t index = 0; !token.cancelled();) {
    co_await make_way(token);
    auto memory = co_await state_.context.pool.alloc(kUnitBytes, mem::Purpose::internal, token);
    if (!memory) co_return;
    auto targets = next_targets(chunk, index, *std::move(memory));
    if (targets.empty()) break;
    index = targets.back().index + 1;
    state_.scrub.checked_units += targets.size();
    state_.metrics.scrubbed_bytes.add(targets.size() * kUnitBytes);
    const Time begin = state_.context.loop.now();
    co_await check(chunk, std::move(targets));
    read_time_ = state_.context.loop.now() - begin;
  }
  if (!in_use) state_.slots.done_with(chunk);
}

Task<void> Scrubber::check(ChunkId chunk, std::vector<Target> targets) {
  bool done = false;
  if (targets.size() == 1 || targets[0].index != targets[1].index) {
    mem::BufChain all;
    for (const Target& target : targets) all.append(target.memory);
    state_.metrics.read_bytes.add(all.size());
    const uint64_t offset = state_.layout.unit_offset(targets.front().slot.unit);
    done = (co_await read(state_.context.device, offset, std::move(all))).has_value();
  }
  if (state_.damaged.pages() > 0) {  // what is still damaged is found again now
    for (const Target& target : targets) state_.damaged.forget_unit(chunk, target.index);
  }
  for (const Target& target : targets) {
    if (done && mismatches(target.slot, target.pages, target.memory.bytes()) == 0) {
      state_.signatures.add(chunk, target.index, target.pages, target.memory.bytes());
      continue;
    }
    // Once more, by itself: what a cable or a moment has spoiled isn't damage.
    const uint16_t bad = co_await read_and_check(state_, target.slot, target.pages, target.memory);
    const uint16_t spoiled = still_spoiled(state_, chunk, target.index, target.slot, bad);
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if ((spoiled >> page & 1) == 0) continue;
      note_damage(state_, chunk, target.index * kPagesPerUnit + page,
                  state_.layout.page_offset(home_page(target.slot.unit, page)));
      failed_.erase({chunk, target.index});
      look_after(chunk, target.index * kPagesPerUnit + page);
    }
  }
}

Task<void> Scrubber::mend_one(CancelToken token) {
  const auto [chunk, index] = *to_mend_.begin();
  to_mend_.erase(to_mend_.begin());
  if (failed_.contains({chunk, index})) {
    postponed_.emplace(chunk, index);
    co_return;
  }
  const Time began = state_.context.loop.now();
  if (co_await mender_.mend(chunk, index, token)) {
    state_.damaged.forget_unit(chunk, index);
  } else if (failed_.size() < kMostToMend) {
    failed_.emplace(chunk, index);
    // The pause grows by the time that the attempt took, so timeouts leave half of the time to the pass.
    const Time earliest = began + kRepairRetryPause;
    retry_at_ = (retry_at_ == Time::never() ? earliest : std::max(retry_at_, earliest)) +
                (state_.context.loop.now() - began) * 2;
  }
  state_.damaged.prune();
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
}

ScrubStatus Scrubber::status() const {
  const ScrubMark& mark = state_.scrub;
  const uint64_t total = std::max<uint64_t>(state_.space.used(), mark.checked_units);
  ScrubStatus status{.passes = mark.passes,
                     .checked_bytes = mark.checked_units * kUnitBytes,
                     .total_bytes = total * kUnitBytes,
                     .asked = asked_,
                     .left = {},
                     .damaged_pages = state_.damaged.pages(),
                     .repaired_pages = state_.metrics.repaired_pages.value()};
  const Duration elapsed = mark.elapsed + (state_.context.loop.now() - counted_);
  if (!asked_) {
    const Duration goal = goal_of(state_.options.scrub_interval);
    if (goal.ns > 0 && total > 0) status.left = std::max(goal - elapsed, Duration{});
  } else if (mark.checked_units > 0) {
    const double rate = elapsed.seconds() / static_cast<double>(mark.checked_units);
    status.left = nanoseconds(static_cast<int64_t>(rate * static_cast<double>(total - mark.checked_units) * 1e9));
  }
  return status;
}

}  // namespace cairn::engine
