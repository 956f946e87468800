#include "node/devices/concurrently.h"

#include <algorithm>
#include <thread>

#include "base/assert.h"
#include "reactor/scope.h"

namespace cairn::node {
namespace {

Task<void> run_remaining_steps(const DeviceStep* step, size_t* next, StepResults* results) {
  while (*next < results->size()) {
    const size_t index = (*next)++;
    (*results)[index] = co_await (*step)(index);
  }
}

}  // namespace

Task<StepResults> run_concurrently(Loop& loop, size_t count, DeviceStep step, size_t limit) {
  ASSERT(limit > 0);
  StepResults results(count);
  size_t next = 0;
  Scope scope(loop);
  for (size_t i = 0; i < std::min(count, limit); ++i) scope.spawn(&run_remaining_steps, &step, &next, &results);
  co_await scope.join();
  co_return results;
}

void run_on_threads(size_t count, const std::function<void(size_t)>& step) {
  std::vector<std::jthread> threads;
  threads.reserve(count);
  for (size_t index = 1; index < count; ++index) threads.emplace_back([&step, index] { step(index); });
  if (count > 0) step(0);
}

Result<void> first_failure(const StepResults& results) {
  for (const Result<void>& result : results) {
    if (!result) return result;
  }
  return {};
}

}  // namespace cairn::node
