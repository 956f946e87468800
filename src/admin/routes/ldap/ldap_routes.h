// LDAP directories. Settings are stored only after they have passed the test. No response has the bind password.
#pragma once

#include "ldap/service.h"

namespace cairn::admin {

// A directory's error as a response, in which `unauthenticated` would be about the caller's token.
Error failed_ldap_step(const Error& error);
// The members "user" and "password".
Result<ldap::Credentials> ldap_credentials_of(const nlohmann::json& body);

}  // namespace cairn::admin
