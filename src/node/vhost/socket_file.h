// SocketFile: the daemon's Unix socket, and the lock on PATH.lock that makes it the only daemon there. The lock file
// stays, so that a successor is recognized by it.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "base/fd.h"
#include "base/id.h"
#include "base/status.h"

namespace cairn::node {

class SocketFile {
 public:
  SocketFile() = default;
  SocketFile(const SocketFile&) = delete;
  SocketFile& operator=(const SocketFile&) = delete;
  ~SocketFile() { withdraw(); }

  // Takes the lock, and removes a socket on which nobody listens. `group`, if not empty, may connect besides the owner.
  Result<void> claim(const std::string& path, const std::string& group);
  // Absolute.
  const std::string& path() const { return path_; }
  // Its first 8 bytes are the caller's.
  int lock_file() const { return lock_.get(); }
  // The same for all holders of this lock who serve this volume, and for no other process on any machine.
  Result<Id128> identity(Id128 volume) const;
  // The volume that the last daemon served, if it was given the same name and the machine has not rebooted since.
  std::optional<Id128> last_volume(const std::string& name) const;
  Result<void> store_volume(const std::string& name, Id128 volume) const;
  // The socket appears only now.
  Result<int> listen();
  // Nobody can connect any more. The descriptor stays open.
  void withdraw();

 private:
  Result<void> remove_stale_socket() const;

  std::string path_;
  std::optional<gid_t> group_;
  Fd lock_;
  Fd listener_;
  bool is_withdrawn_ = false;
};

}  // namespace cairn::node
