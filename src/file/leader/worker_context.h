// WorkerContext: what the parts of one Worker share, and all that they may use of its namespace.
#pragma once

#include <cstdint>

#include "client/outages.h"
#include "file/leader/namespace.h"

namespace cairn::file {

// One worker of each runs, so that what clients wait for never stands behind the freeing of space.
enum class WorkerRole : uint8_t {
  urgent,   // deferred changes, leases, truncations
  reclaim,  // removed files, snapshots and file systems
};

struct WorkerContext {
  WorkerContext(Namespace& space, WorkerRole own_role);

  // Commits all changes so far, since scans see only what is committed.
  Task<Result<void>> confirm();
  Task<Result<void>> transact(Namespace::Body body);

  const WorkerRole role;
  Loop& loop;
  client::Client& client;
  const RecordStore& store;
  LeaderState& state;
  const uint64_t loss;  // of the group, when the namespace was opened
  const CancelToken cancel;
  client::Outages outages{loop, client};
  bool has_jobs = false;  // or chunks to delete, so another pass must follow

 private:
  Namespace& space_;
};

}  // namespace cairn::file
