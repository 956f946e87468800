// ClusterLock: the lock that lets only one node lead CTDB, so that a partition can't yield two sets of share modes.
//
// It is a byte-range lock in a file system that has no name. Its session has a shorter lease than a mount's, since all
// SMB clients wait while a dead node holds it, and its holder learns when it is lost, which one of fcntl would not.
#pragma once

#include "file/client/file_client.h"

namespace cairn::smb {

class ClusterLock {
 public:
  // `files` outlives it.
  ClusterLock(file::FileClient& files, Id128 cluster);

  // Status::locked: another node has it.
  Task<file::Status> take(client::CallContext context);
  // After take(): until the token is cancelled, or just before the lock could be lost.
  Task<void> hold(CancelToken cancel);
  // Also after a failed take().
  Task<void> release();

 private:
  Task<file::Reply> call(file::Node node, file::Operation operation, client::CallContext context);

  file::FileClient& files_;
  const Id128 file_system_;
  const Id128 session_;
  Time renewed_{};  // when the last renewal that succeeded was sent
};

}  // namespace cairn::smb
