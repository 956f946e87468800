#include "erasure/rebuild/companions.h"

#include <optional>

namespace cairn::erasure {

bool rebuilds_by_decoding(FragmentClient& client, engine::GroupId group) {
  const std::optional<Holder> source = source_of(client.map(), group);
  return client.map().groups[group.value].rebuilding && (!source || client.fails_probes(*source));
}

std::vector<Companion> companions_of(FragmentClient& client, const engine::ChunkId& fragment) {
  const control::ClusterMap& map = client.map();
  std::vector<Companion> companions;
  for (const engine::GroupId group : control::set_of_stripe(map, control::fragment_of(fragment, 0))) {
    const Companion other{control::fragment_of(fragment, map.groups[group.value].position), owner_of(map, group)};
    if (other.fragment != fragment && rebuilds_by_decoding(client, group) && !client.fails_probes(other.owner) &&
        !client.is_slow(other.owner.place))
      companions.push_back(other);
  }
  return companions;
}

}  // namespace cairn::erasure
