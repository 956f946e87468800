// FailoverDeadline: the time until which a host on a silent path has not repeated its writes on another one.
//
// A host fails over when a Keep Alive times out, and it announces a timeout (KATO) when it connects:
//
//   host                  its real timeout    from a response to the next Keep Alive
//   Linux 5.13 and later  KATO                at most KATO / 2, and no time after a slow response
//   older Linux           KATO - 10 s         KATO - 10 s
//
// The network may have held a Keep Alive for most of its timeout, or until after the failover. So it extends the
// deadline only once the host has the response, as the transport's acknowledgement or the next Keep Alive shows.
// Any other command that extends it needs the transport's acknowledgement.
#pragma once

#include <algorithm>
#include <optional>

#include "base/time.h"

namespace cairn::nvmf {

class FailoverDeadline {
 public:
  // The host has announced a timeout. Zero disables keep-alive. Linux keeps its old timer until it has the response.
  void restart(Time now, Duration announced) {
    const Time before = at();
    *this = {};
    announced_ = announced;
    renewed_at_ = interval_from_ = now;
    if (before != Time::never()) pending_ = PendingRestart{.since = now, .deadline = before};
  }
  // Some hosts start their keep-alive timer only after they have connected all queues. Others may have lost a Keep
  // Alive by then, so the deadline stays.
  void note_queue(Time now) {
    if (renewal_ == Renewal::unknown) interval_from_ = now;
  }
  // Another admin command can arrive although a Keep Alive or its response was lost. So it counts only for a host that
  // has stayed connected without Keep Alives for longer than Linux would.
  void note_other_command(Time now) {
    if (pending_) return;
    if (renewal_ != Renewal::other_commands && now - unacknowledged_.value_or(interval_from_) <= announced_ * 2) return;
    restart(now, announced_);
    renewal_ = Renewal::other_commands;
  }
  void note_keep_alive(Time now) {
    confirm_keep_alive();
    renewal_ = Renewal::keep_alives;
    unacknowledged_ = now;
  }
  bool needs_acknowledgement() const { return pending_ || (unacknowledged_ && announced_ != Duration{}); }
  bool is_unacknowledged_for(Duration time, Time now) const {
    if (unacknowledged_) return now - *unacknowledged_ >= time;
    return pending_ && now - pending_->since >= time;
  }
  // The host has all responses.
  void note_acknowledgement() {
    pending_.reset();
    confirm_keep_alive();
  }

  Time at() const {
    const Time limit = pending_ ? pending_->deadline : Time::never();
    if (announced_ == Duration{}) return limit;
    const Time confirmed = std::min(limit, renewed_at_ + less_margin(std::min(announced_, host_timeout() * 2)));
    return unacknowledged_ ? std::min(confirmed, *unacknowledged_ + less_margin(host_timeout())) : confirmed;
  }

 private:
  enum class Renewal : uint8_t { unknown, keep_alives, other_commands };
  struct PendingRestart {
    Time since;
    Time deadline;  // from before it
  };

  static constexpr Duration kLinuxGrace = seconds(10);
  static constexpr Duration kLinuxDefaultTimeout = seconds(5);
  static constexpr Duration kMargin = milliseconds(500);

  void confirm_keep_alive() {
    if (!unacknowledged_) return;
    const Duration interval = *unacknowledged_ - interval_from_;
    lag_ = std::clamp(lag_ + interval - older_timeout() * 2, Duration{} - announced_, announced_);
    renewed_at_ = interval_from_ = *unacknowledged_;
    unacknowledged_.reset();
    // Its response came after that of the restart.
    pending_.reset();
  }
  static Duration less_margin(Duration time) { return time - std::min(kMargin, time / 10); }
  Duration older_timeout() const { return announced_ > kLinuxGrace ? announced_ - kLinuxGrace : announced_; }
  Duration host_timeout() const {
    // So short a timeout would expire between the Keep Alives of a newer host.
    const bool is_newer = older_timeout() < kLinuxDefaultTimeout && lag_ >= older_timeout();
    return is_newer || renewal_ == Renewal::other_commands ? announced_ : older_timeout();
  }

  Duration announced_{};
  Time renewed_at_{};
  Time interval_from_{};  // the latest time at which the host can have started its timer
  std::optional<PendingRestart> pending_;
  std::optional<Time> unacknowledged_;  // when that Keep Alive arrived
  // How far the host is behind one Keep Alive in twice older_timeout(). Older Linux fails over before the network
  // can make this older_timeout().
  Duration lag_{};
  Renewal renewal_ = Renewal::unknown;
};

}  // namespace cairn::nvmf
