#include "gateway/iscsi/metrics.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::iscsi {
namespace {

constexpr std::array<std::string_view, static_cast<size_t>(CloseReason::count_)> kReasonNames = {
    "logged_out",     "client_gone", "login_refused", "login_timeout", "silent",  "stalled",
    "protocol_error", "replaced",    "removed",       "too_many",      "stopped", "no_node"};
constexpr std::array<std::string_view, static_cast<size_t>(CommandClass::count_)> kClassNames = {"read", "write",
                                                                                                 "other"};

}  // namespace

std::string_view close_reason_name(CloseReason reason) noexcept { return kReasonNames[static_cast<size_t>(reason)]; }

ServerMetrics::ServerMetrics(Registry& registry)
    : connections(registry.gauge("iscsi_connections", "Open iSCSI connections")),
      sessions(registry.gauge("iscsi_sessions", "Initiators logged in to a target")),
      in_flight(registry.gauge("iscsi_commands_in_flight", "SCSI commands in flight")),
      moves(registry.counter("iscsi_session_moves_total", "Sessions moved to the reactor that leads their data")),
      moves_abandoned(
          registry.counter("iscsi_session_moves_abandoned_total", "Moves given up, to be tried again later")),
      accepted(registry.counter("iscsi_connections_accepted_total", "iSCSI connections accepted")),
      bytes_received(registry.counter("iscsi_bytes_received_total", "Bytes received from initiators")),
      bytes_sent(registry.counter("iscsi_bytes_sent_total", "Bytes sent to initiators")),
      ignored(registry.counter("iscsi_pdus_ignored_total",
                               "PDUs ignored because they are outside the command window or match no task")),
      refused_for_memory(registry.counter("iscsi_commands_refused_for_memory_total",
                                          "Writes completed with TASK SET FULL for lack of buffer memory")) {
  for (size_t i = 0; i < closed_.size(); ++i) {
    closed_[i] = &registry.counter("iscsi_connections_closed_total", "iSCSI connections closed, by reason",
                                   fmt::format("reason=\"{}\"", kReasonNames[i]));
  }
  for (size_t i = 0; i < kClasses; ++i) {
    const std::string kind = fmt::format("kind=\"{}\"", kClassNames[i]);
    seconds_[i] = &registry.histogram("iscsi_command_duration_seconds", "Latency of SCSI commands", kind);
    commands_[i] = {&registry.counter("iscsi_commands_total", "SCSI commands completed", kind + ",status=\"good\""),
                    &registry.counter("iscsi_commands_total", "SCSI commands completed", kind + ",status=\"other\"")};
  }
}

void ServerMetrics::answered(CommandClass kind, bool good, Duration took) {
  const auto index = static_cast<size_t>(kind);
  commands_[index][good ? 0 : 1]->add();
  seconds_[index]->record_us(static_cast<uint64_t>(std::max<int64_t>(took.us(), 0)));
}

}  // namespace cairn::iscsi
