#include "scenarios/cluster/machine_shape.h"

#include <fmt/format.h>

#include <array>
#include <string_view>

#include "base/rng.h"
#include "sim/simulator.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

MachineShape MachineShape::draw(const RunInput& input) {
  SeededRng rng = Simulator(input.seed).make_rng("machine shape");
  if (input.fixed_shape || !rng.chance(1, 4)) return {};
  constexpr std::array<uint16_t, 8> kReactors = {1, 2, 2, 2, 2, 3, 4, 8};
  constexpr std::array<uint32_t, 8> kDisks = {1, 1, 1, 2, 2, 2, 3, 6};
  MachineShape shape;
  shape.reactors = kReactors.at(rng.below(kReactors.size()));
  shape.disks = kDisks.at(rng.below(kDisks.size()));
  shape.shards = static_cast<uint32_t>(shape.disks == 1 ? 2 + rng.below(3) : shape.disks == 2 ? 1 + rng.below(2) : 1);
  shape.seeks = rng.chance(1, 3);
  shape.rotational = rng.chance(shape.seeks ? 3 : 1, 4);
  shape.opens_slowly = rng.chance(1, 3);
  return shape;
}

void MachineShape::count_in(Coverage& coverage) const {
  const auto count = [&coverage](std::string_view name, bool applies) {
    coverage.expect(name);
    if (applies) coverage.hit(name);
  };
  count("shape.several_reactors", reactors > 1);
  count("shape.several_disks", disks > 1);
  count("shape.several_shards", shards > 1);
  count("shape.reactor_without_shard", reactors > disks * shards);
  count("shape.hard_disk_timing", seeks);
  count("shape.rotational", rotational);
  count("shape.slow_open", opens_slowly);
}

std::string MachineShape::to_string() const {
  return fmt::format("{} reactors, {} disks of {} shards{}{}{}", reactors, disks, shards,
                     seeks ? ", hard disk timing" : "", rotational ? ", rotational" : "",
                     opens_slowly ? ", slow open" : "");
}

uint32_t draw_format(const RunInput& input) {
  // No fingerprints may reject such a map before a client can see its data.
  if (input.bug == raft::PlantedBug::delta_forgets_slots) return upgrade::kPreviousFormat;
  const bool is_older = !input.fixed_shape && Simulator(input.seed).make_rng("cluster format").chance(1, 3);
  return is_older ? upgrade::kPreviousFormat : upgrade::kLatestFormat;
}

}  // namespace cairn::scenarios
