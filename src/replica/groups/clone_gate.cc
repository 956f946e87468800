#include "replica/groups/clone_gate.h"

#include <utility>

#include "reactor/deadline.h"

namespace cairn::replica {

Task<Result<void>> CloneGate::Pass::begin(CancelToken cancel) {
  while (gate_.loop_.now() < gate_.held_until_) {
    Deadline deadline(gate_.loop_, gate_.held_until_, cancel);
    gate_.changed_.reset();
    (void)co_await gate_.changed_.wait(deadline.token());
    if (cancel.cancelled()) co_return Error(cancel.reason());
  }
  has_begun_ = true;
  ++gate_.running_;
  co_return Result<void>{};
}

Task<void> CloneGate::hold(Duration time) {
  held_until_ = loop_.now() + time;
  Deadline deadline(loop_, loop_.now() + seconds(1));
  while (running_ > 0 && !deadline.token().cancelled()) {
    changed_.reset();
    (void)co_await changed_.wait(deadline.token());
  }
}

bool CloneGate::release() {
  const bool is_held = loop_.now() < std::exchange(held_until_, Time{});
  changed_.set();
  return is_held;
}

}  // namespace cairn::replica
