// A cluster map as a protobuf message, for the encodings within this module and for upgrade/.
#pragma once

#include <cstdint>
#include <string_view>

#include "control/cluster_map.h"
#include "control/cluster_map.pb.h"

namespace cairn::control {

proto::Map to_proto(const ClusterMap& map);
// Neither checked nor indexed, so it may be a part of a map. Errors: corrupt, unsupported.
Result<ClusterMap> from_proto(const proto::Map& message);

// The steps of ClusterMap::decode(). The first accepts every earlier format.
Result<ClusterMap> parse_map(std::string_view bytes);
Result<void> check_not_old(uint32_t format);
Result<ClusterMap> index_and_check(ClusterMap map);

}  // namespace cairn::control
