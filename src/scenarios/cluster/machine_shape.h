// MachineShape: the hardware of each machine in a simulated cluster.
#pragma once

#include <cstdint>
#include <string>

#include "scenarios/scenario.h"

namespace cairn::scenarios {

struct MachineShape {
  uint16_t reactors = 1;
  uint32_t disks = 1;
  uint32_t shards = 1;      // on each disk
  bool seeks = false;       // the disks have a hard disk's timing
  bool rotational = false;  // they say that they are hard disks, which a RAID volume does not
  bool opens_slowly = false;

  // Three seeds in four get the default, which is the cheapest to simulate.
  static MachineShape draw(const RunInput& input);
  void count_in(Coverage& coverage) const;
  std::string to_string() const;
  bool operator==(const MachineShape&) const = default;
};

// The latest cluster format, or for one seed in three the previous one.
uint32_t draw_format(const RunInput& input);

}  // namespace cairn::scenarios
