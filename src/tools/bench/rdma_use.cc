#include "tools/bench/rdma_use.h"

#include <fmt/format.h>

#include <charconv>
#include <ranges>

namespace cairn::bench {

void RdmaUse::add(std::string_view metrics) {
  for (const auto part : std::views::split(metrics, '\n')) {
    const std::string_view line(part);
    const std::string_view name = line.substr(0, line.find_first_of("{ "));
    const std::string_view number = line.substr(line.rfind(' ') + 1);
    uint64_t value = 0;
    if (std::from_chars(number.begin(), number.end(), value).ptr != number.end()) continue;
    if (name == "srpc_rdma_read_bytes_total" || name == "srpc_rdma_write_bytes_total" ||
        name == "srpc_rdma_send_bytes_total") {
      bytes += value;
    } else if (name == "srpc_upgradable_connections") {
      (line.contains("transport=\"rdma\"") ? rdma_connections : tcp_connections) += value;
    } else if (name == "srpc_rdma_links_lost_total") {
      links_lost += value;
    }
  }
}

Result<void> check_carried_by_rdma(const RdmaUse& before, const RdmaUse& after, uint64_t payload_bytes) {
  for (const RdmaUse& use : {before, after}) {
    if (use.all_on_rdma()) continue;
    if (use.rdma_connections == 0) return Error(Errc::unavailable, "no connection between the nodes uses RDMA");
    return Error(Errc::unavailable, fmt::format("{} of {} connections between the nodes use TCP", use.tcp_connections,
                                                use.tcp_connections + use.rdma_connections));
  }
  if (after.links_lost != before.links_lost) return Error(Errc::unavailable, "an RDMA link broke under load");
  if (after.bytes < before.bytes + payload_bytes) {
    return Error(Errc::unavailable,
                 fmt::format("RDMA carried {} of at least {} bytes", after.bytes - before.bytes, payload_bytes));
  }
  return {};
}

}  // namespace cairn::bench
