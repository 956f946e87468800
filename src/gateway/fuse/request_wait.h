// RequestWait: for how long one of the kernel's requests may wait for the file system.
//
// As with a hard NFS mount, programs wait for a failover or a restart instead of seeing an error, and only a fatal
// signal ends that. FUSE's interrupts come for every signal, which would leave the outcome of a change unknown to a
// program that goes on. So a request that takes long looks at its process instead.
#pragma once

#include "client/client.h"
#include "gateway/fuse/libfuse.h"
#include "reactor/scope.h"

namespace cairn::fuse {

class RequestWait {
 public:
  static constexpr Duration kLimit = seconds(600);

  // It also ends with the scope.
  RequestWait(Scope& requests, fuse_req_t request);
  RequestWait(const RequestWait&) = delete;
  RequestWait& operator=(const RequestWait&) = delete;
  ~RequestWait() { loop_.disarm(timer_); }

  client::CallContext context() { return {.deadline = loop_.now() + kLimit, .cancel = source_}; }

 private:
  static void look(void* self);

  Loop& loop_;
  pid_t thread_;
  CancelSource source_;
  Timer timer_;
  CancelCallback on_unmount_;
};

}  // namespace cairn::fuse
