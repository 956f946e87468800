#include "admin/routes/users/remaining_access.h"

#include <fmt/format.h>

#include <set>

#include <string>

#include "admin/auth/token_store.h"
#include "admin/routes/identity_members.h"
#include "client_keys/key_store.h"
#include "ldap/service.h"
#include "object/outside_users.h"

namespace cairn::admin {

JsonTask revoke_created_tokens(const Call& call) {
  std::set<std::string> creators{std::string(kLoginPrefix) + call.name};
  TokenStore token_store(call.api.client, call.within().deadline);
  CO_TRY(const auto all, co_await token_store.list());
  std::vector<TokenRecord> tokens;
  for (const TokenRecord& token : all) {
    if (creators.contains(token.created_by)) tokens.push_back(token);
  }
  add_derived_tokens(tokens, all);
  nlohmann::json warnings = nlohmann::json::array();
  for (const TokenRecord& token : tokens) {
    creators.insert(token.principal.name);
    warnings.push_back(fmt::format("removed token '{}', which derives from this user; replace it where it is in use",
                                   token.principal.name));
  }
  client_keys::KeyStore key_store(call.api.clock, call.api.client, call.client_context());
  CO_TRY(const auto keys, co_await key_store.list());
  for (const client_keys::KeyRecord& key : keys) {
    if (!creators.contains(key.created_by)) continue;
    warnings.push_back(fmt::format(
        "this user has created the client key '{0}', which stays; see 'cairn client-key remove {0}'", key.name));
  }
  CO_TRY(co_await token_store.remove_all(std::move(tokens)));
  co_return warnings;
}

Task<Result<void>> report_namesakes(const Call& call, nlohmann::json& answer) {
  const std::string name = call.name;
  const size_t at = name.rfind('@');
  if (at == std::string::npos) co_return Result<void>();
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  const auto found = catalog->providers().find(name.substr(at + 1));
  if (found == catalog->providers().end()) co_return Result<void>();
  const identity::Provider& provider = *found->second;
  const auto warn = [&](const std::string& text) { answer["warnings"].push_back(text); };

  std::string owner;
  if (call.api.directories != nullptr && provider.kind == identity::ProviderKind::ldap) {
    const Result<object::UserPtr> login = co_await call.api.directories->find_login(name);
    if (login && (*login)->name != name && call.directory().is_active(**login)) {
      owner = (*login)->name;
      answer["logs_in_as"] = owner;
      warn(fmt::format("whoever logs in as '{0}' is the user '{1}', and keeps all access; see 'cairn user disable {1}'",
                       name, owner));
    } else if (!login && login.code() != Errc::not_found) {
      warn(fmt::format("directory '{}' can't confirm now that whoever logs in as '{}' is this user", provider.name,
                       name));
    }
  }
  CO_TRY(const auto users, co_await call.directory().list_users(call.within()));
  for (const object::User& user : users) {
    if (user.name == name && user.disabled_outside)
      warn("its provider had already locked this user out; a person who still has access is another user");
    const auto subject = provider.subject_of(user.outside_id);
    if (!subject || user.disabled || user.disabled_outside || user.name == owner) continue;
    if (user.name == object::outside_name(provider, *subject, name.substr(0, at), true))
      warn(fmt::format("the namesake '{0}' keeps all access; see 'cairn user show {0}'", user.name));
  }
  co_return Result<void>();
}

}  // namespace cairn::admin
