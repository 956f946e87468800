// Abort (NVMe Base 2.0, section 5.1): what of a command its host may still cut short, and how that is said.
//
// Only waits can be cut: for the volume's limits, for memory, for the volume to read, for the host's data. What a
// volume has to write is never given up (docs/design/volumes.md). So whoever waits has an
// Abortable in its frame for that time, and there is nothing to be looked up where nobody waits.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "reactor/cancel.h"

namespace cairn::nvmf {

class Abortable;

// The waits of one queue.
class Abortables {
 public:
  // Called when the command has ended, or with false: it has ended before, or isn't to be cut short.
  using Answer = std::function<void(bool aborted)>;

  void abort(uint16_t command_id, Answer answer);

 private:
  friend class Abortable;
  Abortable* first_ = nullptr;
};

class Abortable {
 public:
  // Also ends with `parent`. `all` outlives it.
  Abortable(Abortables& all, uint16_t command_id, CancelToken parent)
      : all_(all), command_id_(command_id), parent_(parent), callback_(parent, &on_parent, this), next_(all.first_) {
    if (parent.cancelled()) source_.cancel(parent.reason());
    if (next_ != nullptr) next_->previous_ = this;
    all_.first_ = this;
  }
  Abortable(const Abortable&) = delete;
  Abortable& operator=(const Abortable&) = delete;
  ~Abortable() {
    (previous_ == nullptr ? all_.first_ : previous_->next_) = next_;
    if (next_ != nullptr) next_->previous_ = previous_;
    if (answer_) answer_(true);
  }

  CancelToken token() { return source_; }
  // Then the command must end, whatever came of the wait; or it says that it has ended by itself.
  bool aborted() const { return answer_ != nullptr; }
  void end_by_itself() {
    if (answer_) std::exchange(answer_, nullptr)(false);
  }

 private:
  friend class Abortables;
  static void on_parent(void* self) {
    auto& abortable = *static_cast<Abortable*>(self);
    abortable.source_.cancel(abortable.parent_.reason());
  }

  Abortables& all_;
  const uint16_t command_id_;
  const CancelToken parent_;
  CancelSource source_;
  CancelCallback callback_;
  Abortables::Answer answer_;
  Abortable* previous_ = nullptr;
  Abortable* next_;
};

inline void Abortables::abort(uint16_t command_id, Answer answer) {
  Abortable* one = first_;
  while (one != nullptr && one->command_id_ != command_id) one = one->next_;
  if (one == nullptr || one->aborted()) return answer(false);
  one->answer_ = std::move(answer);
  one->source_.cancel();
}

}  // namespace cairn::nvmf
