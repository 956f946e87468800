#include "node/volumes/room_forecast.h"

#include <iterator>
#include <vector>

namespace cairn::node {
namespace {

// If writes are still refused although no shard is full, something else is, such as the metadata store.
constexpr Duration kUnexplainedRefusalTimeout = seconds(3);
constexpr Duration kStuckMoveTimeout = seconds(3600);
// Longer than a host's pause between two tries, which must not restart a timeout.
constexpr Duration kForecastLifetime = seconds(30);
constexpr Duration kForecastValidity = milliseconds(900);

Duration longest_wait_for(Room room) {
  switch (room) {
    case Room::available:
      return kUnexplainedRefusalTimeout;
    case Room::coming:
    case Room::delayed:
      return kStuckMoveTimeout;
    case Room::possible:
      return RoomForecast::kMoveTimeout;
    case Room::none:
      break;
  }
  return {};
}

}  // namespace

bool RoomForecast::expects_room(engine::GroupId group) {
  const std::scoped_lock lock(mutex_);
  Entry& entry = groups_[group];
  if (!std::exchange(entry.is_asked, true) && !entry.is_current) wake_();
  return entry.expects_room || !entry.is_current;
}

bool RoomForecast::has_questions(Time now) {
  const std::scoped_lock lock(mutex_);
  bool any = false;
  for (auto at = groups_.begin(); at != groups_.end();) {
    Entry& entry = at->second;
    any |= entry.is_asked;
    if (!entry.is_asked && now >= entry.updated + kForecastValidity) entry.is_current = false;
    const bool is_over = entry.room == Room::available || now >= entry.updated + kForecastLifetime;
    at = !entry.is_asked && !entry.is_current && is_over ? groups_.erase(at) : std::next(at);
  }
  return any;
}

void RoomForecast::update(const std::function<Room(engine::GroupId)>& room_for, Time now) {
  std::vector<engine::GroupId> asked;
  {
    const std::scoped_lock lock(mutex_);
    for (const auto& [group, entry] : groups_) {
      if (entry.is_asked) asked.push_back(group);
    }
  }
  for (const engine::GroupId group : asked) {
    const Room room = room_for(group);
    const std::scoped_lock lock(mutex_);
    Entry& entry = groups_[group];
    if (std::exchange(entry.room, room) != room) entry.since = now;
    entry.expects_room = now < entry.since + longest_wait_for(room);
    entry.is_asked = false;
    entry.is_current = true;
    entry.updated = now;
  }
}

}  // namespace cairn::node
