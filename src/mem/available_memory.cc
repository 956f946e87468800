#include "mem/available_memory.h"

#include <fmt/format.h>

#include <cstdint>
#include <fstream>
#include <limits>
#include <string>

#include "base/units.h"

namespace cairn::mem {

size_t available_memory() {
  std::ifstream file("/proc/meminfo");
  std::string name;
  size_t kib = 0;
  while (file >> name >> kib) {
    if (name == "MemAvailable:") return kib << 10;
    file.ignore(std::numeric_limits<std::streamsize>::max(), '\n');
  }
  return SIZE_MAX;
}

Result<void> check_available(size_t wanted, size_t available) {
  if (wanted <= available) return {};
  return Error(Errc::busy, fmt::format("{} are needed, but only {} are free (lower memory.arena)", format_size(wanted),
                                       format_size(available)));
}

}  // namespace cairn::mem
