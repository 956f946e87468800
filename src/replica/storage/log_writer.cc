#include "replica/storage/log_writer.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "reactor/backoff.h"
#include "replica/peers/entry_frames.h"

namespace cairn::replica {
namespace {

constexpr Duration kTryAgain = milliseconds(20);

}  // namespace

LogWriter::LogWriter(Loop& loop, engine::Shard& shard, engine::GroupId group, Listener& listener)
    : loop_(loop), shard_(shard), group_(group), listener_(listener), changed_(loop), scope_(loop) {}

void LogWriter::append(engine::Entry&& entry, engine::Permit&& permit) {
  ASSERT(entry.group == group_);
  // The usual entry has nothing to wait for.
  if (!running_ && !failed_ && states_.empty()) {
    if (!permit) permit = shard_.try_admit(entry);
    if (permit) return write(std::move(entry), std::move(permit));
  }
  if (!permit && !failed_) shard_.start_map_loads(entry);
  add({.entry = std::move(entry), .permit = std::move(permit), .cut = std::nullopt});
}

void LogWriter::cut(engine::Index from) {
  const auto gone = [from](const Item& item) { return (item.cut ? *item.cut : item.entry.index) >= from; };
  // The front one may be a cut that is being made.
  while (queue_.size() > 1 && gone(queue_.back())) queue_.pop_back();
  if (queue_.size() == 1 && !queue_.front().cut && gone(queue_.front())) queue_.pop_back();
  if (admission_ != nullptr && admitting_ >= from) admission_->cancel(Errc::cancelled);
  if (shard_.last_index(group_) >= from) add({.entry = {}, .permit = {}, .cut = from});
}

bool LogWriter::is_cut(engine::Index index) const {
  return std::ranges::any_of(queue_, [index](const Item& item) { return item.cut && *item.cut <= index; });
}

void LogWriter::add(Item item) {
  if (failed_) return;
  queue_.push_back(std::move(item));
  if (!running_) scope_.spawn(&LogWriter::run, this);
}

void LogWriter::count(int change) {
  under_way_ += static_cast<size_t>(change);
  changed_.set();
  changed_.reset();
}

Task<void> LogWriter::run() {
  running_ = true;
  while (!queue_.empty() && !failed_) {
    // Before states: these may wait for room that the entries take.
    if (queue_.front().cut) {
      while (under_way_ > 0) (void)co_await changed_.wait();
      if (failed_) break;
      const engine::Index from = *queue_.front().cut;
      if (shard_.last_index(group_) >= from) shard_.truncate(group_, from);
      queue_.pop_front();
      continue;
    }
    if (!states_.empty()) {
      (void)co_await changed_.wait();
      continue;
    }
    Item item = std::move(queue_.front());
    queue_.pop_front();
    if (!item.permit) item.permit = shard_.try_admit(item.entry);
    if (!item.permit) {
      const Result<void> admitted = co_await admit(&item);
      if (admitted.code() == Errc::cancelled && !scope_.token().cancelled()) continue;  // it was taken back
      if (!admitted) {
        fail(admitted.error());
        break;
      }
    }
    write(std::move(item.entry), std::move(item.permit));
  }
  running_ = false;
  count(0);
}

// The group has decided: there is no refusing any more, only waiting until there is room.
Task<Result<void>> LogWriter::admit(Item* item) {
  CancelSource taken_back;
  CancelCallback closing(
      scope_.token(), [](void* source) { static_cast<CancelSource*>(source)->cancel(Errc::closed); }, &taken_back);
  if (scope_.token().cancelled()) co_return Error(Errc::closed);
  admission_ = &taken_back;
  admitting_ = item->entry.index;
  admitting_since_ = loop_.now();
  Result<void> result = co_await retry(
      loop_, {kTryAgain}, Time::never(), taken_back, [&] { return admit_once(item, taken_back); },
      [](Errc code) { return code == Errc::busy || code == Errc::no_space; });
  admission_ = nullptr;
  co_return result;
}

Task<Result<void>> LogWriter::admit_once(Item* item, CancelToken taken_back) {
  // An overwrite counts as taking space until the chunk's map is loaded, which units() does.
  if (must_leave_reserve(item->entry)) (void)co_await shard_.units(item->entry.chunk);
  auto permit = must_leave_reserve(item->entry)
                    ? Result<engine::Permit>(Errc::no_space)
                    : co_await shard_.admit(item->entry, mem::Purpose::internal, taken_back);
  if (taken_back.cancelled()) co_return Error(taken_back.reason());
  CO_TRY(item->permit, std::move(permit));
  co_return Result<void>{};
}

// The shard's reserve is for the entries that a quorum waits for, of all its groups. One that is behind leaves half.
bool LogWriter::must_leave_reserve(const engine::Entry& entry) const {
  if (!has_payload(entry.kind) || !listener_.is_committed(entry.index) || !shard_.takes_space(entry)) return false;
  const engine::SpaceUsage usage = shard_.usage();
  return usage.free_bytes + usage.freeing_bytes < usage.reserve_bytes / 2 + entry.length;
}

void LogWriter::write(engine::Entry&& entry, engine::Permit&& permit) {
  count(1);
  auto* const in_flight = new InFlight{*this, entry.index, entry.term};
  shard_.append(std::move(entry), std::move(permit)).start<&LogWriter::on_appended>(in_flight);
}

void LogWriter::on_appended(Result<void>&& result, void* in_flight) {
  const std::unique_ptr<InFlight> entry(static_cast<InFlight*>(in_flight));
  LogWriter& writer = entry->writer;
  if (!result) {
    writer.fail(std::move(result).error());
  } else if (!writer.is_cut(entry->index)) {
    writer.listener_.on_written(entry->index, entry->term);
  }
  writer.count(-1);
}

Task<Result<void>> LogWriter::rewrite_pending() {
  count(1);
  Result<void> done = co_await shard_.rewrite_pending(group_);
  count(-1);
  co_return done;
}

uint64_t LogWriter::save(std::string state) {
  const uint64_t number = ++state_number_;
  if (failed_) return number;
  states_.push_back(std::move(state));
  if (states_.size() == 1) scope_.spawn(&LogWriter::write_states, this);
  return number;
}

// One after the other; the last of those that wait stands for all of them.
Task<void> LogWriter::write_states() {
  while (!states_.empty() && !failed_) {
    const uint64_t number = state_number_;
    engine::Entry entry;
    entry.group = group_;
    entry.kind = engine::EntryKind::group_state;
    entry.body = states_.back();
    const auto admit = [&] { return shard_.admit(entry, mem::Purpose::internal, scope_.token()); };
    const auto is_busy = [this](Errc code) { return code == Errc::busy && !failed_; };
    auto permit = co_await retry(loop_, {kTryAgain}, Time::never(), scope_.token(), admit, is_busy);
    if (!permit) {
      fail(permit.error());
      break;
    }
    // From here on entries come behind it in the journal; one that was given meanwhile is written next.
    const bool last = number == state_number_;
    if (last) states_.clear();
    count(1);
    const Result<void> saved = co_await shard_.append(std::move(entry), *std::move(permit));
    if (saved) {
      listener_.on_saved(number);
    } else {
      fail(saved.error());
    }
    count(-1);
    if (last) co_return;
  }
  states_.clear();
  count(0);
}

void LogWriter::fail(const Error& why) {
  if (std::exchange(failed_, true)) return;
  queue_.clear();
  listener_.on_write_failed(why);
}

Task<void> LogWriter::settle() {
  while (!failed_ && (running_ || under_way_ > 0 || !states_.empty())) (void)co_await changed_.wait();
}

Task<void> LogWriter::close() {
  co_await scope_.close();
  while (under_way_ > 0) (void)co_await changed_.wait();
  queue_.clear();
}

}  // namespace cairn::replica
