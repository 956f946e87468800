// cairn-bench nfs: data and metadata operations on any NFSv3 server.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace cairn::bench {

// As they were typed.
struct NfsOptions {
  std::string server = "127.0.0.1";
  std::string path;
  uint16_t mount_port = 0;
  std::vector<std::string> operations = {"read"};
  std::string size = "4KiB";
  std::vector<uint32_t> depths = {1, 32};
  bool sequential = false;
  bool sleeps = false;
  double seconds = 3;
  std::string span = "256MiB";
  std::string files = "10000";
  std::string keep;
  bool json = false;
};

// Returns the exit code.
int run_nfs(const NfsOptions& options);

}  // namespace cairn::bench
