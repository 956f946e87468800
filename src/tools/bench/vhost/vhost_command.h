// cairn-bench vhost: the loads of `nvme` on a vhost-user-blk socket, without a guest.
#pragma once

#include <string>
#include <vector>

#include "tools/bench/measured.h"

namespace cairn::bench {

// Returns the exit code.
int run_vhost(const std::string& socket, const std::vector<Workload>& plan, bool json);

}  // namespace cairn::bench
