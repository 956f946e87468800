#include "backup/files/parallel.h"

#include <utility>

#include "reactor/scope.h"

namespace cairn::backup::files {
namespace {

struct StepQueue {
  Task<void> work() {
    while (result && next < count) {
      Result<void> done = co_await step(next++);
      if (result) result = std::move(done);
    }
  }

  IndexedStep step{};
  size_t count = 0;
  size_t next = 0;
  Result<void> result{};
};

}  // namespace

Task<Result<void>> run_steps(Loop& loop, size_t count, size_t width, IndexedStep step) {
  StepQueue queue{.step = std::move(step), .count = count};
  Scope workers(loop);
  for (size_t i = 0; i < width && queue.next < count; ++i) workers.spawn(&StepQueue::work, &queue);
  co_await workers.join();
  co_return std::move(queue.result);
}

}  // namespace cairn::backup::files
