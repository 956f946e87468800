// Log pages (NVMe Base 2.0 section 5.16.1), as functions of what they tell about.
#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "block/exports.h"
#include "gateway/nvmf/subsystem.h"
#include "reactor/address.h"

namespace cairn::nvmf {

struct LogPage {
  static constexpr uint8_t supported = 0x00;
  static constexpr uint8_t errors = 0x01;
  static constexpr uint8_t health = 0x02;
  static constexpr uint8_t firmware = 0x03;
  static constexpr uint8_t changed_namespaces = 0x04;
  static constexpr uint8_t effects = 0x05;
  static constexpr uint8_t asymmetric_access = 0x0c;
  static constexpr uint8_t feature_effects = 0x12;
  static constexpr uint8_t management_effects = 0x13;
  static constexpr uint8_t discovery = 0x70;
  static constexpr uint8_t reservations = 0x80;
};

struct IoTotals {
  uint64_t reads = 0;
  uint64_t writes = 0;
  uint64_t bytes_read = 0;
  uint64_t bytes_written = 0;
};

Page supported_logs_page(bool of_discovery);
Page feature_effects_page(bool of_discovery);
Page health_page(const IoTotals& totals, uint64_t hours_on);
Page firmware_page();
Page effects_page();
// More than the page holds: it says that there are too many.
Page changed_namespaces_page(const std::set<uint32_t>& changed);
Page asymmetric_access_page(const ControllerView& controller, uint64_t changes, bool groups_only);

// What a host may use, at the ports where it may be reached, and whether by TLS; the rest it doesn't hear of. By the
// transport by which it asks: a host that is told of another one takes it for a second path, or fails to use it.
struct DiscoveryRequest {
  std::string_view host_nqn{};
  block::Origin from{};
  Transport transport = Transport::tcp;
  bool tls_required = false;            // of every host
  const block::Paths* paths = nullptr;  // null: each target is announced at all ports
  uint16_t gateway = 0;                 // that is asked
};
struct Port {
  uint16_t id = 0;
  Address address{};
};
Page discovery_page(const block::Exports::Targets& targets, const DiscoveryRequest& request,
                    const std::vector<Port>& ports, uint64_t generation);

// Of the oldest notice, which is the one that the page shows.
struct ReservationEntry {
  uint64_t number = 0;
  uint8_t kind = 0;
  uint32_t nsid = 0;
};
Page reservation_page(const std::deque<ReservationEntry>& entries);

}  // namespace cairn::nvmf
