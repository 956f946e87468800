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

namespace cairn::replica {

// SRPC's own features use the lower 32 bits.
inline constexpr uint64_t kFeatureGrowthFormat = uint64_t{1} << 32;
inline constexpr uint64_t kFeatureRecoveryFormat = uint64_t{1} << 33;
inline constexpr uint64_t kFeatureScaleFormat = uint64_t{1} << 34;
inline constexpr uint64_t kFeatureFingerprintFormat = uint64_t{1} << 35;
// For servers that send cluster maps, and channels that receive them.
inline constexpr srpc::Protocol kClusterProtocol{.features = srpc::kFeatures | kFeatureGrowthFormat |
                                                             kFeatureRecoveryFormat | kFeatureScaleFormat |
                                                             kFeatureFingerprintFormat};

// The highest cluster format that a client with these features knows.
constexpr uint32_t format_of_features(uint64_t features) {
  if ((features & kFeatureFingerprintFormat) != 0) return control::kFingerprintFormat;
  if ((features & kFeatureScaleFormat) != 0) return control::kScaleFormat;
  if ((features & kFeatureRecoveryFormat) != 0) return control::kRecoveryFormat;
  return (features & kFeatureGrowthFormat) != 0 ? control::kGrowthFormat : control::kFirstFormat;
}

class OldClients {
 public:
  // A server that doesn't offer the feature can't tell its clients apart, and takes none for old.
  void watch(const srpc::Protocol& server) { watching_ = (server.features & kFeatureGrowthFormat) != 0; }
  uint32_t format_of(const srpc::CallContext& call) const {
    return watching_ ? format_of_features(call.features) : control::kLatestFormat;
  }

  void note(const srpc::CallContext& call) {
    if (format_of(call) == control::kLatestFormat || connections_.contains(call.client)) return;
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
  bool watching_ = false;
  std::map<std::weak_ptr<srpc::PushTarget>, std::string, std::owner_less<>> connections_;
};

}  // namespace cairn::replica
