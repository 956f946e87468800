// ParallelCalls: runs calls side by side and keeps an error. Calls that reach a shard together share a journal commit.
//
//   ParallelCalls calls(loop);
//   for (const ChunkId chunk : chunks) calls.start(remove, chunk);
//   CO_TRY(co_await calls.join());
#pragma once

#include <utility>

#include "base/status.h"
#include "block/gateways/doubts.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::block {

class ParallelCalls {
 public:
  explicit ParallelCalls(Loop& loop) : scope_(loop), ended_(loop) {}

  // Runs `call(argument)`, which returns a Task<Result<void>>, up to its first suspension.
  template <typename Call, typename Argument>
  void start(Call call, Argument argument) {
    scope_.spawn(&ParallelCalls::run<Call, Argument>, this, std::move(call), std::move(argument));
  }
  Task<void> wait_for_fewer_than(size_t calls) {
    while (running_ >= calls) {
      ended_.reset();
      (void)co_await ended_.wait();
    }
  }
  // Must be awaited before the object is destroyed. Returns the first error, or one that leaves an outcome unknown.
  Task<Result<void>> join() {
    co_await scope_.join();
    co_return result_;
  }

 private:
  template <typename Call, typename Argument>
  Task<void> run(Call call, Argument argument) {
    ++running_;
    Result<void> done = co_await call(argument);
    if (result_ || Doubts::leaves(done.code())) result_ = std::move(done);
    --running_;
    ended_.set();
  }

  Scope scope_;
  Event ended_;
  size_t running_ = 0;
  Result<void> result_;
};

}  // namespace cairn::block
