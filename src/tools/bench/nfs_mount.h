// NfsMount: a mounted export of any NFSv3 server, and single calls on it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "tools/bench/onc_connection.h"

namespace cairn::bench {

class NfsMount {
 public:
  struct Name {
    // With port 0, the server's rpcbind is asked. If it has none, the port is 2049.
    Address server;
    uint16_t mount_port = 0;  // 0: from rpcbind if that gave the NFS port, else the NFS port
    std::string path;
  };

  static Result<NfsMount> open(Name name);
  // Replaces the connection, which may be broken or have calls in flight.
  Result<void> reconnect();
  // Takes this client off the server's list of mounts. That list is advisory, so errors are ignored.
  void unmount() const;

  // These return handles. Errors of lookup(): not_found.
  Result<std::string> lookup(std::string_view directory, std::string_view name);
  Result<std::string> find_or_create_file(std::string_view directory, std::string_view name);
  Result<std::string> find_or_create_directory(std::string_view directory, std::string_view name);
  Result<uint64_t> size_of(std::string_view file);
  // A name that doesn't exist is no error.
  Result<void> remove_file(std::string_view directory, std::string_view name);
  Result<void> remove_directory(std::string_view directory, std::string_view name);

  OncConnection& connection() { return connection_; }
  const Address& server() const { return name_.server; }
  const std::string& root() const { return root_; }
  uint32_t read_bytes_max() const { return read_bytes_max_; }
  uint32_t write_bytes_max() const { return write_bytes_max_; }

 private:
  NfsMount(Name name, OncConnection connection, std::string root);
  // The results behind a status of success.
  Result<std::string> call(std::string_view what, uint32_t procedure, std::string_view arguments);
  Result<void> read_limits();

  Name name_;
  OncConnection connection_;
  std::string root_;
  uint32_t read_bytes_max_ = 0;
  uint32_t write_bytes_max_ = 0;
};

}  // namespace cairn::bench
