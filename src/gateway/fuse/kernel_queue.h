// The number of a mount's unfinished requests, as the kernel's fusectl file system shows it. It includes those that the
// kernel has not offered to the mount yet.
#pragma once

#include <cstdint>
#include <istream>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::fuse {

// `mounts` has the format of /proc/self/mountinfo. Empty: nothing is mounted on `directory`.
std::string find_queue_length_file(std::istream& mounts, std::string_view directory);
// None: fusectl is not mounted.
std::optional<uint64_t> read_queue_length(const std::string& file);

}  // namespace cairn::fuse
