// Gate: who is inside now, and a way to empty it. Calls of a volume pass through it, so that a snapshot finds a moment
// in which none is under way.
//
//   Gate::Pass pass(gate);                       // in every call
//   if (!pass.granted()) CO_TRY(co_await pass.wait(token));
//
//   co_await gate.close();                       // nobody is inside, and nobody gets in
//   gate.open();
#pragma once

#include <optional>
#include <utility>

#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::block {

class Gate {
 public:
  explicit Gate(Loop& loop) : opened_(loop), empty_(loop) {
    opened_.set();
    empty_.set();
  }

  class Pass {
   public:
    explicit Pass(Gate& gate) : gate_(gate) {
      if (gate_.opened_.is_set()) enter();
    }
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;
    ~Pass() { leave(); }
    // Before the end, for whoever goes on with something else.
    void leave() {
      if (std::exchange(granted_, false) && --gate_.inside_ == 0) gate_.empty_.set();
    }

    bool granted() const { return granted_; }
    // Errors: the token's reason, unavailable: the gate is barred.
    Task<Result<void>> wait(CancelToken token) {
      while (!gate_.opened_.is_set()) {
        if (gate_.barred_) co_return Error(Errc::unavailable, "the volume is temporarily unavailable");
        CO_TRY(co_await gate_.opened_.wait(token));
      }
      enter();
      co_return Result<void>{};
    }

   private:
    void enter() {
      granted_ = true;
      if (gate_.inside_++ == 0) gate_.empty_.reset();
    }

    Gate& gate_;
    bool granted_ = false;
  };

  // For who must pass two: to wait for one from within the other would hold up whoever closes both.
  static Task<Result<void>> both_open(Gate* one, Gate* other, CancelToken token) {
    while (!one->opened_.is_set() || !other->opened_.is_set()) {
      Pass pass(one->opened_.is_set() ? *other : *one);
      CO_TRY(co_await pass.wait(token));
    }
    co_return Result<void>{};
  }

  bool is_open() const { return opened_.is_set(); }
  // Only for a CancelCallback, which runs when the gate next begins to close.
  CancelToken closing() { return *closing_; }

  // Errors: the token's reason; the gate is open then.
  Task<Result<void>> close(CancelToken token) {
    shut();
    auto emptied = co_await empty_.wait(token);
    if (!emptied && !held_) opened_.set();
    co_return emptied;
  }
  // The same without waiting: somebody may still be inside. No close() that fails opens it then.
  void hold() {
    held_ = true;
    shut();
  }
  void open() {
    held_ = barred_ = false;
    opened_.set();
  }
  // While it is closed: nobody waits for it any more.
  void bar() {
    barred_ = true;
    opened_.set();
    opened_.reset();
  }

 private:
  void shut() {
    opened_.reset();
    closing_->cancel();
    closing_.emplace();
  }

  std::optional<CancelSource> closing_{std::in_place};
  Event opened_;
  Event empty_;
  size_t inside_ = 0;
  bool held_ = false;
  bool barred_ = false;
};

}  // namespace cairn::block
