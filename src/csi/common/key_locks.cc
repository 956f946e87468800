#include "csi/common/key_locks.h"

#include <fmt/core.h>

#include <chrono>

namespace cairn::csi {

Result<KeyLocks::Guard> KeyLocks::lock(const std::string& key, Duration timeout) {
  std::unique_lock held(mutex_);
  if (!released_.wait_for(held, std::chrono::nanoseconds(timeout.ns), [&] { return !held_.contains(key); }))
    return Error(Errc::busy, fmt::format("another operation on {} is in progress", key));
  held_.insert(key);
  return Guard(this, Release{key});
}

void KeyLocks::Release::operator()(KeyLocks* locks) const {
  const std::scoped_lock held(locks->mutex_);
  locks->held_.erase(key);
  locks->released_.notify_all();
}

}  // namespace cairn::csi
