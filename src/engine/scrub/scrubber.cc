#include "engine/scrub/scrubber.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/units.h"
#include "engine/scrub/journal_check.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::engine {
namespace {

constexpr ScrubBatch::Shape kFastDeviceStep{.reads = 1, .reads_in_flight = 1, .units_per_read = 4};
constexpr ScrubBatch::Shape kYieldingStep{.reads = 1, .reads_in_flight = 1, .units_per_read = 1};
// The disk must have the next read when one ends.
constexpr ScrubBatch::Shape kSlowDiskStep{.reads = 24, .reads_in_flight = 3, .units_per_read = 16};
constexpr uint32_t kMapsPerStep = 64;
constexpr Duration kLongestWait = seconds(60);  // what a pass has to read changes meanwhile
constexpr Duration kSaveInterval = seconds(600);
// A requested pass would compete with the start of the node, and find no replica to repair from.
constexpr Duration kScrubResumeDelay = seconds(10);
// Elapsed time alone justifies this many checkpoints at most, so an idle disk is rarely written to.
constexpr int64_t kTimeSavesPerInterval = 1024;
constexpr size_t kMostToMend = 4096;
constexpr size_t kMaxLateClones = 16384;
constexpr Duration kRepairRetryPause = seconds(1);
// The pause between two checkpoints for repairs: at least this long, and this multiple of the first one's duration.
constexpr Duration kRepairSavePause = seconds(1);
constexpr int64_t kRepairSaveRestFactor = 9;
constexpr Duration kMapLoadRetryPause = milliseconds(100);
constexpr uint32_t kMaxMapLoadRetries = 50;
// More than a checkpoint takes to give up an unreadable page.
constexpr int kCheckpointTries = 40;
constexpr Duration kCheckpointPause = milliseconds(500);

// Of the interval: what is left is for times without a moment of quiet.
constexpr Duration goal_of(Duration interval) { return interval / 10 * 9; }

// For 2 to 16 GiB of data. It follows the shard's size, so that a disk with many shards takes little more.
uint64_t batch_memory_limit(const ShardLayout& layout) {
  return std::clamp<uint64_t>(layout.unit_count / 64, kMiB / 2, 4 * kMiB);
}

}  // namespace

Scrubber::Scrubber(ShardState& state, Journal& journal, Listener& listener)
    : state_(state),
      journal_(journal),
      listener_(listener),
      mender_(state, journal, listener),
      wake_(state.context.loop),
      pace_(state),
      verified_(state.layout.unit_count) {}

void Scrubber::start_now() {
  if ((asked_ && !resume_at_) || state_.damage) return;
  resume_at_.reset();
  asked_ = true;
  ++begun_;
  late_clones_.clear();
  count_time();
  state_.scrub = {.passes = state_.scrub.passes, .after = {}, .checked_units = 0, .elapsed = {}};
  state_.scrub.is_requested = true;
  state_.scrub_moved = true;
  listener_.on_scrub_request_changed();
  wake_.set();
}

void Scrubber::look_after(ChunkId chunk, uint32_t page) {
  if (to_mend_.size() >= kMostToMend) return;
  to_mend_.emplace(chunk, page / kPagesPerUnit);
  wake_.set();
}

void Scrubber::on_clone(const Record& record) {
  const uint32_t shift_units = record.offset / kUnitBytes - record.source_offset / kUnitBytes;
  if (batch_ && state_.scrub.after < record.source && std::max(record.source, record.chunk) <= batch_end_)
    batch_->note_clone(record.source, record.chunk, shift_units);
  const ChunkId passed = batch_ && batch_pass_ == begun_ ? batch_end_ : state_.scrub.after;
  const bool is_unread = passed < record.source || late_clones_.contains(record.source);
  if (is_unread && record.chunk <= passed && late_clones_.size() < kMaxLateClones) late_clones_.insert(record.chunk);
  state_.suspects.on_clone(record.chunk);
  if (!state_.damaged.has_pages_of(record.source)) return;
  for (const uint32_t page : state_.damaged.add_clone(record.source, record.chunk, shift_units * kPagesPerUnit))
    look_after(record.chunk, page);
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
}

void Scrubber::prepare_close() {
  if (is_started_) count_time();
}

void Scrubber::count_time() {
  const Time now = state_.context.loop.now();
  const Duration passed = now - std::exchange(counted_, now);
  state_.scrub.elapsed = state_.scrub.elapsed + passed;
  // A pass over nothing takes no time; else all that is written later would be overdue at once.
  if (state_.space.used() == 0) state_.scrub.elapsed = {};
  const Duration interval = state_.options.scrub_interval;
  const Duration overdue = interval.ns > 0 ? std::max(state_.scrub.elapsed - interval, Duration{}) : Duration{};
  state_.metrics.scrub_overdue_seconds.set(static_cast<int64_t>(overdue.seconds()));
  if (state_.space.used() == 0 || interval.ns <= 0) return;
  // The wait for the next batch can be longer than the node's uptime, so it is progress that must be saved.
  unsaved_time_ = unsaved_time_ + passed;
  if (unsaved_time_.ns <= interval.ns / kTimeSavesPerInterval) return;
  unsaved_time_ = {};
  state_.scrub_moved = true;
}

std::optional<Time> Scrubber::due() const {
  if (asked_ || batch_) return resume_at_.value_or(counted_);
  const uint64_t total = state_.space.used();
  const Duration goal = goal_of(state_.options.scrub_interval);
  if (total == 0 || goal.ns <= 0) return std::nullopt;
  const uint64_t then = std::min<uint64_t>(state_.scrub.checked_units + kUnitsPerChunk, total);
  const double share = static_cast<double>(then) / static_cast<double>(total);
  return counted_ + (nanoseconds(static_cast<int64_t>(share * static_cast<double>(goal.ns))) - state_.scrub.elapsed);
}

Task<void> Scrubber::run(CancelToken token) {
  is_started_ = true;
  counted_ = state_.context.loop.now();
  save_due_ = counted_ + kSaveInterval;
  if (state_.scrub.is_requested && !std::exchange(asked_, true)) resume_at_ = counted_ + kScrubResumeDelay;
  while (!token.cancelled() && !state_.damage) {
    count_time();
    if (std::exchange(state_.has_new_damage, false)) {
      has_findings_ = true;
      listener_.on_damage_listed();
    }
    if (counted_ >= retry_at_) {
      to_mend_.merge(std::exchange(postponed_, {}));
      failed_.clear();
      retry_at_ = Time::never();
    }
    if (!to_mend_.empty()) {
      pace_.end_turn();
      co_await mend_one(token);
    } else if (!state_.suspects.empty()) {
      pace_.end_turn();
      co_await check_suspect(token);
    } else if (counted_ >= save_repairs_at_) {
      pace_.end_turn();
      co_await save_repairs();
    } else if (const auto at = due(); at && *at <= counted_) {
      co_await step(token);
    } else {
      pace_.end_turn();
      co_await wait(token);
    }
  }
  pace_.end_turn();
  asked_ = false;
}

void Scrubber::save_if_due() {
  if (!state_.scrub_moved || counted_ < save_due_) return;
  save_due_ = counted_ + kSaveInterval;
  listener_.want_checkpoint();
}

Task<void> Scrubber::wait(CancelToken token) {
  save_if_due();
  const Duration interval = state_.options.scrub_interval;
  const Time latest = counted_ + (interval.ns > 0 ? std::clamp(interval, milliseconds(1), kLongestWait) : kLongestWait);
  Deadline deadline(state_.context.loop, std::min({due().value_or(latest), latest, retry_at_, save_repairs_at_}),
                    token);
  wake_.reset();
  (void)co_await wake_.wait(deadline.token());
}

Task<void> Scrubber::step(CancelToken token) {
  ScrubMark& mark = state_.scrub;
  if (batch_pass_ != begun_) batch_.reset();
  if (!batch_) {
    if (mark.after.is_zero() && mark.checked_units == 0) co_await check_journal(token);
    if (!state_.chunks.next_after(mark.after)) {
      if (!late_clones_.empty()) co_return co_await check_late_clone(token);
      pace_.end_turn();
      const uint64_t ending = begun_;
      co_await state_.signatures.finish_pass(token);
      if (std::exchange(has_findings_, false)) co_await checkpoint_with_retries(token);
      if (begun_ == ending) finish_pass();
      co_return;
    }
    if (batch_pass_ != begun_) verified_ = VerifiedUnits(state_.layout.unit_count);
    batch_.emplace(state_, verified_);
    batch_end_ = mark.after;
    batch_pass_ = begun_;
  }
  co_await pace_.begin_step(asked_, token);
  if (batch_->is_sealed()) {
    co_await verify_batch(token);
  } else {
    co_await fill_batch(token);
  }
  if (token.cancelled() || batch_pass_ != begun_) co_return;  // somebody has asked for a new one meanwhile
  if (batch_->is_done()) {
    mark.after = batch_end_;
    mark.checked_units += batch_->read_units();
    state_.scrub_moved = true;
    batch_.reset();
    if (asked_) save_if_due();
  }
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
  const bool was_requested = state_.scrub.is_requested;
  state_.scrub = {.passes = state_.scrub.passes + 1, .after = {}, .elapsed = {}, .was_last_requested = was_requested};
  if (was_requested) listener_.on_scrub_request_changed();
  resume_at_.reset();
  state_.scrub_moved = true;
  asked_ = false;
  ++begun_;
}

Task<void> Scrubber::check_journal(CancelToken token) {
  JournalCheck check(state_, journal_);
  const auto superblock = co_await check.superblock();
  std::string rot = superblock.value_or("");
  while (rot.empty() && !token.cancelled()) {
    co_await pace_.begin_step(asked_, token);
    const auto found = co_await check.next();
    pace_.end_step(1);
    if (!found || *found == JournalCheck::Found::done) co_return;
    if (*found == JournalCheck::Found::rot) rot = fmt::format("the journal at position {}", check.position().value);
  }
  if (rot.empty()) co_return;
  pace_.end_turn();
  state_.metrics.corrupt_pages.add();
  LOG(error, "shard {}: {} does not match its checksum; a checkpoint will replace it", state_.extent.shard, rot);
  // The pass skips small writes until they are written back, and so would miss one that the journal has lost.
  co_await checkpoint_with_retries(token);
}

Task<void> Scrubber::save_repairs() {
  save_repairs_at_ = Time::never();
  const Time began = state_.context.loop.now();
  (void)co_await listener_.checkpoint();  // The shard reports a failure, and retries.
  const Time now = state_.context.loop.now();
  next_repair_save_ = now + std::max(kRepairSavePause, (now - began) * kRepairSaveRestFactor);
}

Task<void> Scrubber::checkpoint_with_retries(CancelToken token) {
  if (token.cancelled()) co_return;
  (void)co_await retry(
      state_.context.loop, {kCheckpointPause}, Time::never(), token, [this] { return listener_.checkpoint(); },
      [tries = 0](Errc code) mutable { return code == Errc::io_error && ++tries < kCheckpointTries; });
}

// A short outage of the device only delays the pass. During a longer one, it lists the chunks that it skips.
Task<bool> Scrubber::load_map(ChunkId chunk, CancelToken token) {
  const bool is_cached = state_.slots.has(chunk);
  const Result<void> loaded = co_await retry(
      state_.context.loop, {kMapLoadRetryPause}, Time::never(), token, [&] { return state_.slots.load(chunk); },
      [this](Errc code) {
        if (code != Errc::io_error || load_retries_ >= kMaxMapLoadRetries) return false;
        ++load_retries_;
        return true;
      });
  if (loaded && !is_cached) load_retries_ = 0;
  if (loaded.code() == Errc::io_error) state_.damaged.add_corrupt_map(chunk);
  if (loaded.code() == Errc::corrupt) {
    state_.metrics.corrupt_pages.add();
    LOG(error, "shard {}: {}: the metadata store is corrupt, and the shard may fail to reopen; drain its device now",
        state_.extent.shard, loaded.error().message());
  }
  if (loaded) state_.damaged.add_if_lost(chunk);
  co_return loaded.has_value();
}

Task<void> Scrubber::fill_batch(CancelToken token) {
  const bool is_slow = state_.context.device.is_slow();
  uint32_t maps = 0;
  for (; maps < kMapsPerStep && !batch_->is_sealed() && !token.cancelled(); ++maps) {
    const auto next = state_.chunks.next_after(batch_end_);
    if (!next) {
      batch_->seal();
      break;
    }
    batch_end_ = *next;
    const ChunkPin pin = state_.slots.pin(batch_end_);
    const bool in_use = state_.slots.has(batch_end_);
    if (co_await load_map(batch_end_, token)) batch_->add(batch_end_);
    if (!in_use) state_.slots.done_with(batch_end_);
    if ((!is_slow && batch_->has_units()) || batch_->memory_bytes() >= batch_memory_limit(state_.layout))
      batch_->seal();
  }
  if (is_slow || maps > 1) pace_.end_step(maps);
}

Task<void> Scrubber::verify_batch(CancelToken token) {
  const ScrubBatch::Shape shape = state_.context.device.is_slow() ? kSlowDiskStep
                                  : state_.yields()               ? kYieldingStep
                                                                  : kFastDeviceStep;
  auto found = co_await batch_->verify_next(shape, token);
  std::vector<std::pair<ChunkId, uint32_t>> queue(found.suspects.begin(), found.suspects.end());
  for (size_t i = 0; i < queue.size() && !token.cancelled(); ++i) {
    co_await recheck(queue[i].first, queue[i].second, token);
    for (const auto& unit : batch_->clones_of(queue[i].first, queue[i].second)) {
      if (found.suspects.insert(unit).second) queue.push_back(unit);
    }
  }
  pace_.end_step(found.reads + static_cast<uint32_t>(found.suspects.size()));
}

// Once more, by itself: what a cable or a moment has spoiled isn't damage.
Task<void> Scrubber::recheck(ChunkId chunk, uint32_t index, CancelToken token) {
  const ChunkPin pin = state_.slots.pin(chunk);
  if (!co_await load_map(chunk, token)) co_return;
  // Pages stay listed during the read, because a report, a clone or a checkpoint may use the list meanwhile.
  const std::optional<uint16_t> corrupt = co_await list_corrupt_pages(chunk, index, token);
  if (corrupt) state_.damaged.forget_unit(chunk, index, *corrupt);
}

Task<void> Scrubber::check_suspect(CancelToken token) {
  co_await state_.context.loop.yield();
  const std::optional<SuspectUnits::Use> use = state_.suspects.step(state_.chunks);
  if (!use) co_return;
  const ChunkPin pin = state_.slots.pin(use->chunk);
  if (!co_await load_map(use->chunk, token)) co_return;
  const std::vector<UnitSlot> places = places_of(state_, use->chunk, use->slot);
  if (std::ranges::find(places, use->unit, &UnitSlot::unit) != places.end())
    (void)co_await list_corrupt_pages(use->chunk, use->slot, token);
}

Task<void> Scrubber::check_late_clone(CancelToken token) {
  const ChunkId chunk = *late_clones_.begin();
  late_clones_.erase(late_clones_.begin());
  const ChunkPin pin = state_.slots.pin(chunk);
  co_await state_.context.loop.yield();
  if (!co_await load_map(chunk, token)) co_return;
  for (uint32_t index = 0; index < kUnitsPerChunk && !token.cancelled(); ++index) {
    if (places_of(state_, chunk, index).empty()) continue;
    co_await pace_.begin_step(asked_, token);
    (void)co_await list_corrupt_pages(chunk, index, token);
    pace_.end_step(1);
  }
}

// Returns their mask, or nothing if it was cancelled. The chunk is pinned, and its map is loaded.
Task<std::optional<uint16_t>> Scrubber::list_corrupt_pages(ChunkId chunk, uint32_t index, CancelToken token) {
  const auto memory = co_await state_.context.pool.alloc(kUnitBytes, mem::Purpose::internal, token);
  if (!memory) co_return std::optional<uint16_t>();
  uint16_t corrupt = 0;
  for (const UnitSlot& place : places_of(state_, chunk, index)) {
    const uint16_t bad = co_await read_and_check(state_, place, pages_at_home(state_, place), *memory);
    const uint16_t spoiled = still_spoiled(state_, chunk, index, place, bad);
    corrupt |= spoiled;
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if ((spoiled >> page & 1) == 0) continue;
      note_damage(state_, chunk, index * kPagesPerUnit + page, state_.layout.page_offset(home_page(place.unit, page)));
      failed_.erase({chunk, index});
      look_after(chunk, index * kPagesPerUnit + page);
    }
  }
  co_return std::optional(corrupt);
}

Task<void> Scrubber::mend_one(CancelToken token) {
  const auto [chunk, index] = *to_mend_.begin();
  to_mend_.erase(to_mend_.begin());
  if (failed_.contains({chunk, index})) {
    postponed_.emplace(chunk, index);
    co_return;
  }
  const Time began = state_.context.loop.now();
  const uint64_t repaired_before = state_.metrics.repaired_pages.value();
  if (co_await mender_.mend(chunk, index, token) == 0) {
    state_.damaged.forget_unit(chunk, index);
  } else if (failed_.size() < kMostToMend) {
    failed_.emplace(chunk, index);
    // The pause grows by the time that the attempt took, so timeouts leave half of the time to the pass.
    const Time earliest = began + kRepairRetryPause;
    retry_at_ = (retry_at_ == Time::never() ? earliest : std::max(retry_at_, earliest)) +
                (state_.context.loop.now() - began) * 2;
  }
  if (state_.metrics.repaired_pages.value() > repaired_before) {
    has_findings_ = true;
    save_repairs_at_ = next_repair_save_;
  }
  state_.damaged.prune();
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
}

ScrubStatus Scrubber::status() const {
  ScrubMark mark = state_.scrub;
  if (batch_ && batch_pass_ == begun_) mark.checked_units += batch_->read_units();
  const uint64_t total = std::max<uint64_t>(state_.space.used(), mark.checked_units);
  ScrubStatus status{.passes = mark.passes,
                     .checked_bytes = mark.checked_units * kUnitBytes,
                     .total_bytes = total * kUnitBytes,
                     .asked = asked_,
                     .left = {},
                     .damaged_pages = state_.damaged.pages(),
                     .repaired_pages = state_.metrics.repaired_pages.value(),
                     .is_resumed = asked_ && resume_at_.has_value(),
                     .was_last_requested = mark.was_last_requested};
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
