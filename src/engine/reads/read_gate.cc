#include "engine/reads/read_gate.h"

#include "engine/overload.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::engine {

Task<Result<void>> ReadGate::wait(Time read_began, CancelToken token) {
  Deadline until(device_.loop(), read_began + kLongestWait, token);
  if (co_await front_.take(1, until.token())) {
    const Turn turn(front_);
    do {
      if (has_room()) co_return Result<void>{};
      returned_.reset();
    } while (co_await returned_.wait(until.token()));
  }
  co_return refusal(token);
}

Error ReadGate::refusal(CancelToken token) const {
  if (token.cancelled()) return Error(token.reason());
  return is_saturated(device_) ? overload_error() : Error(Errc::busy, "earlier reads of the disk have not completed");
}

}  // namespace cairn::engine
