// What a path shows, with respect to one volume.
#pragma once

#include <cstdint>
#include <string>

#include "csi/common/handles.h"
#include "csi/node/mount_table.h"

namespace cairn::csi {

struct VolumeMount {
  enum class State : uint8_t {
    absent,   // nothing is mounted there
    present,  // the volume is
    fenced,   // an NVMe disk that the kernel has removed, as after a detach, so its identity is unknown
    foreign,  // something else
  };
  State state = State::absent;
  Mount mount{};
  // Only if an NVMe volume is present.
  std::string device{};
  uint32_t namespace_id = 0;

  static VolumeMount at(const MountTable& table, const std::string& path, const VolumeHandle& volume);
  bool belongs_to_volume() const { return state == State::present || state == State::fenced; }
};

// Unmounts the volume, or a fenced disk. Returns whether nothing is mounted there afterwards.
Result<bool> unmount_volume(const std::string& path, const VolumeHandle& volume);

}  // namespace cairn::csi
