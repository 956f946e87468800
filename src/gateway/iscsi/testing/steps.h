// What tests of a server do again and again.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "gateway/iscsi/testing/initiator.h"

namespace cairn::iscsi::testing {

// WRITE(10) and READ(10) of `blocks` at `lba`.
inline std::vector<uint8_t> write_10(uint8_t lba, uint8_t blocks) { return {0x2a, 0, 0, 0, 0, lba, 0, 0, blocks}; }
inline std::vector<uint8_t> read_10(uint8_t lba, uint8_t blocks) { return {0x28, 0, 0, 0, 0, lba, 0, 0, blocks}; }

struct Sense {
  unsigned key = 0;
  unsigned code = 0;
  bool operator==(const Sense&) const = default;
};
inline Sense sense_of(const std::optional<Initiator::Reply>& reply) {
  if (!reply || reply->data.size() < 20) return {};
  const auto byte = [&](size_t at) { return static_cast<uint8_t>(reply->data[at]); };
  return {byte(4) & 0x0fU, byte(14) * 256U + byte(15)};
}
inline unsigned status_of(const std::optional<Initiator::Reply>& reply) {
  return reply ? reply->pdu.specific[1] : 0xffU;
}

// Each call of the first volume takes seconds, six at most.
inline void make_slow(Rig& rig) {
  rig.volumes[0] = std::make_shared<block::MemoryVolume>(rig.loop, *rig.pool, rig.volumes[0]->info(),
                                                         block::MemoryVolume::Options{.latency_max = seconds(3)});
  rig.export_volumes({});
}
inline void let_slow_calls_end(Rig& rig) {
  for (int i = 0; i < 7; ++i) rig.loop.advance(seconds(1));
}

}  // namespace cairn::iscsi::testing
