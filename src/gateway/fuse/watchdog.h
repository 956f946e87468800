// Watchdog: a child process that aborts the FUSE connection if the mount's process is killed.
//
// The kernel does that itself when the last thread has ended. But a thread that sends a notification may be waiting,
// uninterruptibly, for a lock whose holder waits for the mount's reply.
#pragma once

#include <sys/types.h>

#include <string>

#include "base/fd.h"

namespace cairn::fuse {

class Watchdog {
 public:
  // On the main thread, before there are others. It needs root, or /sys/fs/fuse/connections, and otherwise does
  // nothing.
  explicit Watchdog(const std::string& directory);
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;
  ~Watchdog();

  // Once the directory is mounted and served.
  void arm() const;

 private:
  pid_t child_ = -1;
  Fd socket_;
};

}  // namespace cairn::fuse
