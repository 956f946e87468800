// The commands for groups, named policies and a user's own account.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_group_commands(CLI::App& app, Action& chosen);
void add_named_policy_commands(CLI::App& app, Action& chosen);
void add_ldap_commands(CLI::App& app, Action& chosen);
void add_domain_commands(CLI::App& app, Action& chosen);
void add_oidc_commands(CLI::App& app, Action& chosen);
// "login" and "self".
void add_self_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
