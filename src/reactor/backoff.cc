#include "reactor/backoff.h"

namespace cairn {

Task<Result<void>> Backoff::wait() {
  if (cancel_.cancelled()) co_return Error(cancel_.reason());
  if (pauses_.has_ended(loop_.now())) co_return Error(Errc::timed_out);
  co_return co_await loop_.sleep_until(pauses_.next_end(loop_.now()), cancel_);
}

Task<Result<void>> poll_until(Loop& loop, Pauses pauses, Time deadline, CancelToken cancel,
                              std::function<bool()> is_done) {
  for (Backoff backoff(loop, pauses, deadline, cancel); !is_done();) CO_TRY(co_await backoff.wait());
  co_return Result<void>{};
}

}  // namespace cairn
