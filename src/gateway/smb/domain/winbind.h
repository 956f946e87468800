// Winbind: the supervisor's winbindd, through which smbd verifies the domain's users and maps their SIDs to uids.
//
// It is not in the sandbox's nsswitch.conf. Samba then looks a user's uid up in /etc/passwd, which has only those that
// are enabled, so a ticket from before a user was disabled opens nothing.
#pragma once

#include <string>

#include "base/id.h"
#include "base/time.h"
#include "cluster/etcd/child_process.h"
#include "gateway/smb/domain/domain.h"

namespace cairn::smb {

class Winbind {
 public:
  // Errors: unsupported.
  static Result<void> check_installed();

  // Before the sandbox hides the machine's /etc.
  Winbind();

  // Call it until it returns true, before anything else opens Samba's secrets. It needs no controller.
  Result<bool> start(const Domain& domain, Id128 sid_cluster);
  // Gives a running Samba the passwords, if they have changed.
  Result<void> update(const Domain& domain);
  // Never waits. Errors: winbindd has ended.
  Result<ControllerState> watch(Time now);
  void stop() { daemon_.stop(milliseconds(500)); }

 private:
  Result<void> prepare(const Domain& domain, Id128 sid_cluster) const;
  Result<void> store_passwords(const Domain& domain);

  const std::string resolv_conf_;
  const std::string hosts_;
  cluster::ChildProcess daemon_;
  cluster::ChildProcess probe_;
  std::string stored_script_;
  bool started_ = false;
  bool ready_ = false;
  bool probing_ = false;
  Time probed_{};  // when the last probe began or ended
  ControllerState controller_ = ControllerState::unknown;
};

}  // namespace cairn::smb
