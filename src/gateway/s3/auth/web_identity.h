// AssumeRoleWithWebIdentity. The request needs no signature: an identity provider's token proves who sends it.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

Answer assume_role_with_web_identity(Call& call);

}  // namespace cairn::s3
