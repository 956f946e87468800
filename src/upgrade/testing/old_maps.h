// Cluster maps as earlier releases stored them.
#pragma once

#include <cstdint>
#include <string>

#include "control/map_proto.h"
#include "control/sealed_message.h"

namespace cairn::upgrade {

// For format 1, `map` has only the default pool, and no group has split.
inline std::string encode_in_format(const control::ClusterMap& map, uint32_t format) {
  control::proto::Map message = control::to_proto(map);
  message.set_format(format);
  if (format > 1) return control::seal_message(1, 5, message);
  message.clear_format();
  message.clear_pools();
  message.clear_first_groups();
  for (control::proto::Group& group : *message.mutable_groups()) {
    group.clear_first_hash();
    group.clear_last_hash();
  }
  return control::seal_message(1, map.is_cluster() ? 4 : 1, message);
}

}  // namespace cairn::upgrade
