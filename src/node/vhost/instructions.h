// What `cairn volume serve` prints when it is ready: how to give the disk to QEMU or libvirt.
#pragma once

#include <optional>
#include <string>

#include "block/volume.h"
#include "node/vhost/qemu_version.h"

namespace cairn::node {

struct ServedVolume {
  block::VolumeInfo info;
  std::string socket;  // printable
  bool read_only = false;
  std::optional<QemuVersion> qemu{};
};

std::string instructions_as_text(const ServedVolume& served);
// One line, since the program's output doesn't end there.
std::string instructions_as_json(const ServedVolume& served);

}  // namespace cairn::node
