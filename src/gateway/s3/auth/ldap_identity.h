// AssumeRoleWithLDAPIdentity, MinIO's action that exchanges a directory's password for temporary credentials.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

Answer assume_role_with_ldap(Call& call);

}  // namespace cairn::s3
