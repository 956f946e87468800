// ThreadExecutor: the Executor of real processes.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

#include "backup/environment.h"
#include "reactor/offload.h"

namespace cairn::backup {

class ThreadExecutor final : public Executor {
 public:
  ThreadExecutor(Reactor& reactor, size_t threads) : reactor_(reactor), pool_("backup", threads) {}
  Task<void> run(std::function<void()> work) override { co_await offload(pool_, reactor_, std::move(work)); }

 private:
  Reactor& reactor_;
  OffloadPool pool_;
};

}  // namespace cairn::backup
