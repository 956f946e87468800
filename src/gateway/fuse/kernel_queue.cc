#include "gateway/fuse/kernel_queue.h"

#include <fmt/format.h>

#include <fstream>
#include <sstream>

namespace cairn::fuse {

std::string find_queue_length_file(std::istream& mounts, std::string_view directory) {
  constexpr std::string_view kEscapedLetters = " \t\n\\";
  std::string escaped;
  for (const char letter : directory)
    escaped += kEscapedLetters.contains(letter) ? fmt::format("\\{:03o}", int{letter}) : std::string(1, letter);
  std::string file;
  for (std::string line; std::getline(mounts, line);) {
    std::string skipped;
    std::string device;
    std::string mount_point;
    std::istringstream(line) >> skipped >> skipped >> device >> skipped >> mount_point;
    // The newest mount comes last.
    if (mount_point == escaped && device.starts_with("0:"))
      file = fmt::format("/sys/fs/fuse/connections/{}/waiting", device.substr(2));
  }
  return file;
}

std::optional<uint64_t> read_queue_length(const std::string& file) {
  uint64_t length = 0;
  if (std::ifstream(file) >> length) return length;
  return std::nullopt;
}

}  // namespace cairn::fuse
