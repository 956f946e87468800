#include "node/groups/rebalancer.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/units.h"
#include "node/groups/group_splitter.h"
#include "reactor/deadline.h"

namespace cairn::node {

Task<void> Rebalancer::run() {
  while (!scope_.token().cancelled()) {
    if (!co_await turn_.take(1, scope_.token())) co_return;
    wanted_.reset();
    const Result<bool> split = co_await split_groups(mover_, scope_.token());
    if (!split && !scope_.token().cancelled()) LOG(warn, "can't split groups: {}", split.error().to_string());
    const bool splitting = split.value_or(false);
    const bool again = !splitting && co_await step();
    turn_.give();
    if (again) continue;
    const Duration pause = split && stuck_.empty() && !problem_ ? options_.interval : options_.retry;
    co_await pause_until(loop_.now() + (splitting ? options_.split_poll : pause));
  }
}

Task<void> Rebalancer::pause_until(Time end) {
  while (true) {
    Deadline until(loop_, std::min(end, loop_.now() + options_.growth_poll), scope_.token());
    if (co_await wanted_.wait(until.token())) co_return;
    if (loop_.now() >= end || scope_.token().cancelled()) co_return;
    if (!co_await turn_.take(1, scope_.token())) co_return;
    const uint64_t bytes = co_await narrow_bytes_of(mover_);
    turn_.give();
    if (bytes > std::exchange(narrow_bytes_, bytes)) co_return;
  }
}

Task<void> Rebalancer::rest() {
  if (moving_) moving_->cancel();
  (void)co_await turn_.take();
}

Task<void> Rebalancer::close() {
  if (moving_) moving_->cancel(Errc::closed);
  co_await scope_.close();
}

double Rebalancer::speed() const {
  const Duration now = current_ ? loop_.now() - current_->since : Duration{};
  const uint64_t bytes = copied_bytes_ + (current_ ? current_->progress.copied_bytes : 0);
  const int64_t ms = (copying_ + now).ms();
  return ms <= 0 ? 0 : static_cast<double>(bytes) * 1000 / static_cast<double>(ms);
}

Task<bool> Rebalancer::step() {
  auto load = co_await mover_.load();
  if (!load) co_return false;
  std::erase_if(stuck_, [now = loop_.now()](const auto& entry) { return entry.second.until <= now; });
  group_bytes_ = load->group_bytes;
  std::erase_if(outgrown_, [&](const auto& entry) {
    return load->group_bytes[entry.first.value] < entry.second.group_bytes / 16 * 15;
  });
  load->copy_bytes.resize(load->group_bytes.size());
  for (const auto& [group, seen] : outgrown_) load->copy_bytes[group.value] = seen.copy_bytes;
  load->pinned.resize(load->group_bytes.size());
  for (const auto& [group, trouble] : stuck_) load->pinned[group.value] = true;
  const auto move = control::next_move(mover_.map(), *load);
  problem_ = move ? std::nullopt : std::optional(move.error().message());
  if (!move || !*move) co_return false;
  if (turn_.has_waiters()) co_return true;  // rest() wants it first

  const engine::GroupId group = (*move)->group;
  const Id128 from = mover_.map().locate(group)->device;
  current_ = Current{.move = **move, .from = from, .progress = {}, .since = loop_.now()};
  current_->progress.total_bytes = group_bytes_[group.value];
  LOG(info, "moving group {} ({}) from device {} to {}, shard {}", group.value,
      format_size(current_->progress.total_bytes), from.to_string().substr(0, 8),
      (*move)->to.device.to_string().substr(0, 8), (*move)->to.shard);
  moving_.emplace();
  const Result<void> moved = co_await mover_.move(**move, &current_->progress, *moving_);
  const bool given_up = moving_->cancelled();
  const uint64_t copied = current_->progress.copied_bytes;
  moving_.reset();
  copied_bytes_ += copied;
  copying_ = copying_ + (loop_.now() - current_->since);
  current_.reset();
  if (moved) {
    outgrown_.erase(group);
    co_return true;
  }
  if (moved.code() == Errc::no_space) {
    outgrown_[group] = {.group_bytes = group_bytes_[group.value], .copy_bytes = copied};
  }
  if (given_up || scope_.token().cancelled()) co_return false;
  LOG(warn, "{}", moved.error().message());
  stuck_[group] = {.why = moved.error().message(), .until = loop_.now() + options_.retry};
  co_return true;
}

}  // namespace cairn::node
