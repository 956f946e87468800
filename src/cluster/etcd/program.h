// The etcd program of this machine, and the flags that depend on its version.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"

namespace cairn::cluster {

struct EtcdVersion {
  uint32_t major = 0;
  uint32_t minor = 0;
  uint32_t patch = 0;

  std::strong_ordering operator<=>(const EtcdVersion&) const = default;
};

struct EtcdProgram {
  std::string path;
  EtcdVersion version;
};

// Runs the program to learn its version, and so blocks. A package upgrade can change the result at any time.
// Errors, each with its cure: not_found, unsupported (it is too old, or does not report a version).
Result<EtcdProgram> find_etcd(const std::string& program);

std::vector<std::string> etcd_flags_for(EtcdVersion version);

}  // namespace cairn::cluster
