// Supervisor: the first process of the sandbox. Brings mounts, CTDB and smbd to what the plan says. Blocks.
//
//   mounts ─► ctdbd, in a cluster ─► winbindd, in a domain ─► the machine's SID ─► smbd ─► reloads, as the plan changes
//
// Invariant: smb.conf has a share only while its file system is mounted.
//
// It repairs nothing: if a process that has been serving ends, so does the sandbox, and the node starts a new one.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/time.h"
#include "cluster/etcd/child_process.h"
#include "gateway/smb/domain/winbind.h"
#include "gateway/smb/plan.h"

namespace cairn::smb {

// `cairnd smb DATA`. Returns the exit code.
int run_supervisor(const std::string& data_directory);

class Supervisor {
 public:
  // One round. After an error, only stop() may follow.
  Result<Report> step();
  void stop();

 private:
  struct Mount {
    cluster::ChildProcess process;
    bool writes_back = false;
    bool mounted = false;
    bool has_failed = false;
    Time next_start{};
  };

  Result<void> check_processes();
  // These return what they are waiting for in vain, or "".
  Result<std::string> start_mounts();
  Result<std::string> start_ctdb();
  Result<std::string> start_smbd();
  Result<void> configure();
  Result<void> reload(const Shares& before, const std::vector<UnixGroup>& groups_before);
  void stop_unused_mounts();

  SystemClock clock_;
  const Time started_ = clock_.now();
  std::string plan_bytes_;
  Plan plan_;
  Report report_;
  Time next_log_check_{};
  std::map<Id128, Mount> mounts_;
  cluster::ChildProcess ctdbd_;
  Winbind winbind_;
  cluster::ChildProcess smbd_;
  bool ctdbd_started_ = false;
  bool ctdb_ready_ = false;  // or not needed
  Time next_ctdb_check_{};
  bool smbd_started_ = false;
  bool smbd_listens_ = false;
  Shares configured_;
  std::vector<UnixGroup> configured_groups_;
  std::string config_;
  std::set<std::string> withdrawn_;
};

}  // namespace cairn::smb
