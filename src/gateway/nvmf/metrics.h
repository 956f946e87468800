// What an NVMe-oF server counts.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/metrics.h"
#include "base/time.h"
#include "gateway/nvmf/dh_group.h"

namespace cairn::nvmf {

// Why connections ended; a label of nvmf_connections_closed_total.
enum class CloseReason : uint8_t {
  host_closed,
  refused,         // Connect failed, or didn't come in time
  protocol_error,  // over TCP with a C2HTermReq
  host_error,      // the host sent an H2CTermReq
  silent,          // no keep-alive in time
  stalled,         // the host doesn't take what it is sent
  controller_end,  // of an I/O queue: its controller was reset or has ended
  not_admitted,    // the target was deleted or taken from this host
  too_many,
  stopped,
  no_node,  // this gateway can't reach the volumes
  count_
};
std::string_view close_reason_name(CloseReason reason) noexcept;

enum class CommandKind : uint8_t { read, write, zero, other, count_ };

class ServerMetrics {
 public:
  explicit ServerMetrics(Registry& registry);

  Gauge& connections;
  Gauge& controllers;
  Counter& moves;
  Counter& moves_abandoned;
  Counter& accepted;
  Counter& bytes_read;
  Counter& bytes_written;
  Counter& authentication_failures;
  void authenticated(DhGroup group) { authenticated_[static_cast<size_t>(group)]->add(); }
  void closed(CloseReason reason) { closed_[static_cast<size_t>(reason)]->add(); }
  void answered(CommandKind kind, bool ok, Duration took);

 private:
  static constexpr size_t kKinds = static_cast<size_t>(CommandKind::count_);
  std::array<Counter*, static_cast<size_t>(CloseReason::count_)> closed_{};
  std::array<Counter*, static_cast<size_t>(DhGroup::count_)> authenticated_{};
  std::array<Counter*, kKinds> commands_{};
  std::array<Counter*, kKinds> failures_{};
  std::array<Histogram*, kKinds> seconds_{};
};

}  // namespace cairn::nvmf
