// The node's services, with the timeout and cancellation of a job's calls.
#pragma once

#include <functional>

#include "base/rng.h"
#include "base/time.h"
#include "block/volume_manager.h"
#include "client/client.h"
#include "cluster/health.h"
#include "object/object_store.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::backup {
class BackupManager;
}

namespace cairn::file {
class FileClient;
}

namespace cairn::smb {
class Server;
}

namespace cairn::restore {

struct Services {
  static constexpr Duration kCallTimeout = seconds(30);

  Loop& clock;
  const WallClock& wall_clock;
  Rng& rng;
  client::Client& client;
  object::ObjectStore& objects;
  block::VolumeManager& volumes;
  std::function<Task<cluster::Health>()> health{};
  file::FileClient* files = nullptr;         // null: no file systems
  smb::Server* smb = nullptr;                // null: no shares
  backup::BackupManager* backups = nullptr;  // null: no schedules
  CancelToken cancel{};

  Services for_job(CancelToken job) const {
    Services services = *this;
    services.cancel = job;
    return services;
  }
  client::CallContext call() const { return {.deadline = clock.now() + kCallTimeout, .cancel = cancel}; }
  object::CallContext object_call(Id128 bucket = {}) const {
    return {.deadline = clock.now() + kCallTimeout, .cancel = cancel, .bucket = bucket};
  }
};

}  // namespace cairn::restore
