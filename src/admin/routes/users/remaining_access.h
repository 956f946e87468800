// The access that outlasts a disabled or removed user, of which the administrator must be told.
#pragma once

#include <nlohmann/json.hpp>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "object/directory.h"
#include "reactor/loop.h"

namespace cairn::ldap {
class Service;
}  // namespace cairn::ldap

namespace cairn::admin {

// Removes the tokens that derive from the call's user. Returns warnings that name them, and the client keys that the
// user or they have created. Those stay, because other machines' mounts depend on them.
JsonTask revoke_created_tokens(const Call& call);

// A person's user may have another name than its login. Adds to the answer's "warnings", and sets "logs_in_as" if a
// directory admits the call's name as another user. `directories` may be null.
Task<Result<void>> report_namesakes(const Call& call, nlohmann::json& answer);

}  // namespace cairn::admin
