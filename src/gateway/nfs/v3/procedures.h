// Procedures: serves the calls of NFS version 3 and NFSACL.
#pragma once

#include <array>

#include "base/metrics.h"
#include "gateway/nfs/export_table.h"
#include "gateway/nfs/io_metrics.h"
#include "gateway/nfs/v3/acl.h"
#include "gateway/nfs/v3/arguments.h"
#include "gateway/nfs/v3/wire.h"

namespace cairn::nfs::v3 {

class Procedures {
 public:
  Procedures(file::FileClient& files, ExportTable& exports, Registry& registry);

  // Leaves the reply in the call.
  Task<void> serve(RpcCall& call);

 private:
  Task<uint32_t> execute(RpcCall& call, const Arguments& arguments);
  // Errors: stale, cross_device, read_only.
  file::FsResult<file::Request> make_request(const RpcCall& call, const Arguments& arguments, const Grant& grant,
                                             const Handle& handle, const std::optional<Handle>& other);

  file::FileClient& files_;
  ExportTable& exports_;
  std::array<Counter*, kProcedures + kAclProcedures - 1> calls_{};  // one for both NULL procedures
  Counter& failures_;
  IoMetrics io_;
};

}  // namespace cairn::nfs::v3
