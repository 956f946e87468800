#include "block/paths.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/crc32c.h"
#include "block/exports.h"

namespace cairn::block {
namespace {

// For rendezvous hashing, by which a gateway that comes or goes moves only its own share. All gateways of a cluster
// must compute the same, whatever their release.
uint64_t path_weight(uint32_t target, uint16_t group, uint16_t gateway) {
  constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
  uint64_t weight = uint64_t{target} << 32 | uint64_t{group} << 16 | gateway;
  for (int round = 0; round < 3; ++round) weight = (weight ^ weight >> 31) * kGoldenRatio;
  return weight;
}

}  // namespace

Paths::Paths(std::map<uint16_t, Gateway> gateways, const std::array<uint16_t, kGroups>& best)
    : gateways_(std::move(gateways)), best_(best) {
  for (uint16_t& number : best_) {
    if (!gateways_.contains(number)) number = 0;
  }
}

// Ids are random.
uint16_t Paths::group_of(const Id128& volume) { return static_cast<uint16_t>(volume.bytes[15] % kGroups + 1); }

uint16_t Paths::current_group(const Id128& volume, std::optional<WindowKey> window) const {
  const uint16_t leader = window ? leaders_.gateway_of(*window) : uint16_t{0};
  return leader != 0 && serves(leader) ? static_cast<uint16_t>(kGroups + leader) : group_of(volume);
}

uint16_t Paths::current_group(const Volume& volume) const { return current_group(volume.info().id, volume.window()); }

uint16_t Paths::preferred_gateway(uint16_t group) const {
  ASSERT(group >= 1 && group <= kLastGroup);
  return group > kGroups ? static_cast<uint16_t>(group - kGroups) : best_.at(group - 1U);
}

void Paths::add(Gateway gateway) {
  gateways_[gateway.number] = std::move(gateway);
  divide();
}

void Paths::remove(uint16_t number) {
  gateways_.erase(number);
  divide();
}

Paths Paths::of_target(std::string_view name, uint16_t own) const {
  if (gateways_.size() <= kGroups) return *this;
  const uint32_t target = crc32c(std::as_bytes(std::span(name)));
  const auto weight_in = [target](uint16_t group) {
    return [target, group](uint16_t gateway) { return path_weight(target, group, gateway); };
  };
  std::vector<uint16_t> chosen;
  chosen.reserve(gateways_.size());
  for (const auto& [number, gateway] : gateways_) chosen.push_back(number);
  std::ranges::nth_element(chosen, chosen.begin() + kGroups, std::greater(), weight_in(0));
  chosen.resize(kGroups);
  Paths paths;
  for (uint16_t group = 1; group <= kGroups; ++group) {
    paths.best_.at(group - 1U) = std::ranges::max(chosen, {}, weight_in(group));
  }
  if (serves(own)) chosen.push_back(own);
  for (const uint16_t number : chosen) paths.gateways_[number] = gateways_.at(number);
  return paths;
}

std::map<uint16_t, Gateway> Paths::announced_for(const Target& target, uint16_t own) const {
  if (gateways_.size() <= kGroups) return gateways_;
  std::map<uint16_t, Gateway> announced = of_target(target.name, own).gateways_;
  for (const auto& [number, volume] : target.volumes) {
    const uint16_t group = current_group(*volume);
    if (group > kGroups) announced.insert(*gateways_.find(preferred_gateway(group)));
  }
  return announced;
}

void Paths::divide() {
  std::map<uint16_t, int> groups;
  for (const auto& [number, gateway] : gateways_) groups[number] = 0;
  for (uint16_t& number : best_) {
    if (const auto at = groups.find(number); at != groups.end()) {
      ++at->second;
    } else {
      number = 0;
    }
  }
  if (groups.empty()) return;
  const auto by_count = [](const auto& a, const auto& b) { return a.second < b.second; };
  for (uint16_t& number : best_) {
    if (number != 0) continue;
    const auto least = std::ranges::min_element(groups, by_count);
    number = least->first;
    ++least->second;
  }
  for (;;) {
    const auto least = std::ranges::min_element(groups, by_count);
    const auto most = std::ranges::max_element(groups, by_count);
    if (most->second - least->second <= 1) return;
    const auto moved = std::ranges::find(best_, most->first);
    ASSERT(moved != best_.end());
    *moved = least->first;
    --most->second;
    ++least->second;
  }
}

PathState Paths::state(uint16_t group, uint16_t gateway) const {
  if (!serves(gateway)) return PathState::inaccessible;
  return preferred_gateway(group) == gateway ? PathState::optimized : PathState::non_optimized;
}

}  // namespace cairn::block
