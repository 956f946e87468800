// OldClients: the gateway processes, mounts and tools of a release that does not know the latest cluster format, as far
// as they have called this reactor on a connection that is still open. They report no version, so they are recognized
// by a bit that their SRPC hello lacks.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "control/cluster_map.h"
#include "srpc/call_context.h"
#include "srpc/wire.h"
#include "upgrade/formats.h"
#include "upgrade/old_texts.h"

namespace cairn::replica {

// SRPC's own features use the lower 32 bits. The previous release sets three bits, and expects them from us.
inline constexpr uint64_t kPreviousReleaseBits = uint64_t{7} << 32;
inline constexpr uint64_t kThisReleaseBits = uint64_t{15} << 32;
// For all servers and channels between Cairn's programs.
inline constexpr srpc::Protocol kClusterProtocol{.features = srpc::kFeatures | kThisReleaseBits,
                                                 .infer_reason = &upgrade::infer_reason};

// Whether a program whose connection has these features can read the map.
inline bool can_read_map(uint64_t features, const control::ClusterMap& map) {
  const uint64_t needed = upgrade::is_stepped(map) ? kThisReleaseBits : kPreviousReleaseBits;
  return (features & needed) == needed;
}

class OldClients {
 public:
  // A server that doesn't offer the bits can't tell its clients apart, and takes none for old.
  void watch(const srpc::Protocol& server) { offered_ = server.features & kThisReleaseBits; }
  bool is_old(const srpc::CallContext& call) const { return (call.features & offered_) != offered_; }

  void note(const srpc::CallContext& call) {
    if (!is_old(call) || connections_.contains(call.client)) return;
    std::erase_if(connections_, [](const auto& item) { return item.first.expired(); });
    connections_.emplace(call.client, call.peer);
  }

  // The address of each connection.
  std::vector<std::string> addresses() const {
    std::vector<std::string> open;
    for (const auto& [connection, address] : connections_) {
      if (!connection.expired()) open.push_back(address);
    }
    return open;
  }

 private:
  uint64_t offered_ = 0;
  std::map<std::weak_ptr<srpc::PushTarget>, std::string, std::owner_less<>> connections_;
};

}  // namespace cairn::replica
