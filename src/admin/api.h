// The admin API, version 1. Api connects its parts. docs/reference/admin-api.md describes it for those who call it.
//
// One instance per node, on the reactor that has the admin listener.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "admin/message.h"
#include "admin/node_forwarder.h"
#include "admin/node_view.h"
#include "admin/volume_forwarder.h"
#include "base/rng.h"
#include "base/time.h"
#include "client/client.h"
#include "object/object_store.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::backup {
class BackupManager;
}

namespace cairn::remote {
class ClientFactory;
}

namespace cairn::ldap {
class Service;
}

namespace cairn::file {
class FileClient;
}

namespace cairn::oidc {
class Federation;
}

namespace cairn::admin {

class AuditSource;
class Authenticator;
class Dispatcher;
class FanOut;
class KeyRotator;
class Monitor;
class PasswordHasher;
class RouteTable;
struct Route;
struct Services;

class Api {
 public:
  struct Context {
    NodeView& node;
    object::ObjectStore& objects;
    Loop& clock;
    const WallClock& wall_clock;
    Rng& rng;
    client::Client& client;
    VolumeForwarder* forwarder = nullptr;  // null: a single node
    file::FileClient* files = nullptr;
    std::function<std::string()> nfs_address{};  // empty: this node serves no NFS
    // An error says why this node could not serve it.
    std::function<Task<Result<void>>(Address)> check_floating_address{};
    NodeForwarder* nodes = nullptr;
    Monitor* monitor = nullptr;
    CancelToken cancel{};  // ends the requests that wait for a group
    backup::BackupManager* backups = nullptr;
    remote::ClientFactory* remotes = nullptr;
    KeyRotator* rotator = nullptr;
    AuditSource* audit = nullptr;
    ldap::Service* directories = nullptr;
    oidc::Federation* federation = nullptr;
    PasswordHasher* passwords = nullptr;  // null: no local user has a login
  };

  // Every path under /v1 asks for a bearer token: `admin_token`, or a named one whose role the route allows.
  Api(Context context, std::string admin_token);
  ~Api();

  Task<Response> handle(Request request);
  // Errors: as Authenticator::authenticate().
  Task<Result<Principal>> authenticate(std::string token);
  // Returns a token. Errors: as UserLogins::log_in().
  Task<Result<std::string>> log_in(std::string user, std::string password);
  // The other end of VolumeForwarder::forward() and NodeForwarder::forward().
  Task<std::string> answer_forwarded(std::string bytes);

  // See Authenticator::set_admin_tokens().
  void set_admin_tokens(std::string own, std::string other);

  std::span<const Route> routes() const;

 private:
  // Pointers, so that other modules don't compile these classes' headers.
  std::unique_ptr<Authenticator> authenticator_;
  std::unique_ptr<RouteTable> routes_;
  std::unique_ptr<FanOut> fan_out_;
  std::unique_ptr<Services> services_;
  std::unique_ptr<Dispatcher> dispatcher_;
};

}  // namespace cairn::admin
