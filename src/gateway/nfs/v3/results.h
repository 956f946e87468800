// The replies of NFSv3's procedures.
#pragma once

#include <cstdint>

#include "gateway/nfs/export_table.h"
#include "gateway/nfs/v3/arguments.h"

namespace cairn::nfs::v3 {

struct Success {
  const Arguments& arguments;
  const Grant& grant;
  file::Node node;   // of the arguments' handle
  file::Node other;  // of their other handle
  const file::Reply& reply;
};

// Appends to the call's reply. A READ's data is in the call.
void write_success(RpcCall& call, const Success& success);
void write_failure(RpcCall& call, uint32_t status);

}  // namespace cairn::nfs::v3
