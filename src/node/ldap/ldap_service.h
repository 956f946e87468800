// LdapService: syncs the LDAP directories, verifies passwords for the S3 gateways of all reactors, and changes the
// computer account's password when that is due.
#pragma once

#include <string>

#include "admin/console/login_limiter.h"
#include "admin/routes/domain/computer_password.h"
#include "ldap/service.h"
#include "node/cluster/agent.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/volume_keeper.h"
#include "node/web/web_service.h"
#include "reactor/sync.h"

namespace cairn::node {

class LdapService final : public NodeService {
 public:
  LdapService(const NodeContext& node, ClusterAgent& cluster, VolumeKeeper& volumes, WebService& web);

  Task<Result<void>> start() override;
  // A frozen directory must not delay the gateways' stop.
  Task<void> drain() override;

  ldap::Service& service() { return service_; }

 private:
  // As s3::LdapLogin, on reactor 0.
  static Task<Result<std::string>> log_in(LdapService* self, ldap::Credentials login, std::string peer);
  Task<void> maintain_password();

  Reactor& home_;
  Rng& secrets_;
  VolumeKeeper& volumes_;
  ldap::Service service_;
  admin::LoginLimiter limiter_;
  Semaphore attempts_;  // The limiter counts attempts in flight as failures, so further ones wait.
  admin::ComputerPassword password_;
  Alarms alarms_;
  Scope background_;
};

}  // namespace cairn::node
