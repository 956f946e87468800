// The handlers for named tokens. A token's text leaves the node only in the response to its creation.
#pragma once

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask list_tokens(const ObjectCall& call);
JsonTask create_token(const ObjectCall& call);
JsonTask recall_token(const ObjectCall& call);
JsonTask show_token(const ObjectCall& call);
JsonTask delete_token(const ObjectCall& call);
JsonTask show_identity(const ObjectCall& call);

}  // namespace cairn::admin
