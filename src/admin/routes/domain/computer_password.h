// ComputerPassword: changes the password of the cluster's computer account while Samba runs. Copies are equivalent.
//
// The new password is stored before a controller gets it, so any node can finish a change that was interrupted.
#pragma once

#include <optional>
#include <string>

#include "base/rng.h"
#include "gateway/smb/share_catalog.h"
#include "ldap/service.h"

namespace cairn::admin {

class ComputerPassword {
 public:
  // A process that lacks `files` or `service` is in no domain.
  ComputerPassword(file::FileClient* files, ldap::Service* service, const WallClock& wall_clock)
      : files_(files), service_(service), wall_clock_(wall_clock) {}

  static std::string generate(Rng& secrets);

  // With one that has not been stored before. False: the cluster is in no domain.
  Task<Result<bool>> replace(Rng& secrets, CancelToken cancel);
  // Retires the previous password, and changes the current one, if their time has come.
  Task<Result<void>> maintain(Rng& secrets, CancelToken cancel);

 private:
  smb::ShareCatalog catalog(CancelToken cancel) const;
  Task<Result<std::optional<smb::Domain>>> read(CancelToken cancel);
  Task<Result<void>> change(smb::Domain domain, Rng& secrets, CancelToken cancel);

  file::FileClient* files_;
  ldap::Service* service_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
