// SMB's membership in an Active Directory domain. The password of the user who joins is not stored.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/routes/domain/computer_password.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/ldap/ldap_routes.h"
#include "admin/routes/shares/share_store.h"
#include "base/typed_text.h"
#include "gateway/smb/domain/winbind.h"
#include "gateway/smb/server.h"
#include "ldap/service.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxContainerDnBytes = 1024;

Error no_domain_joined() { return {Errc::not_found, "SMB is in no domain; see 'cairn domain join'"}; }

// What the body leaves out is as in `current`.
Result<smb::Domain> requested_domain(const json& body, const smb::Shares& current, const ldap::DomainFacts& facts) {
  smb::Domain domain{.dns_name = facts.dns_name, .workgroup = facts.netbios_name, .sid = facts.sid};
  TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  domain.computer = has_member(body, "name") ? lower_case(name) : current.domain.value_or(smb::Domain()).computer;
  TRY(const uint64_t first_id, number_member(body, "first_id", current.domain_ranges.first_id_for(facts.sid)));
  domain.first_id = static_cast<uint32_t>(std::min<uint64_t>(first_id, UINT32_MAX));
  return domain;
}

JsonTask show_domain(const Call& call) {
  CO_TRY(const auto domain, co_await ShareStore(call).read_domain());
  if (!domain) co_return json{{"joined", false}};
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  const identity::ProviderPtr provider = catalog->provider_with(domain->provider);
  co_return json{{"joined", true},
                 {"directory", provider ? provider->name : ""},
                 {"domain", domain->dns_name},
                 {"workgroup", domain->workgroup},
                 {"sid", domain->sid},
                 {"name", domain->computer},
                 {"first_id", domain->first_id},
                 {"last_id", domain->last_id()},
                 {"joined_unix_ns", domain->joined_unix_ns},
                 {"password_changed_unix_ns", domain->changed_unix_ns},
                 {"smb", smb_status_json(call.api.node)}};
}

JsonTask join_domain(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"directory", "user", "password", "name", "ou", "first_id", "reuse_ids", "replace"}));
  CO_TRY(const std::string directory, text_member(body, "directory", kMaxNameBytes));
  CO_TRY(const ldap::Credentials administrator, ldap_credentials_of(body));
  CO_TRY(const std::string container, text_member(body, "ou", kMaxContainerDnBytes));
  CO_TRY(const bool reuses_ids, flag_member(body, "reuse_ids"));
  CO_TRY(const bool replaces, flag_member(body, "replace"));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::ProviderPtr provider, catalog->find_provider(directory, identity::ProviderKind::ldap));
  CO_TRY(const ldap::Settings settings, ldap::Settings::decode(provider->settings));
  if (!settings.active_directory)
    co_return Error(Errc::invalid_argument, "only a directory that was created with --active-directory can be joined");
  if (call.api.node.smb()->status().state != smb::Server::State::off) CO_TRY(smb::Winbind::check_installed());
  const auto facts = co_await call.api.directories->inspect_domain(settings, "");
  if (!facts) co_return failed_ldap_step(facts.error());

  CO_TRY(smb::Shares trial, co_await ShareStore(call).catalog().read());
  const bool is_member = trial.domain.has_value();
  CO_TRY(smb::Domain domain, requested_domain(body, trial, *facts));
  domain.provider = provider->id;
  domain.user_prefix = provider->outside_id(domain.sid + "-");
  domain.password = ComputerPassword::generate(call.secrets);
  domain.joined_unix_ns = domain.changed_unix_ns = call.api.wall_clock.unix_ns();
  const auto join = [&](smb::Shares& all) {
    if (reuses_ids) all.domain_ranges.assign(domain);
    return all.join(domain);
  };
  // A request that is refused must leave the domain as it is.
  CO_TRY(join(trial));
  const ldap::ComputerAccount account{domain.computer, domain.password, container, replaces || is_member};
  const Result<void> written = co_await call.api.directories->join_domain(settings, *facts, administrator, account);
  if (!written) co_return failed_ldap_step(written.error());
  auto stored = co_await ShareStore(call).change(join);
  if (!stored) {
    co_return std::move(stored).error().with_context(
        "the computer account has a new password, which may not have been stored; join again with --replace");
  }
  co_return co_await show_domain(call);
}

JsonTask test_domain(const Call& call) {
  CO_TRY(const auto domain, co_await ShareStore(call).read_domain());
  if (!domain) co_return no_domain_joined();
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  const identity::ProviderPtr provider = catalog->provider_with(domain->provider);
  if (!provider || provider->disabled)
    co_return Error(Errc::condition_failed, "step 'directory': it is disabled or removed; see 'cairn ldap list'");
  CO_TRY(const ldap::Settings settings, ldap::Settings::decode(provider->settings));
  const auto facts = co_await call.api.directories->inspect_domain(settings, domain->computer);
  if (!facts) co_return failed_ldap_step(facts.error());
  const smb::Server::Status status = call.api.node.smb()->status();
  if (status.state != smb::Server::State::serving) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("step 'samba': its state on this node is '{}': {}", smb::name_of(status.state),
                    status.problem.empty() ? "the last step needs a node that serves a share" : status.problem));
  }
  if (status.controller != smb::ControllerState::reached)
    co_return Error(Errc::condition_failed, fmt::format("step 'netlogon': {}", smb::kControllerAdvice));
  co_return co_await show_domain(call);
}

JsonTask leave_domain(const Call& call) {
  CO_TRY(const auto domain, co_await ShareStore(call).read_domain());
  if (!domain) co_return no_domain_joined();
  const auto forget = [](smb::Shares& all) {
    all.domain.reset();
    return Result<void>();
  };
  CO_TRY(co_await ShareStore(call).change(forget));
  co_return json{{"deleted", domain->computer}};
}

}  // namespace

std::vector<Route> domain_routes() {
  return {
      {"GET", "/v1/domain", kViewers, &show_domain},
      {"DELETE", "/v1/domain", kAdministrators, &leave_domain},
      {"POST", "/v1/domain/join", kAdministrators, &join_domain, Input::body},
      {"POST", "/v1/domain/test", kAdministrators, &test_domain},
  };
}

}  // namespace cairn::admin
