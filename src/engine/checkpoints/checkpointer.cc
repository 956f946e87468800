#include "engine/checkpoints/checkpointer.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/crc32c.h"
#include "base/log.h"
#include "engine/maps/chunk_record.h"
#include "engine/own_crc.h"
#include "reactor/turn.h"

namespace cairn::engine {
namespace {

constexpr size_t kMaxRunPages = 128;
// A disk's write cache can hold many seconds of seeks, and a flush that takes so long counts as a stall.
constexpr size_t kSlowDiskRunsPerFlush = 256;
// Small, since reads and writes wait while the store takes them into its memory.
constexpr size_t kStoreWriteBytes = 32 * 1024;
// 32 MiB of a new index in each checkpoint, so that writers who need the journal don't wait long for it.
constexpr int kConversionWrites = 1024;
// A replay reads at most about this many times the dirty pages that fit in memory, and one more.
constexpr uint64_t kWriteBacksPerCheckpoint = 3;
constexpr int kStoreTries = 8;
constexpr int kUnreadableTries = 32;  // half a second apart, when they come by themselves

// The saved maps are those of the cut, so a crash brings back the pages that were repaired or deleted after it.
kv::Mutation damage_record(const DamagedPages& damaged, const std::vector<DamagedPage>& at_cut) {
  std::vector<DamagedPage> pages = damaged.to_record();
  for (const DamagedPage& old : at_cut) {
    const auto is_same = [&old](const DamagedPage& one) { return one.chunk == old.chunk && one.page == old.page; };
    if (pages.size() < kMaxRecordedDamage && std::ranges::none_of(pages, is_same)) pages.push_back(old);
  }
  if (pages.empty()) return {key_prefix(KeySpace::damage), std::nullopt};
  return {key_prefix(KeySpace::damage), encode_damage(pages)};
}

// A dirty page doesn't know its chunk, but that is among those whose maps have changed.
void note_lost_page(ShardState& state, HomePage home, uint32_t crc) {
  for (const auto& [id, chunk] : state.chunks.resident()) {
    if (!chunk.slots.loaded() || !state.image.holds(id)) continue;
    for (uint32_t index = 0; index < chunk.slots.size(); ++index) {
      if (chunk.slots[index].unit != unit_of(home)) continue;
      (void)state.damaged.add(id, index * kPagesPerUnit + static_cast<uint32_t>(home.value % kPagesPerUnit), home, crc);
    }
  }
  state.damaged.prune();
  state.metrics.damaged_pages.set(static_cast<int64_t>(state.damaged.pages()));
}

// The write to `home` is lost. If the older content would pass for it, this flips a bit of that on the device.
Task<Result<void>> invalidate_older_page(ShardState* state, Journal* journal, HomePage home, uint32_t crc,
                                         mem::Buf page) {
  const uint64_t offset = state->layout.page_offset(home);
  const auto loaded = co_await read_patiently(state->context.device, offset, page);
  if (!loaded || crc32c(page.bytes()) != crc || !holds_own_crc(page.bytes())) co_return Result<void>{};
  if (journal->fenced()) co_return *journal->fenced();
  *page.writable() ^= std::byte{1};
  const auto written = co_await write(state->context.device, offset, page);
  if (written) co_return Result<void>{};
  journal->fence(Error(written.code(), fmt::format("writing back pages failed ({})", errc_name(written.code()))));
  co_return *journal->fenced();
}

// A failure fences the journal at once: the cached writes may be lost, even if the next flush succeeds.
Task<Result<void>> flush_written_pages(ShardState* state, Journal* journal) {
  if (journal->fenced()) co_return *journal->fenced();
  state->metrics.flushes.add();
  const auto flushed = co_await flush(state->context.device);
  if (flushed) co_return Result<void>{};
  journal->fence(Error(flushed.code(), fmt::format("writing back pages failed ({})", errc_name(flushed.code()))));
  co_return *journal->fenced();
}

}  // namespace

bool Checkpointer::covers_all_applied() const {
  return !state_.image.has_changes() && !state_.dirty.has_new() && state_.applies == state_.saved_applies;
}

bool Checkpointer::is_idle() const {
  return covers_all_applied() && journal_.first_unapplied() == journal_.tail() && !has_index_to_convert();
}

bool Checkpointer::has_index_to_convert() const {
  return !state_.damage && state_.stored_index.can_convert() && state_.chunks.index().size() > 0;
}

Task<Result<void>> Checkpointer::run() {
  ASSERT(!running_);
  if (state_.damage) co_return *state_.damage;
  if (journal_.fenced()) co_return *journal_.fenced();
  running_ = true;
  const Time started = state_.context.loop.now();
  const Cut cut = make_cut();
  state_.image.begin();
  begin_write_back(cut);
  auto result = co_await write_all(cut);
  state_.pace.end();
  if (result) {
    finish(cut);
    state_.metrics.checkpoints.add();
    state_.metrics.checkpoint_us.record_us(static_cast<uint64_t>((state_.context.loop.now() - started).us()));
  } else {
    state_.image.abort();
    state_.dirty.abort_flush();
    state_.metrics.checkpoint_failures.add();
    LOG(warn, "shard {}: checkpoint failed; the data stays in the journal: {}", state_.extent.shard,
        result.error().to_string());
  }
  running_ = false;
  listener_.on_checkpoint();
  co_return result;
}

// A replay writes all its pages back again, which takes a hard disk too long.
bool Checkpointer::can_defer_maps() const {
  return !state_.context.device.is_slow() &&
         journal_.first_unapplied() - journal_.tail() < kWriteBacksPerCheckpoint * state_.dirty.memory_bytes();
}

Task<Result<void>> Checkpointer::write_back() {
  ASSERT(!running_);
  if (state_.damage) co_return *state_.damage;
  if (journal_.fenced()) co_return *journal_.fenced();
  const Cut cut = make_cut();
  begin_write_back(cut);
  const auto result = co_await write_pages(cut);
  state_.pace.end();
  if (result) {
    state_.dirty.end_flush();
    written_back_ = cut.tail;
  } else {
    state_.dirty.abort_flush();
    state_.metrics.checkpoint_failures.add();
    LOG(warn, "shard {}: write-back failed; the data stays in the journal: {}", state_.extent.shard,
        result.error().to_string());
  }
  listener_.on_checkpoint();
  co_return result;
}

Checkpointer::Cut Checkpointer::make_cut() {
  state_.damaged.prune();
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
  Cut cut{.tail = journal_.first_unapplied(),
          .checkpoint = state_.superblock.checkpoint + 1,
          .applies = state_.applies,
          .shares_units = state_.space.shared() > 0,
          .applied = {},
          .states = {},
          .damaged = state_.damaged.to_record()};
  for (const auto& [group, log] : state_.groups) {
    cut.applied.emplace_back(group, LogMark{.index = log.applied, .term = log.applied_term});
    if (!log.state.empty()) cut.states.emplace_back(group, log.state);
  }
  return cut;
}

void Checkpointer::begin_write_back(const Cut& cut) {
  const uint64_t gain = cut.tail - std::max(journal_.tail(), written_back_);
  state_.dirty.begin_flush();
  state_.pace.begin(journal_.room(journal_.reserve()), grant(gain), state_.dirty.flush_layer().size());
}

// What writers may take of the journal while this checkpoint frees `gain` bytes: as much, so that the next one is of
// the same size, but no more than stays in memory until that one.
uint64_t Checkpointer::grant(uint64_t gain) const {
  const uint64_t limit = state_.dirty.memory_limit();
  const uint64_t memory = limit - std::min(limit, state_.dirty.memory_bytes());
  // Other shards count on the same free memory, so under pressure writers only replace what is written back.
  const uint64_t least = journal_.capacity() / (state_.budget.is_under_pressure() ? 64 : 4);
  return std::min(std::max(gain, least), std::max(memory, journal_.capacity() / 8));
}

Task<Result<void>> Checkpointer::write_pages(const Cut& cut) {
  if (state_.dirty.flush_layer().size() == 0) co_return Result<void>{};
  CO_TRY(co_await write_superblock(state_.superblock.tail, state_.superblock.checkpoint, false));
  CO_TRY(co_await note_effective(cut));
  co_return co_await write_home();
}

Task<Result<void>> Checkpointer::write_all(const Cut& cut) {
  CO_TRY(co_await write_pages(cut));
  CO_TRY(co_await write_maps(cut));
  co_return co_await write_superblock(cut.tail, cut.checkpoint, false);
}

Task<Result<void>> Checkpointer::write_superblock(Lsn tail, uint64_t checkpoint, bool clean) {
  CO_TRY(co_await superblock_lock_.take());
  const Turn turn(superblock_lock_);
  co_return co_await write_superblock_locked(tail, checkpoint, clean);
}

Task<void> Checkpointer::renew_superblock() {
  (void)co_await superblock_lock_.take();
  const Turn turn(superblock_lock_);
  // A failure fences the journal, which ends the entries that wait for the limit.
  (void)co_await write_superblock_locked(state_.superblock.tail, state_.superblock.checkpoint, false);
}

Task<Result<void>> Checkpointer::write_superblock_locked(Lsn tail, uint64_t checkpoint, bool clean) {
  Superblock next = state_.superblock;
  ++next.generation;
  next.epoch = journal_.epoch();
  next.tail = tail;
  next.durable = std::max(journal_.durable(), tail);
  next.checkpoint = checkpoint;
  next.clean = clean;
  next.fenced = false;
  next.write_limit = journal_.write_limit().propose();
  if (journal_.fenced()) co_return *journal_.fenced();
  state_.metrics.flushes.add();
  auto written = co_await engine::write_superblock(state_.context.device, state_.context.pool, state_.extent, next);
  if (!written) {
    journal_.fence(Error(written.error().code(),
                         fmt::format("writing the superblock failed ({})", errc_name(written.error().code()))));
    co_return *journal_.fenced();
  }
  state_.superblock = next;
  journal_.confirm_write_limit(next.write_limit);
  co_return Result<void>{};
}

Task<void> Checkpointer::leave_word() {
  ASSERT(!running_ && has_word_to_leave());
  left_word_ = true;
  (void)co_await superblock_lock_.take();
  const Turn turn(superblock_lock_);
  Superblock last = state_.superblock;
  // In the place of one that failed, if there was one: the pair that is durable stays.
  ++last.generation;
  last.durable = std::max(journal_.durable(), last.tail);
  last.fenced = true;
  (void)co_await engine::write_superblock(state_.context.device, state_.context.pool, state_.extent, last);
}

void Checkpointer::on_entry_written(const Record& record) {
  if (home_ == nullptr) return;
  credit_.earn(record.page_crcs.size(), state_.context.loop.now());
  if (credit_.pages() > 0) home_->run_ended.set();
}

size_t Checkpointer::write_back_depth() const {
  const size_t depth = state_.pace.writes(journal_.room(journal_.reserve()));
  if (state_.context.loop.now() >= credit_.pauses_at() || listener_.is_checkpoint_urgent()) return depth;
  if (credit_.pages() > 0) return std::max(depth, WriteBackCredit::kMostBurstPages);
  // A greater depth says that the writers are using up the journal.
  return depth > 2 * CheckpointPace::kLeastWrites ? depth : 0;
}

Task<Result<void>> Checkpointer::write_home() {
  Scope scope(state_.context.loop);
  DirtyLayer& layer = state_.dirty.flush_layer();  // stays as it is, but for its memory
  Loop& loop = state_.context.loop;
  Home home{.run_ended{loop}};
  Timer pause([](void* event) { static_cast<Event*>(event)->set(); }, &home.run_ended);
  home_ = &home;
  size_t unflushed_runs = 0;
  for (auto* at = layer.next_home(); at != nullptr && home.first_error == Errc::ok && !home.unreadable;) {
    if (unflushed_runs >= kSlowDiskRunsPerFlush && state_.context.device.is_slow()) {
      const auto flushed = co_await flush_written_pages(&state_, &journal_);
      if (!flushed) break;
      unflushed_runs = 0;
    }
    ++unflushed_runs;
    Pages pages;
    do {
      pages.push_back(at);
      at = layer.next_home();
    } while (at != nullptr && pages.size() < kMaxRunPages && at->home == pages.back()->home + 1);
    while (home.under_way >= write_back_depth()) {
      if (home.under_way == 0) loop.arm(pause, credit_.pauses_at());
      home.run_ended.reset();
      (void)co_await home.run_ended.wait();
    }
    credit_.spend(pages.size());
    ++home.under_way;
    scope.spawn(&Checkpointer::write_run, this, std::move(pages), &home);
  }
  home_ = nullptr;
  loop.disarm(pause);
  co_await scope.join();
  if (home.first_error == Errc::ok) {
    if (journal_.fenced()) co_return *journal_.fenced();
    if (home.unreadable) {
      ++unreadable_in_a_row_;
      state_.dirty.doubt_homes();  // its controller may have been reset
      co_return Error(Errc::io_error,
                      "the device can't read the journal, which holds the only copy of recent small writes");
    }
    unreadable_in_a_row_ = 0;
    co_return co_await flush_written_pages(&state_, &journal_);
  }
  journal_.fence(Error(home.first_error, fmt::format("writing back pages failed ({})", errc_name(home.first_error))));
  co_return *journal_.fenced();
}

Task<void> Checkpointer::write_run(Pages pages, Home* home) {
  // A page that an earlier try has written, or that the journal can't give any more, splits the run.
  for (size_t first = 0, end = 0; first < pages.size(); first = ++end) {
    mem::BufChain chain;
    for (; end < pages.size() && !pages[end]->page.settled; ++end) {
      if (is_sound_in_memory(*pages[end])) {
        chain.append(pages[end]->page.buf);
        continue;
      }
      auto loaded = co_await load_from_journal(*pages[end]);
      if (!loaded) {
        home->unreadable |= loaded.code() != Errc::corrupt;
        state_.cache.erase_page(pages[end]->home);
        break;
      }
      chain.append(*std::move(loaded));
    }
    if (chain.empty() || journal_.fenced()) continue;
    state_.metrics.home_bytes.add(chain.size());
    const uint64_t offset = state_.layout.page_offset(pages[first]->home);
    if (const auto written = co_await write(state_.context.device, offset, std::move(chain))) {
      for (size_t i = first; i < end && !journal_.fenced(); ++i) settle(*pages[i]);
    } else if (home->first_error == Errc::ok) {
      home->first_error = written.error().code();
    }
  }
  if (state_.pace.pages_home(pages.size())) listener_.on_checkpoint_progress();
  --home->under_way;
  home->run_ended.set();
}

// Once it is home the journal's copy is gone: what has changed in memory since isn't written over it.
bool Checkpointer::is_sound_in_memory(const DirtyLayer::Arrival& arrival) {
  if (arrival.page.buf.empty()) return false;
  if (crc32c(arrival.page.buf.bytes()) == arrival.page.crc) return true;
  state_.metrics.spoiled_memory_pages.add();
  state_.dirty.flush_layer().forget_memory(arrival.home);
  return false;
}

// What was written a moment ago may well be read, all the more if its unit is being read.
void Checkpointer::settle(DirtyLayer::Arrival& arrival) {
  mem::Buf memory = state_.dirty.flush_layer().settle(arrival);
  state_.share_memory();
  const bool wanted =
      state_.cache.takes_written(state_.context.loop.now()) || state_.cache.is_in_use(unit_of(arrival.home));
  if (wanted && !memory.empty() && !state_.context.pool.has_waiters()) {
    state_.cache.insert_page(arrival.home, std::move(memory));
  } else {
    state_.cache.erase_page(arrival.home);
  }
}

// A page whose only copy is rotten stays where it is: its home still has older bytes, which don't match the CRC in the
// map, so reading it says so. Errors: corrupt (the page is given up), those of the pool and the device (not yet).
Task<Result<mem::Buf>> Checkpointer::load_from_journal(const DirtyLayer::Arrival& arrival) {
  const auto& [home, page] = arrival;
  CO_TRY(mem::Buf buf, co_await state_.context.pool.alloc(kPageBytes, mem::Purpose::internal));
  const auto loaded =
      co_await read_patiently(state_.context.device, Journal::device_offset(state_.layout, page.lsn), buf);
  if (loaded && crc32c(buf.bytes()) == page.crc) co_return buf;
  if (!loaded && unreadable_in_a_row_ < kUnreadableTries) co_return loaded.error();
  CO_TRY(co_await invalidate_older_page(&state_, &journal_, home, page.crc, buf));
  state_.metrics.corrupt_pages.add();
  LOG(error,
      "shard {}: a small write can't be read back from the journal at position {}: the page at offset {} is lost",
      state_.extent.shard, page.lsn.value, state_.layout.page_offset(home));
  state_.damaged.note_journal_copy(home, page.crc, page.lsn);
  note_lost_page(state_, home, page.crc);
  co_return Error(Errc::corrupt);
}

Task<Result<void>> Checkpointer::convert_index() {
  for (int i = 0; i < kConversionWrites && state_.stored_index.can_convert(); ++i) {
    // A store that can't be scanned still takes checkpoints, and the next one tries again.
    if (!co_await state_.stored_index.convert(kStoreWriteBytes)) break;
    CO_TRY(co_await store_write({}));
    co_await state_.context.loop.yield();
  }
  co_return Result<void>{};
}

Task<Result<void>> Checkpointer::write_maps(const Cut& cut) {
  CO_TRY(co_await convert_index());
  for (;;) {
    MapImage::Part part = state_.image.next(kStoreWriteBytes);
    if (part.empty()) break;
    CO_TRY(co_await store_write(std::exchange(part.records, {}), std::exchange(part.updates, {})));
    state_.image.stored(std::move(part));
    co_await state_.context.loop.yield();
  }
  std::vector<kv::Mutation> last;
  last.reserve(cut.applied.size() + cut.states.size() + 3);
  for (const auto& [group, mark] : cut.applied) {
    last.push_back({mark_key(KeySpace::group_mark, group), encode_mark(mark)});
  }
  for (const auto& [group, state] : cut.states) {
    last.push_back({mark_key(KeySpace::group_state, group), encode_group_state(state)});
  }
  last.push_back({key_prefix(KeySpace::scrub), encode_scrub_mark(state_.scrub)});
  state_.scrub_moved = false;
  if (state_.damaged.pages() > 0 || !cut.damaged.empty()) {
    state_.has_damage_record = true;
    state_.damaged.prune();  // what has been deleted or overwritten since
    state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
  }
  if (state_.has_damage_record) last.push_back(damage_record(state_.damaged, cut.damaged));
  const StoreIdentity identity{.device = state_.extent.device,
                               .shard = state_.extent.shard,
                               .checkpoint = cut.checkpoint,
                               .shares_units = cut.shares_units,
                               .has_deltas = state_.chunks.index().deltas() > 0};
  last.push_back({key_prefix(KeySpace::identity), encode_identity(identity)});
  CO_TRY(co_await store_write(std::move(last), {}, cut.checkpoint));
  co_return co_await state_.context.store.flush();
}

// A page that is written home may replace bytes of a unit that an older entry wrote. Should the maps not follow, that
// entry waits to be applied again, and can't be sent to other replicas any more; so it must be known that all of them
// have agreed on it. Groups of one replica have no state, and nobody to send to.
Task<Result<void>> Checkpointer::note_effective(const Cut& cut) {
  std::vector<kv::Mutation> marks;
  for (const auto& [group, state] : cut.states) {
    const auto mark = std::ranges::find(cut.applied, group, &std::pair<GroupId, LogMark>::first);
    marks.push_back({mark_key(KeySpace::effective_mark, group), encode_mark({.index = mark->second.index})});
  }
  if (marks.empty()) co_return Result<void>{};
  CO_TRY(co_await store_write(std::move(marks)));
  co_return co_await state_.context.store.flush();
}

Task<Result<void>> Checkpointer::store_write(std::vector<kv::Mutation> records, std::vector<MapUpdate> updates,
                                             std::optional<uint64_t> checkpoint) {
  for (int tries = 0; tries < kStoreTries; ++tries) {
    auto written = state_.stored_index.write(records, updates, checkpoint);
    if (written.code() != Errc::busy) co_return written;
    CO_TRY(co_await state_.context.store.flush());
  }
  co_return Error(Errc::busy, "the metadata store is not keeping up with its flushes");
}

void Checkpointer::finish(const Cut& cut) {
  state_.dirty.end_flush();
  state_.saved_applies = cut.applies;
  state_.image.end();
  journal_.set_tail(cut.tail);
  state_.space.release_below(cut.tail);
}

}  // namespace cairn::engine
