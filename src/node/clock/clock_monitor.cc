#include "node/clock/clock_monitor.h"

#include <fmt/format.h>

#include <cstdlib>
#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "base/units.h"
#include "node/clock/clock_file.h"
#include "node/directory/files.h"
#include "node/storage_node.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

// Aligned with the object layer's periodic work, so that an idle reactor wakes once for both.
constexpr Duration kClockUpdateInterval = seconds(2);
constexpr Duration kClockSaveInterval = seconds(600);
constexpr const char* kClockJumped = health_code::kClockJumped;

Alarm alarm_of_jump(Duration jump) {
  return {.code = kClockJumped,
          .what = fmt::format("the clock has jumped {} by {}{}", jump.ns > 0 ? "forward" : "back",
                              format_duration(seconds(std::abs(jump.ns) / seconds(1).ns)),
                              jump > cluster::QuorumClock::kMaxDowntime ? ", or the machine was off that long" : ""),
          .danger = fmt::format("expiry is suspended: no more objects or uploads expire, and no retention ends{}",
                                jump.ns > 0 ? "" : "; schedules and backups have stopped"),
          .cure = "correct the clock; if it is right: cairn clock accept"};
}

}  // namespace

Task<void> ClockMonitor::start() {
  const Result<ClockFile> stored = co_await offload(context_.helper, context_.reactor, [this]() -> Result<ClockFile> {
    boot_id_ = read_small_file("/proc/sys/kernel/random/boot_id").value_or("");
    TRY(const std::string bytes, read_small_file(path()));
    return ClockFile::decode(bytes);
  });
  if (stored) {
    using Boot = cluster::QuorumClock::Boot;
    context_.clock.restore(stored->state, !boot_id_.empty() && stored->boot_id == boot_id_ ? Boot::same : Boot::other);
  } else if (stored.code() != Errc::not_found) {
    LOG(warn, "can't tell whether the clock has jumped since the last run: {}", stored.error().message());
  }
  started_ = true;
  update();
  next_save_ = context_.reactor.now() + kClockSaveInterval;
  co_await save_or_log();
  scope_.spawn(&ClockMonitor::watch, this);
}

Task<void> ClockMonitor::close() {
  co_await scope_.close();
  if (!std::exchange(started_, false)) co_return;
  update();
  co_await save_or_log();
}

Task<void> ClockMonitor::watch() {
  Loop& loop = context_.reactor;
  const int64_t period = kClockUpdateInterval.ns;
  while (co_await loop.sleep_until(Time{(loop.now().ns / period + 1) * period}, scope_.token())) {
    update();
    // Beside this loop and one at a time, because the disk may hang.
    if (loop.now() < next_save_ || scope_.running() > 1) continue;
    next_save_ = loop.now() + kClockSaveInterval;
    scope_.spawn(&ClockMonitor::save_or_log, this);
  }
}

void ClockMonitor::update() {
  context_.clock.update(context_.storage.client().map());
  const std::optional<Duration> jump = context_.clock.jump();
  const bool changed = std::exchange(jumped_, jump.has_value()) != jump.has_value();
  if (changed) next_save_ = {};
  if (!jump) {
    if (changed) LOG(info, "the clock is trusted again, and expiry resumes");
    context_.storage.alarms().clear(kClockJumped);
    return;
  }
  Alarm alarm = alarm_of_jump(*jump);
  if (changed) LOG(warn, "{}; {}; {}", alarm.what, alarm.danger, alarm.cure);
  context_.storage.alarms().raise(kClockJumped, std::move(alarm));
}

Task<Result<Duration>> ClockMonitor::accept() {
  update();
  const Duration jump = context_.clock.jump().value_or(Duration());
  context_.clock.accept_jump();
  update();
  CO_TRY(co_await save());
  co_return jump;
}

Task<Result<void>> ClockMonitor::save() {
  CO_TRY(co_await saving_.take());
  const Turn turn(saving_);
  const std::string bytes = ClockFile{boot_id_, context_.clock.state()}.encode();
  co_return co_await offload(context_.helper, context_.reactor,
                             [&] { return write_file_durably(path(), bytes, 0600); });
}

Task<void> ClockMonitor::save_or_log() {
  if (const Result<void> saved = co_await save(); !saved)
    LOG(warn, "can't record the time: {}", saved.error().message());
}

}  // namespace cairn::node
