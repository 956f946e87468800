// Paths: through which gateways hosts reach volumes, and which of them is the best for which volume.
//
// Every gateway serves every volume at any time, so nothing has to be handed over when one goes. But hosts that know
// several paths should take the same one: that spreads the work, and one gateway sees all that a volume's hosts do. So
// volumes are divided into groups, and each group has one gateway that is its best. Hosts hear of it as of ANA groups
// (NVMe Base 2.0 section 8.1) and of the states of target port groups (SPC-4 section 5.16).
//
// With more gateways than groups, each target has its own choice of them: a host needs no hundreds of paths, and many
// targets together use all gateways.
//
// A narrow volume is instead in the group kGroups + n, where n is the gateway of the node that leads its window. That
// group always prefers gateway n, and the volume changes its group when its leader changes.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/id.h"
#include "block/direct/direct_client.h"
#include "block/targets/window_leaders.h"

namespace cairn::block {

class Volume;
struct Target;

// What at most one session has at a time: a gateway's number, or 0 and a direct client's slot.
using SessionSlot = std::pair<uint16_t, Id128>;

// A process that serves volumes.
struct Gateway {
  // From 1, for ever the same, and nobody else's. Hosts see it: identifiers of NVMe controllers, iSCSI's portal groups
  // and the names of those that have a volume reserved are made of it.
  uint16_t number = 0;
  // Where hosts reach it, "192.0.2.1:4420"; empty: not by this protocol.
  std::string nvmf{};
  std::string iscsi{};
  std::optional<DirectClient> direct{};  // then it has no number, and is no path

  bool operator==(const Gateway&) const = default;
  SessionSlot slot() const { return {number, direct ? direct->slot() : Id128{}}; }
  // For logs.
  std::string name() const { return direct ? direct->name() : "gateway " + std::to_string(number); }
};

enum class PathState : uint8_t { optimized, non_optimized, inaccessible };

class Paths {
 public:
  static constexpr uint16_t kGroups = 16;
  static constexpr uint16_t kMostGateways = 255;
  static constexpr uint16_t kLastGroup = kGroups + kMostGateways;

  Paths() = default;
  // One gateway is the best for all.
  explicit Paths(Gateway only) { add(std::move(only)); }
  // As another one has them. Numbers of gateways that aren't there count as none.
  Paths(std::map<uint16_t, Gateway> gateways, const std::array<uint16_t, kGroups>& best);

  // From 1 to kGroups: the group of a volume that follows no leader.
  static uint16_t group_of(const Id128& volume);
  // From 1 to kLastGroup.
  uint16_t current_group(const Id128& volume, std::optional<WindowKey> window) const;
  uint16_t current_group(const Volume& volume) const;
  // 0: there is no gateway.
  uint16_t preferred_gateway(uint16_t group) const;

  const WindowLeaders& leaders() const { return leaders_; }
  void set_leaders(WindowLeaders leaders) { leaders_ = std::move(leaders); }

  // In place of the one of this number. As few groups as possible change their gateway, and all have about as many.
  void add(Gateway gateway);
  void remove(uint16_t number);

  // What the hosts of a target are told: at most kGroups gateways, and `own`, through which they ask.
  // Use it for the states of groups, and not for current_group().
  Paths of_target(std::string_view name, uint16_t own) const;
  // The gateways that discovery lists: those of of_target(), and the leaders of the target's volumes.
  std::map<uint16_t, Gateway> announced_for(const Target& target, uint16_t own) const;

  const std::map<uint16_t, Gateway>& gateways() const { return gateways_; }
  // By group; 0: there is no gateway.
  const std::array<uint16_t, kGroups>& best() const { return best_; }
  // It can reach the volumes.
  bool serves(uint16_t gateway) const { return gateways_.contains(gateway); }
  PathState state(uint16_t group, uint16_t gateway) const;

  bool operator==(const Paths&) const = default;

 private:
  void divide();

  std::map<uint16_t, Gateway> gateways_;
  std::array<uint16_t, kGroups> best_{};
  WindowLeaders leaders_;
};

}  // namespace cairn::block
