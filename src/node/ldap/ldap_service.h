// LdapService: syncs the LDAP directories, and verifies passwords for the S3 gateways of all reactors.
#pragma once

#include <string>

#include "admin/console/login_limiter.h"
#include "ldap/service.h"
#include "node/cluster/agent.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/volume_keeper.h"
#include "node/web/web_service.h"

namespace cairn::node {

class LdapService final : public NodeService {
 public:
  LdapService(const NodeContext& node, ClusterAgent& cluster, VolumeKeeper& volumes, WebService& web);

  Task<Result<void>> start() override;
  // A frozen directory must not delay the gateways' stop.
  Task<void> drain() override { return service_.stop(); }

  ldap::Service& service() { return service_; }

 private:
  // As s3::LdapLogin, on reactor 0.
  static Task<Result<std::string>> log_in(LdapService* self, ldap::Credentials login, std::string peer);

  Reactor& home_;
  ldap::Service service_;
  admin::LoginLimiter limiter_;
};

}  // namespace cairn::node
