// Tells hard disks from other block devices by what sysfs says.
#pragma once

#include <string>

namespace cairn::engine {

// `folder` is that of a disk, a partition or a stacked device (device mapper, MD), such as /sys/dev/block/8:1.
//
// queue/rotational alone proves nothing: Linux sets it for most virtual disks, RAID volumes and USB bridges. So the
// disk must also report a rotation rate. A hard disk that hides it is still found to be slow at run time, whereas an
// SSD that was formatted as a hard disk would keep its single shard.
bool is_hard_disk(const std::string& folder);
// Whether Linux knows that it does not rotate.
bool is_solid_state_disk(const std::string& folder);

}  // namespace cairn::engine
