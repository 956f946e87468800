// Which node a command goes to, and with which token. Options come before the environment, and that before the data
// directory.
#pragma once

#include <sys/types.h>

#include <expected>
#include <optional>
#include <string>
#include <vector>

#include "cli/outcome.h"

namespace cairn::cli {

struct Target {
  std::string endpoint{};  // "http://127.0.0.1:7070"
  std::string token{};     // may be empty: the node will say what is missing
  std::string user{};      // for the node's log
  std::string ca_file{};   // empty: the system's CAs
  // The certificate file of the data directory's node. A server that has its key is trusted under any name.
  std::string certificate{};
  bool only_certificate = false;  // the endpoint is that node's, so no other server is trusted
  std::string data_directory{};   // empty: none was used
  // Who may listen at an endpoint on this machine, besides root and the caller. None: anyone.
  std::optional<std::vector<uid_t>> node_users{};
};

struct TargetOptions {
  std::string endpoint{};        // --endpoint, else CAIRN_ENDPOINT
  std::string token{};           // CAIRN_TOKEN
  std::string data_directory{};  // --data, else CAIRN_DATA: holds admin_token and endpoints.json
  std::string user{};
  std::string ca_file{};  // --ca-file, else CAIRN_CA_FILE
  // Tried in this order when no data directory is named: that of `make run`, and that of the package.
  std::vector<std::string> usual_directories{"run", "/var/lib/cairn"};
};

// Takes the environment as a function, so that a test can hand in its own.
using Environment = std::string (*)(const char* name);
TargetOptions with_environment(TargetOptions options, Environment get);

// A data directory in which no node runs is a failure: whatever listens on the default port is another node. That port
// is tried only when nothing was named, and there is either a token or no usual directory.
std::expected<Target, Failure> find_target(const TargetOptions& options);

}  // namespace cairn::cli
