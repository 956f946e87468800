// Advice where a pool's rule protects less than the hardware could, or than its erasure code suggests.
#pragma once

#include <string>
#include <vector>

#include "cluster/survey.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

// Each names its command.
std::vector<std::string> protection_advice(const control::ClusterMap& map, const BucketIndexes& buckets = {});

}  // namespace cairn::cluster
