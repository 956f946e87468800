// Remotes: buckets of other S3 servers. Only administrators choose the URLs that a node calls. No response contains a
// secret key, a backup key or a proxy's URL.
#pragma once

#include <vector>

#include "admin/routing/route.h"
#include "backup/backup_manager.h"
#include "remote/registry.h"

namespace cairn::admin {

class RemoteRoutes final : public RouteGroup {
 public:
  // `backups` and `factory` are both null, or neither.
  RemoteRoutes(client::Client& client, object::ObjectStore& objects, backup::BackupManager* backups,
               remote::ClientFactory* factory)
      : registry_(client), objects_(objects), backups_(backups), factory_(factory) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_remotes(const Call& call);
  JsonTask get_remote(const Call& call);
  JsonTask create_remote(const Call& call);
  JsonTask update_remote(const Call& call);
  JsonTask check_remote(const Call& call);
  JsonTask delete_remote(const Call& call);

  // Checks the server, the credentials and the key, and returns the bucket's features.
  JsonTask probe(const Call& call, const remote::Remote& remote, bool create_repository, bool must_write = false);

  remote::Registry registry_;
  object::ObjectStore& objects_;
  backup::BackupManager* backups_;
  remote::ClientFactory* factory_;
};

}  // namespace cairn::admin
