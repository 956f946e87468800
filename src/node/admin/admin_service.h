// AdminService: the admin API and the console, on reactor 0. It responds while the gateways drain, so that load
// balancers see the node as not ready.
#pragma once

#include "admin/api.h"
#include "admin/auth/password_hasher.h"
#include "admin/console/console.h"
#include "admin/http_handler.h"
#include "node/admin/admin_relay.h"
#include "node/admin/admin_view.h"
#include "node/backup/backup_service.h"
#include "node/file/nfs_service.h"
#include "node/file/smb_service.h"
#include "node/network/front.h"
#include "node/rotation/node_secrets.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/volume_keeper.h"
#include "node/web/web_service.h"
#include "reactor/scope.h"

namespace cairn::node {

class AdminService final : public NodeService {
 public:
  struct Context {
    const NodeContext& node;
    const Settings& settings;
    Time started;  // of the process
    Address address;
    DeviceKeeper& devices;
    ClusterAgent& cluster;
    VolumeKeeper& volumes;
    WebService& web;
    NfsService& nfs;
    SmbService& smb;
    BackupService& backups;
    admin::Monitor& monitor;
    NodeSecrets& secrets;
    admin::KeyRotator& rotator;
    admin::AuditSource& audit;
    ldap::Service& directories;
  };
  explicit AdminService(const Context& context) : AdminService(context, context.node, context.node.parts.first()) {}

  Task<Result<void>> start() override;
  Task<void> drain() override;
  Task<void> stop() override;

 private:
  AdminService(const Context& context, const NodeContext& node, Part& part);
  Task<void> cancel_requests_after_timeout();

  const NodeContext& node_;
  const Address address_;
  Scope stopping_{node_.home()};  // its token is that of the requests
  AdminView view_;
  AdminRelay relay_;
  admin::PasswordHasher passwords_;
  const admin::Api::Context api_context_;
  admin::Api api_;
  admin::Console console_;
  admin::HttpHandler handler_;
  Front<http::Server> front_;
  std::unique_ptr<backup::Driver> configuration_;
  std::unique_ptr<backup::ClusterRestorer> restorer_;
};

}  // namespace cairn::node
