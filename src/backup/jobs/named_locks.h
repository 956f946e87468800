// NamedLocks: first-come, first-served locks for coroutines. A lock takes memory only while it is held.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::backup {

class NamedLocks {
  struct Release {
    void operator()(Semaphore* semaphore) const { semaphore->give(); }
    std::shared_ptr<Semaphore> owner;
  };

 public:
  using Guard = std::unique_ptr<Semaphore, Release>;

  // Each name admits `holders` at a time.
  explicit NamedLocks(Loop& loop, size_t holders = 1) : loop_(loop), holders_(holders) {}

  bool in_use(const std::string& name) const {
    const auto found = locks_.find(name);
    return found != locks_.end() && !found->second.expired();
  }
  Task<Result<Guard>> take(std::string name, CancelToken cancel) {
    std::erase_if(locks_, [](const auto& entry) { return entry.second.expired(); });
    std::shared_ptr<Semaphore> lock = locks_[name].lock();
    if (!lock) locks_[name] = lock = std::make_shared<Semaphore>(loop_, holders_);
    CO_TRY(co_await lock->take(1, cancel));
    co_return Guard(lock.get(), Release{lock});
  }

 private:
  Loop& loop_;
  const size_t holders_;
  std::map<std::string, std::weak_ptr<Semaphore>> locks_;
};

}  // namespace cairn::backup
