// BootRecord: which NSM state numbers belong to the current boot of the client at one address.
//
// Linux's statd reads the number once, and sm-notify raises it at boot. Nothing orders the two, so one boot can have
// two numbers:
//
//   event                        SM_NOTIFY   statd and LOCK
//   boot, statd starts first     5           3
//   statd restarts                           5
//
// The record outlives the client's sessions, since the two events may be months apart.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "file/client/file_client.h"

namespace cairn::nfs::nlm {

// What a client's rpcbind and statd report.
struct DaemonStatus {
  uint32_t state = 0;
  uint16_t statd_port = 0;
  uint16_t lockd_port = 0;  // 0: it runs none

  auto fields(this auto& self) { return std::tie(self.state, self.statd_port, self.lockd_port); }
  bool operator==(const DaemonStatus&) const = default;
};

struct BootRecord {
  // An SM_NOTIFY for which the locks have been freed.
  struct Notice {
    std::string name{};
    uint32_t state = 0;

    auto fields(this auto& self) { return std::tie(self.name, self.state); }
  };

  // The daemons as first seen at or after a session's latest LOCK. Until then it has the LOCK's number, and ports of 0.
  struct LastLock {
    Id128 session{};
    DaemonStatus status{};

    auto fields(this auto& self) { return std::tie(self.session, self.status); }
  };

  DaemonStatus last{};
  // The ports that changed when last.state first showed, and so are random. The others are 0.
  DaemonStatus changed{};
  Notice notice{};
  Notice privileged_notice{};  // the last from a port below 1024
  std::vector<LastLock> last_locks{};
  uint16_t lockd_port = 0;      // the last that was not 0
  uint32_t lockd_moved_in = 0;  // the state with which that port replaced another one

  auto fields(this auto& self) {
    return std::tie(self.last, self.changed, self.notice, self.privileged_notice, self.last_locks, self.lockd_port,
                    self.lockd_moved_in);
  }
  std::optional<DaemonStatus> at_last_lock(Id128 session) const;
  void note_lock(Id128 session, const DaemonStatus& status);
  void observe(const DaemonStatus& status);
  // Whether a daemon has provably run ever since statd first reported this state.
  bool has_stayed_up(const DaemonStatus& status) const;
};

Task<file::FsResult<std::optional<BootRecord>>> load_boot_record(client::Client& client, std::string address,
                                                                 client::CallContext context);
// Returns the edited record. It writes only if the edit changes something.
Task<file::FsResult<BootRecord>> update_boot_record(client::Client& client, std::string address,
                                                    std::function<void(BootRecord&)> edit, client::CallContext context);

}  // namespace cairn::nfs::nlm
