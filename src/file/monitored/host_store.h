// HostStore: the NFSv3 clients that use locks. The system group has a record for each client and file system, through
// which every gateway finds the client's monitored session.
//
// Invariant: a session begins before its record is written, ends before that is removed, and never begins again. So
// every lock has a record, and a session that has none expires by itself.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "file/client/file_client.h"

namespace cairn::file {

struct MonitoredHost {
  // These four identify it.
  std::string address{};  // as host_text() writes it
  Id128 file_system{};
  bool privileged = false;  // it calls from ports below 1024
  std::string name{};       // as it calls itself

  Id128 session{};
  std::string server{};          // the address that it first called
  uint32_t state = 0;            // its NSM state number, which changes when it restarts; 0: unknown
  bool state_confirmed = false;  // the statd at its address has reported that number, and so is its own

  auto fields(this auto& self) {
    return std::tie(self.address, self.file_system, self.privileged, self.name, self.session, self.server, self.state,
                    self.state_confirmed);
  }
  std::string key() const;
};

class HostStore {
 public:
  using CallContext = client::CallContext;

  explicit HostStore(FileClient& files) : files_(files) {}

  // An empty address stands for all.
  Task<FsResult<std::vector<MonitoredHost>>> list(std::string address, CallContext context);
  Task<FsResult<std::optional<MonitoredHost>>> find(std::string key, CallContext context);
  // Gives the host a session and a record. It may lose against another gateway, so the caller then uses find().
  Task<FsResult<void>> add(MonitoredHost host, Duration idle_time, CallContext context);

  // The rest take a host as it was read, and leave its record alone if that has changed since.
  Task<FsResult<void>> confirm_state(MonitoredHost host, CallContext context);
  // Frees its locks.
  Task<FsResult<void>> release(MonitoredHost host, CallContext context);
  // True: its session has ended.
  Task<FsResult<bool>> remove_if_ended(MonitoredHost host, CallContext context);

 private:
  Task<FsResult<void>> replace(const MonitoredHost* old, const MonitoredHost* next, CallContext context);

  FileClient& files_;
};

}  // namespace cairn::file
