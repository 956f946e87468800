// How health learns that requests fail for lost data. Mounts and gateway processes send no report, so they hold a lease
// at the system group's leader, whose node reports for them.
#pragma once

#include "client/client.h"
#include "reactor/loop.h"
#include "replica/group_host.h"

namespace cairn::node {

inline constexpr Duration kLostDataAlarmTime = seconds(20);
inline constexpr Id128 kLostDataLease{{'d', 'a', 't', 'a', '_', 'l', 'o', 's', 't'}};

// In a process that is not a node, until it is cancelled.
Task<void> announce_lost_data(Loop* loop, client::Client* client, CancelToken cancel);

// On each reactor of a node.
bool has_met_lost_data(const client::Client& client, replica::GroupHost& groups);

}  // namespace cairn::node
