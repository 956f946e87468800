#include "ldap/computer_account.h"

#include <fmt/format.h>
#include <resolv.h>

#include <array>
#include <utility>

#include "base/decimal.h"
#include "base/printable.h"
#include "base/typed_text.h"
#include "ldap/connection.h"

namespace cairn::ldap {
namespace {

constexpr uint64_t kWorkstationFlag = 0x1000;
constexpr uint64_t kReadOnlyControllerFlag = 0x4000000;
constexpr const char* kAesEncryptionTypes = "24";

Search computer_search(const DomainFacts& domain, const std::string& name) {
  return {"account",
          domain.dn,
          fmt::format("(sAMAccountName={}$)", escape_filter(name)),
          {"cn", "userAccountControl", "dNSHostName"}};
}

// MS-ADTS 3.1.1.3.1.5.1: in quotation marks, as UTF-16.
std::string unicode_password(const std::string& password) {
  std::string wide;
  for (const char c : '"' + password + '"') wide.append({c, '\0'});
  return wide;
}

}  // namespace

Task<Result<DomainFacts>> read_domain(Connection& connection) {
  Search query{"domain", "", "", {"defaultNamingContext", "configurationNamingContext"}};
  CO_TRY(const Entry root, co_await connection.find(query));
  const std::string dn = root.value("defaultNamingContext");
  query = {"domain", dn, "", {"objectSid"}};
  CO_TRY(const Entry head, co_await connection.find(query));
  query = {"domain",
           "CN=Partitions," + root.value("configurationNamingContext"),
           fmt::format("(nCName={})", escape_filter(dn)),
           {"dnsRoot", "nETBIOSName"}};
  CO_TRY(const Entry names, co_await connection.find(query));
  co_return DomainFacts{dn, lower_case(names.value("dnsRoot")), names.value("nETBIOSName"), head.subject(true)};
}

Result<void> check_domain_dns(const std::string& dns_name) {
  const std::string record = "_ldap._tcp.dc._msdcs." + dns_name;
  std::array<unsigned char, 4096> response{};
  if (::res_query(record.c_str(), ns_c_in, ns_t_srv, response.data(), static_cast<int>(response.size())) > 0) return {};
  return Error(Errc::unavailable, fmt::format("step 'dns': this node finds no SRV record {}; name the domain's DNS "
                                              "servers in /etc/resolv.conf of each node",
                                              printable(record)));
}

Task<Result<void>> write_computer(Connection& connection, const DomainFacts& domain, const ComputerAccount& account) {
  const Result<Entry> old = co_await connection.find(computer_search(domain, account.name));
  if (!old && old.code() != Errc::not_found) co_return old.error();
  Entry entry;
  if (old) {
    const uint64_t flags = parse_decimal(old->value("userAccountControl")).value_or(0);
    const bool is_member = (flags & (kWorkstationFlag | kReadOnlyControllerFlag)) == kWorkstationFlag;
    if (!is_member || !account.may_exist) {
      co_return Error(Errc::already_exists,
                      fmt::format("step 'account': {} exists; choose another name{}", printable(old->dn),
                                  is_member ? ", or pass --replace, which locks out any machine that uses it" : ""));
    }
    if (!account.container.empty())
      co_return Error(Errc::invalid_argument,
                      fmt::format("{} exists, and is not moved; omit --ou", printable(old->dn)));
    entry.dn = old->dn;
  } else {
    entry.dn = fmt::format("CN={},{}", account.name,
                           account.container.empty() ? "CN=Computers," + domain.dn : account.container);
    entry.attributes["objectClass"] = {"computer"};
    entry.attributes["sAMAccountName"] = {account.name + "$"};
  }
  // Service names that an administrator has added stay.
  if (!old || old->value("dNSHostName").empty()) {
    const std::string host = fmt::format("{}.{}", lower_case(account.name), domain.dns_name);
    entry.attributes["dNSHostName"] = {host};
    entry.attributes["servicePrincipalName"] = {"HOST/" + account.name, "HOST/" + host};
  }
  entry.attributes["userAccountControl"] = {std::to_string(kWorkstationFlag)};
  entry.attributes["msDS-SupportedEncryptionTypes"] = {kAesEncryptionTypes};
  entry.attributes["unicodePwd"] = {unicode_password(account.password)};
  co_return co_await connection.write("account", std::move(entry), !old);
}

Task<Result<void>> swap_computer_password(Connection& connection, std::string name, std::string from, std::string to) {
  CO_TRY(const DomainFacts domain, co_await read_domain(connection));
  CO_TRY(const Entry entry, co_await connection.find(computer_search(domain, name)));
  const std::string login = fmt::format("{}\\{}$", domain.netbios_name, name);
  Result<void> changed = co_await connection.bind("account", login, from);
  if (changed) {
    changed =
        co_await connection.swap_value("account", entry.dn, "unicodePwd", unicode_password(from), unicode_password(to));
  }
  if (changed) co_return changed;
  const Result<void> has_it = co_await connection.bind("account", login, to);
  if (has_it) co_return Result<void>();
  co_return changed;
}

Task<Result<void>> check_computer(Connection& connection, const DomainFacts& domain, std::string name) {
  CO_TRY(const Entry entry, co_await connection.find(computer_search(domain, name)));
  if (!entry.is_disabled(0)) co_return Result<void>();
  co_return Error(Errc::unavailable, fmt::format("step 'account': {} is disabled; join again", printable(entry.dn)));
}

}  // namespace cairn::ldap
