// Participation: how far a replica takes part in its group, and why it does not.
//
// Invariants: a replica starts once and fails at most once. Failing and stopping are final. Only a copy is restored.
#pragma once

#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/status.h"
#include "replica/storage/replica_state.h"

namespace cairn::replica {

class Participation {
 public:
  // `state` outlives it.
  explicit Participation(const ReplicaState& state) : state_(state) {}

  // It responds to votes and heartbeats, also while its state is being copied.
  bool is_running() const { return started_ && !failure_ && !stopping_ && !diverged_; }
  // Its state is complete, so it applies entries.
  bool has_state() const { return has_complete_state() && !stopping_; }
  // The same, also while it stops.
  bool has_complete_state() const { return started_ && !failure_ && !state_.copying && !restoring_; }
  // It also accepts entries, and may lead.
  bool takes_part() const { return has_state() && !diverged_; }
  // Errors: unavailable, or the failure.
  Result<void> check_takes_part() const {
    if (failure_) return *failure_;
    if (takes_part()) return {};
    if (diverged_) return Error(Errc::unavailable, "the replica has diverged from its group; see cairn health");
    return Error(Errc::unavailable, stopping_ ? "the replica is being closed" : "the replica is being copied");
  }
  Result<void> health() const {
    if (failure_) return *failure_;
    return {};
  }
  bool has_failed() const { return failure_.has_value(); }
  bool is_stopping() const { return stopping_; }
  bool has_diverged() const { return diverged_; }
  // The state has been copied, and Raft does not know it yet.
  bool is_restoring() const { return restoring_; }

  void start() {
    ASSERT(!started_);
    started_ = true;
  }
  void stop() { stopping_ = true; }
  void fail(Error why) {
    ASSERT(!failure_);
    failure_ = std::move(why);
  }
  void diverge() {
    ASSERT(started_);
    diverged_ = true;
  }
  void end_divergence() { diverged_ = false; }
  void begin_restore() {
    ASSERT(state_.copying);
    restoring_ = true;
  }
  void end_restore() { restoring_ = false; }

 private:
  const ReplicaState& state_;
  bool started_ = false;
  bool stopping_ = false;
  bool restoring_ = false;
  bool diverged_ = false;
  std::optional<Error> failure_;
};

}  // namespace cairn::replica
