// FailoverDeadline: the time until which a host on a silent path has not repeated its writes on another one.
//
// A host fails over when a Keep Alive times out, and it announces a timeout (KATO) when it connects:
//
//   host                  its real timeout    it sends a Keep Alive after
//   Linux 5.13 and later  KATO                KATO / 2
//   older Linux           KATO - 10 s         KATO - 10 s
//
// An older host's next Keep Alive is due just when the previous one would time out. So only the transport's
// acknowledgement of the response shows in time that the path works.
#pragma once

#include <algorithm>
#include <optional>

#include "base/time.h"

namespace cairn::nvmf {

class FailoverDeadline {
 public:
  // The host has announced a timeout. Zero disables keep-alive.
  void restart(Time now, Duration announced) {
    *this = {};
    announced_ = announced;
    renewed_at_ = now;
  }
  // Hosts may start their keep-alive timer only after they have connected all queues.
  void note_queue(Time now) {
    if (!interval_) renewed_at_ = now;
  }
  // Another admin command can arrive although the response to the last Keep Alive was lost. So it counts only for a
  // host that sends no Keep Alives, or has stayed connected for long after its last one.
  void note_other_command(Time now) {
    if (interval_ && now - renewed_at_ > announced_ * 2) restart(now, announced_);
    if (!interval_) other_command_at_ = now;
  }
  void note_keep_alive(Time now) {
    was_late_ = now >= at();
    interval_ = now - renewed_at_;
    renewed_at_ = now;
    acknowledged_ = false;
  }
  bool needs_acknowledgement() const { return !acknowledged_ && (host_timeout() < announced_ || is_infrequent()); }
  void note_acknowledgement() { acknowledged_ = true; }

  Time at() const {
    if (announced_ == Duration{}) return Time::never();
    // The network may have held that Keep Alive until after the failover.
    if (was_late_ && !acknowledged_ && host_timeout() < announced_) return renewed_at_;
    // Its next Keep Alive has yet to be sent and to time out.
    if (acknowledged_ && is_infrequent()) return renewed_at_ + announced_ + announced_ / 4;
    const Duration valid_for = acknowledged_ ? acknowledged_timeout() : host_timeout();
    return std::max(renewed_at_, other_command_at_) + (valid_for - std::min(kMargin, valid_for / 10));
  }

 private:
  static constexpr Duration kLinuxGrace = seconds(10);
  static constexpr Duration kLinuxDefaultTimeout = seconds(5);
  static constexpr Duration kMargin = milliseconds(500);

  Duration host_timeout() const {
    if (announced_ <= kLinuxGrace) return announced_;
    const Duration without_grace = announced_ - kLinuxGrace;
    if (without_grace >= kLinuxDefaultTimeout) return without_grace;
    // So short a timeout would expire between the Keep Alives of a newer host, so the interval must confirm it.
    const bool is_older = interval_ && *interval_ + kMargin > without_grace && *interval_ < without_grace + kMargin;
    return is_older ? without_grace : announced_;
  }

  Duration acknowledged_timeout() const { return std::min(announced_, host_timeout() * 2); }
  // The usual deadline would pause this host's writes before each Keep Alive.
  bool is_infrequent() const {
    return announced_ != Duration{} && interval_ && *interval_ > acknowledged_timeout() * 3 / 4;
  }

  Duration announced_{};
  Time renewed_at_{};
  Time other_command_at_{};
  std::optional<Duration> interval_;  // before the last Keep Alive
  bool was_late_ = false;
  bool acknowledged_ = true;
};

}  // namespace cairn::nvmf
