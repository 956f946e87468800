// The commands for groups, named policies, identity providers, credentials, the audit log and a user's own account.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_group_commands(CLI::App& app, Action& chosen);
void add_named_policy_commands(CLI::App& app, Action& chosen);
void add_ldap_commands(CLI::App& app, Action& chosen);
void add_domain_commands(CLI::App& app, Action& chosen);
void add_oidc_commands(CLI::App& app, Action& chosen);
// The named tokens of the admin API.
void add_token_commands(CLI::App& app, Action& chosen);
// The keys of mounts and hypervisors.
void add_client_key_commands(CLI::App& app, Action& chosen);
// Reads the audit log of all nodes.
void add_audit_command(CLI::App& app, Action& chosen);
// "login" and "self".
void add_self_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
