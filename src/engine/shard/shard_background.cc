// What a shard does by itself: checkpoints when something calls for one, memory given back, closing.
#include "engine/shard/shard_impl.h"
#include "reactor/deadline.h"

namespace cairn::engine {
namespace {

constexpr Duration kRetryAfter = milliseconds(500);

}  // namespace

void ShardImpl::on_fenced() {
  state_.dirty.doubt_homes();
  admission_.changed();
  checkpoint_wanted_.set();
}

void ShardImpl::start_conversions() {
  state_.stored_index.start_conversion();
  if (checkpointer_.has_index_to_convert()) note_change();
  if (journal_.write_limit().is_enabled() || closing_ || !health()) return;
  journal_.write_limit().enable();
  on_write_limit_due();
}

void ShardImpl::on_read_done() {
  if (state_.space.has_released()) recycler_.wake();
}

void ShardImpl::on_units_freed() {
  state_.update_space_metrics();
  admission_.changed();
}

void ShardImpl::on_loan_changed(UnitRun repaid) {
  if (repaid.count > 0) recycler_.discard_later(repaid);
  on_units_freed();
}

void ShardImpl::on_checkpoint() {
  state_.share_memory();
  recycler_.wake();
  state_.update_space_metrics();
  admission_.changed();
}

bool ShardImpl::reclaim(size_t bytes) noexcept {
  return state_.budget.evict_cached(bytes) || state_.dirty.shed(bytes) > 0 || shed_pending(bytes);
}

// What is durable can be read back when it is applied. A group that is behind with that, for want of a majority or
// because its store fails, must not keep all memory from those who read.
bool ShardImpl::shed_pending(size_t bytes) noexcept {
  size_t freed = 0;
  for (auto& [group, log] : state_.groups) {
    for (PendingEntry& entry : log.pending) {
      if (freed >= bytes) return true;
      if (!entry.durable) break;
      freed += entry.inline_payload.size() + entry.direct_payload.size();
      entry.inline_payload.clear();
      entry.direct_payload.clear();
    }
  }
  return freed > 0;
}

void ShardImpl::want_checkpoint() {
  if (checkpointer_.running()) return;
  checkpoints_wanted_ = std::max(checkpoints_wanted_, checkpoints_begun_ + 1);
  checkpoint_wanted_.set();
}

void ShardImpl::want_write_back() {
  if (!checkpointer_.can_defer_maps()) {
    want_checkpoint();
    return;
  }
  is_write_back_due_ = true;
  checkpoint_wanted_.set();
}

Task<void> ShardImpl::write_back() {
  const uint64_t corrupt_before = state_.metrics.corrupt_pages.value();
  const auto written = co_await checkpointer_.write_back();
  is_write_back_due_ = false;
  const bool has_lost_pages = state_.metrics.corrupt_pages.value() > corrupt_before;
  if (has_lost_pages) repair_lost_pages();
  // A checkpoint records lost pages, and retries after a failure.
  if ((has_lost_pages || !written) && !closing_ && health()) want_checkpoint();
}

void ShardImpl::repair_lost_pages() {
  for (const DamagedChunk& chunk : state_.damaged.list(SIZE_MAX)) {
    for (const uint32_t page : chunk.pages) scrubber_.look_after(chunk.chunk, page);
  }
}

void ShardImpl::note_change() {
  if (!interval_timer_.armed() && !closing_) {
    state_.context.loop.arm_in(interval_timer_, state_.options.checkpoint_interval);
  }
}

// A checkpoint now would move the tail by enough to be worth it, or give units back that are needed.
bool ShardImpl::checkpoint_frees_something() const {
  const uint64_t gain = journal_.first_unapplied() - journal_.tail();
  if (journal_.used_bytes() > journal_.capacity() / 2 && gain > journal_.capacity() / 4) return true;
  // Changed maps stay in memory until they are saved.
  if (state_.slots.is_crowded()) return true;
  const Space& space = state_.space;
  return is_space_low() && space.freeing() > space.total() / 32 && space.would_release(journal_.first_unapplied());
}

bool ShardImpl::is_space_low() const {
  return state_.space.free() < state_.space.reserved() + state_.space.total() / 8;
}

bool ShardImpl::is_checkpoint_urgent() const {
  return checkpoint_waiters_ > 0 || admission_.waiting() > 0 || state_.context.pool.has_waiters() ||
         (is_space_low() && state_.space.freeing() > 0);
}

void ShardImpl::maybe_checkpoint() {
  if (!checkpointer_.running() && checkpoint_frees_something()) want_checkpoint();
}

Task<void> ShardImpl::checkpoint_loop() {
  while (!closing_ || checkpoints_wanted_ > checkpoints_begun_) {
    if (checkpointer_.has_word_to_leave()) {
      co_await checkpointer_.leave_word();
      continue;
    }
    if (checkpoints_wanted_ <= checkpoints_begun_ && is_write_back_due_) {
      co_await write_back();
      continue;
    }
    if (checkpoints_wanted_ <= checkpoints_begun_ && gatherer_.has_work()) {
      if (state_.context.loop.now() < gatherer_.paused_until() && !is_space_low()) {
        Deadline pause(state_.context.loop, gatherer_.paused_until());
        checkpoint_wanted_.reset();
        (void)co_await checkpoint_wanted_.wait(pause.token());
        continue;
      }
      co_await gatherer_.work();
      if (!state_.suspects.empty()) scrubber_.wake();
      if (!checkpointer_.is_idle() || gatherer_.wants_checkpoint()) note_change();
      co_await state_.context.loop.yield();
      continue;
    }
    if (checkpoints_wanted_ <= checkpoints_begun_) {
      checkpoint_wanted_.reset();
      (void)co_await checkpoint_wanted_.wait();
      continue;
    }
    ++checkpoints_begun_;
    is_write_back_due_ = false;
    state_.context.loop.disarm(interval_timer_);
    const uint64_t corrupt_before = state_.metrics.corrupt_pages.value();
    defragmenter_.on_checkpoint_begin();
    last_checkpoint_ = co_await checkpointer_.run();
    // It may have found small writes that the journal has lost.
    if (state_.metrics.corrupt_pages.value() > corrupt_before) repair_lost_pages();
    co_await state_.slots.trim();
    checkpoints_done_ = checkpoints_begun_;
    checkpoint_done_.set();
    if (last_checkpoint_) gatherer_.on_checkpoint();
    // Who closes has asked for the last one; a store that fails would be asked for another without end.
    if (closing_ || checkpointer_.is_idle() || health().code() != Errc::ok) continue;
    note_change();
    // The store is in trouble; those who wait have been told.
    if (!last_checkpoint_) (void)co_await state_.context.loop.sleep(kRetryAfter, scope_.token());
    maybe_checkpoint();
  }
}

Task<Result<void>> ShardImpl::checkpoint() {
  const uint64_t mine = checkpoints_begun_ + 1;
  if (closing_) co_return Error(Errc::closed, "the shard is closing");
  checkpoints_wanted_ = std::max(checkpoints_wanted_, mine);
  checkpoint_wanted_.set();
  ++checkpoint_waiters_;
  while (checkpoints_done_ < mine) {
    checkpoint_done_.reset();
    (void)co_await checkpoint_done_.wait();
  }
  --checkpoint_waiters_;
  co_return last_checkpoint_;
}

// Waits for the checkpoint in progress and one more at most, so a store that fails delays writes and doesn't stop them.
Task<Result<void>> ShardImpl::wait_for_saved_maps(CancelToken token) {
  const uint64_t last = checkpoints_begun_ + 1;
  while (checkpoints_done_ < last && state_.slots.is_overfull() && !closing_ && health()) {
    if (checkpoints_done_ == checkpoints_begun_) want_checkpoint();
    checkpoint_done_.reset();
    ++checkpoint_waiters_;
    (void)co_await checkpoint_done_.wait(token);
    --checkpoint_waiters_;
    if (token.cancelled()) co_return Error(token.reason());
  }
  co_return Result<void>{};
}

Task<void> ShardImpl::close() {
  ASSERT(!closing_);
  admission_.close();
  share_.stop();
  gatherer_.stop();
  defragmenter_.stop();
  if (appending_ > 0) (void)co_await appended_.wait();
  scrubber_.prepare_close();
  if (health() && (!checkpointer_.is_idle() || state_.scrub_moved)) (void)co_await checkpoint();
  closing_ = true;
  state_.context.loop.disarm(interval_timer_);
  checkpoint_wanted_.set();
  journal_.stop();
  recycler_.stop();
  scope_.cancel();
  co_await scope_.join();
  if (checkpointer_.has_word_to_leave()) co_await checkpointer_.leave_word();
  // Nothing is under way now. The next opening needs no search for the journal's end when there is nothing in it.
  const bool empty = journal_.first_unapplied() == journal_.next();
  if (health() && empty && checkpointer_.covers_all_applied()) {
    (void)co_await checkpointer_.write_superblock(journal_.next(), state_.superblock.checkpoint, true);
  }
  reader_.refuse();
  state_.cache.clear();  // before: a read may be waiting for memory
  co_await state_.slots.stop();
  co_await write_gate_.close();
  co_await reader_.stop();
  co_await state_.signatures.close();
}

}  // namespace cairn::engine
