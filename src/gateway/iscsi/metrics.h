// What an iSCSI server counts.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/metrics.h"
#include "base/time.h"

namespace cairn::iscsi {

// Why sessions and connections ended; a label of iscsi_connections_closed_total.
enum class CloseReason : uint8_t {
  logged_out,
  client_gone,     // the connection was lost
  login_refused,   // see the log for why
  login_timeout,   // no session within the time for it
  silent,          // no answer to our pings
  stalled,         // it took no answers, or didn't send the data that it had announced
  protocol_error,  // there is no way on after a broken PDU
  replaced,        // its initiator came again
  removed,         // the target is gone, or the host isn't allowed any more
  too_many,        // over max_connections
  stopped,         // the server stops
  no_node,         // this gateway can't reach the volumes
  count_
};
std::string_view close_reason_name(CloseReason reason) noexcept;

// Commands that cost alike.
enum class CommandClass : uint8_t { read, write, other, count_ };

class ServerMetrics {
 public:
  explicit ServerMetrics(Registry& registry);

  Gauge& connections;
  Gauge& sessions;
  Gauge& in_flight;
  Counter& moves;
  Counter& moves_abandoned;
  Counter& accepted;
  Counter& bytes_received;
  Counter& bytes_sent;
  Counter& ignored;  // PDUs outside the window, or of no task
  Counter& refused_for_memory;
  void closed(CloseReason reason) { closed_[static_cast<size_t>(reason)]->add(); }
  void answered(CommandClass kind, bool good, Duration took);
  uint64_t closed_count(CloseReason reason) const { return closed_[static_cast<size_t>(reason)]->value(); }

 private:
  static constexpr size_t kClasses = static_cast<size_t>(CommandClass::count_);
  std::array<Counter*, static_cast<size_t>(CloseReason::count_)> closed_{};
  std::array<std::array<Counter*, 2>, kClasses> commands_{};  // good, others
  std::array<Histogram*, kClasses> seconds_{};
};

}  // namespace cairn::iscsi
