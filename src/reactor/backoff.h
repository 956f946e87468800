// The ways to poll and to retry. Each ends on cancellation, and at a deadline that the caller names.
//
//   CO_TRY(co_await poll_until(loop, {milliseconds(50)}, deadline, token, [&] { return manager.known(); }));
//   co_return co_await retry(loop, {milliseconds(1), seconds(1)}, deadline, token, [&] { return store(record); },
//   is_outage);
//
// Where the code that changes the condition is at hand, let it set an Event instead.
#pragma once

#include <functional>
#include <type_traits>

#include "base/pauses.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn {

// For a loop that does not fit poll_until or retry.
class Backoff {
 public:
  Backoff(Loop& loop, Pauses pauses, Time deadline, CancelToken cancel)
      : loop_(loop), pauses_(pauses, deadline), cancel_(cancel) {}

  // Sleeps the next pause. Errc::timed_out, at once, if the deadline has passed; the token's reason if cancelled.
  Task<Result<void>> wait();
  // After progress: the next pause is the shortest again.
  void reset() { pauses_.reset(); }

 private:
  Loop& loop_;
  PauseSequence pauses_;
  CancelToken cancel_;
};

// Returns as soon as `is_done` does; it is asked first at once, and last at the deadline. Errors are Backoff::wait's.
Task<Result<void>> poll_until(Loop& loop, Pauses pauses, Time deadline, CancelToken cancel,
                              std::function<bool()> is_done);

// Awaits `attempt()`, a Task<Result<T>>, until it succeeds or fails with an error that is not transient. At the
// deadline the result is the last attempt's error, and after a cancellation the token's reason. `is_transient` takes
// an Errc or an Error.
template <typename Attempt, typename IsTransient>
std::invoke_result_t<Attempt&> retry(Loop& loop, Pauses pauses, Time deadline, CancelToken cancel, Attempt attempt,
                                     IsTransient is_transient) {
  for (Backoff backoff(loop, pauses, deadline, cancel);;) {
    auto result = co_await attempt();
    if (result) co_return result;
    if constexpr (std::is_invocable_v<IsTransient&, Errc>) {
      if (!is_transient(result.code())) co_return result;
    } else {
      if (!is_transient(result.error())) co_return result;
    }
    if (co_await backoff.wait()) continue;
    if (cancel.cancelled()) co_return Error(cancel.reason());
    co_return result;
  }
}

}  // namespace cairn
