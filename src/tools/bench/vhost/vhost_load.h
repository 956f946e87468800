// A load on a vhost-user-blk back end, by one thread that acts as the guest's driver.
#pragma once

#include "tools/bench/measured.h"
#include "tools/bench/vhost/front_end.h"

namespace cairn::bench {

// Errors: invalid_argument, with the limit and the cure.
Result<void> check_vhost_load(const VhostFrontEnd::DiskInfo& disk, const Workload& workload);
// On a connection of its own. Any request that fails ends it.
Result<Measured> run_vhost_load(const std::string& socket, const Workload& workload);

}  // namespace cairn::bench
