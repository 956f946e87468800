// RoomForecast: whether a write that has met a full shard should wait for the balancer, or fail.
//
// Every reactor asks, but only after a refusal, so the lock is not on the path of a write that succeeds.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <utility>

#include "base/time.h"
#include "node/volumes/space_outlook.h"

namespace cairn::node {

class RoomForecast {
 public:
  // For the balancer to begin a move that is possible.
  static constexpr Duration kMoveTimeout = seconds(60);

  // `wake` asks for an update(), from any thread.
  explicit RoomForecast(std::function<void()> wake) : wake_(std::move(wake)) {}

  // True also until the next update() has looked at the group.
  bool expects_room(engine::GroupId group);
  // Whether update() is needed. Forgets the forecasts that nobody has asked for since the last one.
  bool has_questions(Time now);
  void update(const std::function<Room(engine::GroupId)>& room_for, Time now);

 private:
  struct Entry {
    bool is_asked = false;
    bool is_current = false;
    bool expects_room = true;
    Room room = Room::none;
    Time since{};  // when `room` last changed
    Time updated{};
  };

  const std::function<void()> wake_;
  std::mutex mutex_;
  std::map<engine::GroupId, Entry> groups_;
};

}  // namespace cairn::node
