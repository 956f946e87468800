// Service: the lock manager and the status monitor of NFSv3, on one reactor. See docs/design/files.md.
#pragma once

#include <cstdint>
#include <memory>

#include "gateway/nfs/export_table.h"
#include "gateway/nfs/nlm/monitor.h"
#include "gateway/nfs/nlm/waiters.h"

namespace cairn::nfs::nlm {

class Service {
 public:
  // All outlive the service.
  Service(Reactor& reactor, file::FileClient& files, ExportTable& exports, Registry& registry, Alarms& alarms,
          Duration idle_time, ReleasePolicy policy);

  static bool serves(uint32_t program) { return program == kLockProgram || program == kStatusProgram; }
  // Leaves the reply in the call.
  Task<void> serve(RpcCall& call);
  void start_polling() { monitor_.start_polling(); }
  // When no call is in flight any more. The locks stay.
  Task<void> stop();

 private:
  Task<void> serve_status(RpcCall& call);
  Task<void> serve_restart(RpcCall& call);
  Task<void> serve_lock(RpcCall& call);
  Task<file::FsResult<Verdict>> execute(RpcCall& call, const Arguments& arguments);
  Task<file::FsResult<Grant>> admit(RpcCall& call, const Handle& handle, bool writes, bool from_cache);
  // Sets the lock's session.
  Task<file::FsResult<file::Reply>> ask_leader(RpcCall& call, const Arguments& arguments, const Handle& handle,
                                               file::Lock& lock);
  client::CallContext context_of(const RpcCall& call) const;

  file::FileClient& files_;
  ExportTable& exports_;
  Callbacks callbacks_;
  Monitor monitor_;
  SharedEntries<Owner> owners_;
  Waiters waiters_;
  Counter& calls_;
};

}  // namespace cairn::nfs::nlm
