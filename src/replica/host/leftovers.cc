#include "replica/host/leftovers.h"

#include <algorithm>

#include "base/log.h"
#include "reactor/backoff.h"

namespace cairn::replica {
namespace {

constexpr Duration kPause = milliseconds(500);

}  // namespace

void Leftovers::add(control::ReplicaEntry place, std::unique_ptr<Group> group) {
  auto item = std::make_unique<Item>();
  item->place = place;
  item->group = std::move(group);
  items_.push_back(std::move(item));
  scope_.spawn(&Leftovers::empty, this, items_.back().get());
}

Leftovers::Item* Leftovers::find(control::ReplicaEntry place, engine::GroupId group) const {
  const auto found = std::ranges::find_if(
      items_, [&](const auto& item) { return item->place == place && item->group->id() == group; });
  return found == items_.end() ? nullptr : found->get();
}

Task<void> Leftovers::empty(Item* item) {
  Group& group = *item->group;
  const Result<EraseGate::Verdict> verdict = co_await gate_.pass(item->place, &group, item->stop);
  group.thaw();
  if (verdict && *verdict == EraseGate::Verdict::erase) {
    // Busy and the like pass; a fenced or damaged shard doesn't.
    const Result<void> cleared = co_await retry(
        loop_, {kPause}, Time::never(), item->stop, [&] { return group.clear(item->stop); },
        [&](Errc) { return group.status().health.has_value(); });
    if (!cleared && !item->stop.cancelled()) item->stuck = group.status().health.error();
    if (item->stuck && item->stuck->code() != Errc::device_fenced) {  // of which others have told
      LOG(warn, "group {}: its old copy on shard {} will be deleted at the next start: {}", group.id().value,
          item->place.shard, item->stuck->to_string());
    }
  }
  co_await group.close();
  // An empty group gets here without having waited, while the caller of add() is still changing its groups.
  co_await loop_.yield();
  item->ended = true;
  if (!item->stuck && !item->stop.cancelled()) {
    std::erase_if(items_, [item](const auto& other) { return other.get() == item; });
    on_gone_();
  }
  changed_.set();
  changed_.reset();
}

Task<Result<void>> Leftovers::wait_gone(control::ReplicaEntry place, engine::GroupId group, CancelToken cancel) {
  for (;;) {
    const Item* item = find(place, group);
    if (item == nullptr) co_return Result<void>{};
    if (item->stuck) co_return *item->stuck;
    if (item->ended) co_return Error(Errc::unavailable, "the device is being removed");
    CO_TRY(co_await changed_.wait(cancel));
  }
}

Task<void> Leftovers::give_up(Id128 device) {
  for (const auto& item : items_) {
    if (item->place.device == device) item->stop.cancel(Errc::cancelled);
  }
  const auto busy = [device](const auto& item) { return item->place.device == device && !item->ended; };
  while (std::ranges::any_of(items_, busy)) (void)co_await changed_.wait();
  std::erase_if(items_, [device](const auto& item) { return item->place.device == device; });
}

bool Leftovers::any_on(Id128 device) const {
  return std::ranges::any_of(items_, [device](const auto& item) { return item->place.device == device; });
}

Task<void> Leftovers::close() {
  for (const auto& item : items_) item->stop.cancel(Errc::closed);
  co_await scope_.join();
  items_.clear();
}

}  // namespace cairn::replica
