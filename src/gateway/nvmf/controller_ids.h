// The controller ids that each gateway gives out. They must differ within a subsystem, which spans all gateways.
//
//   1 ... | gateways 16 to 255, 144 each | gateways 2 to 15, 2,048 each | 0xffef
//
// Gateways 2 to 15 have the same ids in every release.
#pragma once

#include <cstdint>

#include "block/paths.h"

namespace cairn::nvmf {

struct ControllerIds {
  uint32_t first = 0;
  uint32_t count = 0;

  constexpr uint32_t end() const { return first + count; }
  constexpr bool contains(uint16_t id) const { return id >= first && id < end(); }

  static constexpr ControllerIds of_gateway(uint32_t number) {
    constexpr uint32_t kLastLarge = 15;
    constexpr uint32_t kLarge = 2048;
    constexpr uint32_t kSmall = 144;
    constexpr uint32_t kLargeBegin = 0xfff0 - (kLastLarge - 1) * kLarge;
    constexpr uint32_t kSmallBegin = kLargeBegin - (block::Paths::kMostGateways - kLastLarge) * kSmall;
    if (number == 1) return {.first = 1, .count = kSmallBegin - 1};
    if (number <= kLastLarge) return {.first = kLargeBegin + (number - 2) * kLarge, .count = kLarge};
    return {.first = kSmallBegin + (number - kLastLarge - 1) * kSmall, .count = kSmall};
  }
};
static_assert(ControllerIds::of_gateway(1).end() == ControllerIds::of_gateway(16).first);
static_assert(ControllerIds::of_gateway(block::Paths::kMostGateways).end() == ControllerIds::of_gateway(2).first);
static_assert(ControllerIds::of_gateway(2).first == 36848 && ControllerIds::of_gateway(15).end() == 0xfff0);

}  // namespace cairn::nvmf
