#include "node/machine/memory_limit.h"

#include <sys/resource.h>

#include <algorithm>
#include <charconv>
#include <sstream>

#include "base/units.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

// Reads a limit from the folder of one group. UINT64_MAX: none.
using GroupLimit = uint64_t (*)(const std::string& folder);

// "max" and "-1" don't parse, and mean no limit.
uint64_t parse_group_limit(const std::string& text) {
  uint64_t value = 0;
  return std::from_chars(text.data(), text.data() + text.size(), value).ec == std::errc() ? value : UINT64_MAX;
}

uint64_t read_group_limit(const std::string& path) { return parse_group_limit(read_small_file(path).value_or("")); }

uint64_t memory_of_group(const std::string& folder) {
  return std::min(read_group_limit(folder + "/memory.max"), read_group_limit(folder + "/memory.limit_in_bytes"));
}

uint64_t memory_high_of_group(const std::string& folder) { return read_group_limit(folder + "/memory.high"); }

uint64_t cores_of_group(const std::string& folder) {
  const auto both = read_small_file(folder + "/cpu.max");  // "QUOTA PERIOD"
  const uint64_t quota = both ? parse_group_limit(*both) : read_group_limit(folder + "/cpu.cfs_quota_us");
  const uint64_t period =
      both ? parse_group_limit(both->substr(both->find(' ') + 1)) : read_group_limit(folder + "/cpu.cfs_period_us");
  if (quota == 0 || quota == UINT64_MAX || period == 0 || period == UINT64_MAX) return UINT64_MAX;
  return ((quota - 1) / period) + 1;
}

// The limit of the group and of all above it. In a container the group's own path may not be there: what it sees as the
// root is its group.
uint64_t tightest(const std::string& mount, std::string group, GroupLimit limit_in) {
  uint64_t limit = UINT64_MAX;
  for (;;) {
    if (group == "/") group.clear();
    limit = std::min(limit, limit_in(mount + group));
    if (group.empty()) return limit;
    group.resize(group.rfind('/'));
  }
}

uint64_t limit_of_controller(const std::string& root, const std::string& controller, GroupLimit limit_in) {
  const std::string version_one_mount = root + "/sys/fs/cgroup/" + controller;
  const auto membership = read_small_file(root + "/proc/self/cgroup");
  if (!membership) return UINT64_MAX;
  uint64_t limit = UINT64_MAX;
  // number:controllers:/group; version 2 has the number 0 and names no controllers.
  std::istringstream lines(*membership);
  for (std::string line; std::getline(lines, line);) {
    const size_t first = line.find(':');
    const size_t second = line.find(':', first + 1);
    if (first == std::string::npos || second == std::string::npos || second + 1 >= line.size()) continue;
    const std::string controllers = line.substr(first + 1, second - first - 1);
    const std::string group = line.substr(second + 1);
    if (group.front() != '/') continue;
    if (controllers.empty()) {
      limit = std::min(limit, tightest(root + "/sys/fs/cgroup", group, limit_in));
    } else if (("," + controllers + ",").contains("," + controller + ",")) {
      limit = std::min(limit, tightest(version_one_mount, group, limit_in));
    }
  }
  return limit;
}

}  // namespace

uint64_t group_memory_limit(const std::string& root) { return limit_of_controller(root, "memory", &memory_of_group); }

uint64_t group_memory_high(const std::string& root) {
  return limit_of_controller(root, "memory", &memory_high_of_group);
}

uint64_t group_core_limit(const std::string& root) { return limit_of_controller(root, "cpu", &cores_of_group); }

uint64_t address_space_limit(uint64_t cores) {
  // The allocator keeps address space that it has given back to the kernel, so it needs more than it uses.
  constexpr uint64_t kProgramBytes = 128 * kMiB;
  constexpr uint64_t kHelperThreads = 21;
  const auto limit_of = [](auto resource, uint64_t unlimited) -> uint64_t {
    rlimit limit{};
    return ::getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY ? limit.rlim_cur : unlimited;
  };
  const uint64_t limit = std::min(limit_of(RLIMIT_AS, UINT64_MAX), limit_of(RLIMIT_DATA, UINT64_MAX));
  if (limit == UINT64_MAX) return limit;
  const uint64_t fixed = kProgramBytes + ((cores + kHelperThreads) * limit_of(RLIMIT_STACK, 8 * kMiB));
  return limit - std::min(limit, fixed);
}

}  // namespace cairn::node
