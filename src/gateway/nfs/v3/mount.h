// The MOUNT protocol, version 3 (RFC 1813 appendix I). It keeps no list of clients.
#pragma once

#include "gateway/nfs/export_table.h"

namespace cairn::nfs::v3 {

// Leaves the reply in the call.
Task<void> serve_mount(RpcCall& call, file::FileClient& files, ExportTable& exports);

}  // namespace cairn::nfs::v3
