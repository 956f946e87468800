#include "block/origin.h"

#include <algorithm>

#include "base/local_user.h"

namespace cairn::block {

Origin origin_of(const Address& peer, std::span<const Network> open_networks) {
  const auto has_peer = [&peer](const Network& network) { return network.contains(peer); };
  return std::ranges::any_of(open_networks, has_peer) ? Origin::trusted : Origin::foreign;
}

Origin origin_of(int socket, const Address& peer, std::span<const Network> open_networks) {
  return peer.is_loopback() && is_root_or_self(peer_user(socket)) ? Origin::trusted : origin_of(peer, open_networks);
}

}  // namespace cairn::block
