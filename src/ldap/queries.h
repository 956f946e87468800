// The searches for users and groups, on a connection of the bind account.
#pragma once

#include <cstdint>
#include <string>

#include "ldap/connection.h"
#include "ldap/listing.h"

namespace cairn::ldap {

// It is complete, or an error.
Task<Result<Listing>> read_listing(Connection& connection, const Settings& settings, int64_t now_unix_ns);

// Binds as the user, and returns its subject. Errors: not_found, unauthenticated, unavailable.
Task<Result<std::string>> verify_password(Connection& connection, const Settings& settings, std::string name,
                                          std::string password, int64_t now_unix_ns);

}  // namespace cairn::ldap
