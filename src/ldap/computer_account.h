// The cluster's computer account in Active Directory. It is written over LDAP, so a join needs no running Samba.
#pragma once

#include <string>

#include "base/status.h"
#include "reactor/task.h"

namespace cairn::ldap {

class Connection;

struct DomainFacts {
  std::string dn{};
  std::string dns_name{};
  std::string netbios_name{};
  std::string sid{};
};

struct ComputerAccount {
  std::string name{};       // letters, digits and hyphens
  std::string password{};   // ASCII
  std::string container{};  // its DN; empty: CN=Computers
  bool may_exist = false;
};

Task<Result<DomainFacts>> read_domain(Connection& connection);
// Whether this machine's DNS knows the domain's controllers, as Samba needs it. Blocks.
Result<void> check_domain_dns(const std::string& dns_name);
// Creates the account, or sets its password. The connection needs the right to. Errors: also already_exists.
Task<Result<void>> write_computer(Connection& connection, const DomainFacts& domain, const ComputerAccount& account);
// Binds as the computer. It also succeeds if the account has the password `to` already.
Task<Result<void>> swap_computer_password(Connection& connection, std::string name, std::string from, std::string to);
// That it exists and is enabled.
Task<Result<void>> check_computer(Connection& connection, const DomainFacts& domain, std::string name);

}  // namespace cairn::ldap
