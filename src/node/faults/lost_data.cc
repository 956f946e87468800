#include "node/faults/lost_data.h"

#include <optional>

namespace cairn::node {
namespace {

constexpr Duration kLostDataCheckInterval = seconds(1);

}  // namespace

Task<void> announce_lost_data(Loop* loop, client::Client* client, CancelToken cancel) {
  while (co_await loop->sleep(kLostDataCheckInterval, cancel)) {
    const std::optional<Time> met = client->lost_data_met_at();
    if (!met || loop->now() >= *met + kLostDataAlarmTime) continue;
    (void)co_await client->lease_renew(client->system_group(), kLostDataLease, *met + kLostDataAlarmTime - loop->now(),
                                       {.deadline = loop->now() + kLostDataCheckInterval, .cancel = cancel});
  }
}

bool has_met_lost_data(const client::Client& client, replica::GroupHost& groups) {
  const std::optional<Time> met = client.lost_data_met_at();
  if (met && groups.loop().now() < *met + kLostDataAlarmTime) return true;
  replica::Group* system = groups.own(client.system_group());
  if (system == nullptr) return false;
  const Result<replica::LeaseTable*> leases = system->leases();
  return leases && (*leases)->held(kLostDataLease);
}

}  // namespace cairn::node
