// A cluster map as a protobuf message, for the encodings within this module.
#pragma once

#include <cstdint>

#include "control/cluster_map.h"
#include "control/cluster_map.pb.h"

namespace cairn::control {

proto::Map to_proto(const ClusterMap& map);
// Neither checked nor indexed, so it may be a part of a map. Errors: corrupt, unsupported.
Result<ClusterMap> from_proto(const proto::Map& message);

}  // namespace cairn::control
