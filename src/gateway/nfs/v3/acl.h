// NFSACL version 3, the program by which NFSv3 clients read and set POSIX ACLs.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "gateway/nfs/v3/results.h"

namespace cairn::nfs::v3 {

inline constexpr uint32_t kSetAcl = 2;
inline constexpr uint32_t kAclProcedures = 3;

// Arguments::count says which parts a GETACL wants. The leader checks the ACLs. None: the arguments are malformed.
std::optional<Arguments> read_acl_arguments(uint32_t procedure, std::string_view bytes);
void write_acl_success(RpcCall& call, const Success& done);

}  // namespace cairn::nfs::v3
