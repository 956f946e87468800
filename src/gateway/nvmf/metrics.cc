#include "gateway/nvmf/metrics.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::nvmf {
namespace {

constexpr std::array<std::string_view, static_cast<size_t>(CommandKind::count_)> kKindNames = {"read", "write", "zero",
                                                                                               "other"};
constexpr std::array<std::string_view, static_cast<size_t>(CloseReason::count_)> kReasonNames = {
    "host_closed",    "refused",      "protocol_error", "host_error", "silent", "stalled",
    "controller_end", "not_admitted", "too_many",       "stopped",    "no_node"};

}  // namespace

std::string_view close_reason_name(CloseReason reason) noexcept { return kReasonNames[static_cast<size_t>(reason)]; }

ServerMetrics::ServerMetrics(Registry& registry)
    : connections(registry.gauge("nvmf_connections", "Open connections, one for each host queue")),
      controllers(registry.gauge("nvmf_controllers", "Controllers that hosts are connected to")),
      moves(registry.counter("nvmf_queue_moves_total", "I/O queues moved to the reactor that leads their data")),
      moves_abandoned(registry.counter("nvmf_queue_moves_abandoned_total", "Moves given up, to be tried again later")),
      accepted(registry.counter("nvmf_connections_accepted_total", "Connections accepted")),
      bytes_read(registry.counter("nvmf_bytes_read_total", "Bytes that hosts have read from volumes")),
      bytes_written(registry.counter("nvmf_bytes_written_total", "Bytes that hosts have written to volumes")),
      authentication_failures(
          registry.counter("nvmf_authentication_failures_total", "Queues that failed DH-HMAC-CHAP")) {
  for (size_t i = 0; i < authenticated_.size(); ++i) {
    authenticated_[i] = &registry.counter("nvmf_authentications_total",
                                          "Successful DH-HMAC-CHAP authentications of queues, by DH group",
                                          fmt::format("group=\"{}\"", dh_group_name(static_cast<DhGroup>(i))));
  }
  for (size_t i = 0; i < closed_.size(); ++i) {
    closed_[i] = &registry.counter("nvmf_connections_closed_total", "Connections closed, by reason",
                                   fmt::format("reason=\"{}\"", kReasonNames[i]));
  }
  for (size_t i = 0; i < kKinds; ++i) {
    const std::string label = fmt::format("command=\"{}\"", kKindNames[i]);
    commands_[i] = &registry.counter("nvmf_commands_total", "I/O commands completed", label);
    failures_[i] = &registry.counter("nvmf_command_failures_total", "I/O commands completed with an error", label);
    seconds_[i] =
        &registry.histogram("nvmf_command_duration_seconds", "From an I/O command's arrival to its completion", label);
  }
}

void ServerMetrics::answered(CommandKind kind, bool ok, Duration took) {
  const auto at = static_cast<size_t>(kind);
  commands_[at]->add();
  if (!ok) failures_[at]->add();
  seconds_[at]->record_us(static_cast<uint64_t>(std::max<int64_t>(took.us(), 0)));
}

}  // namespace cairn::nvmf
