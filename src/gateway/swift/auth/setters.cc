#include "gateway/swift/auth/setters.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "base/hex.h"
#include "base/sha256.h"
#include "object/credential_epoch.h"

namespace cairn::swift {
namespace {

bool is_link_key(std::string_view name) {
  return name.ends_with("-meta-temp-url-key") || name.ends_with("-meta-temp-url-key-2");
}

bool has_all_rights_of(const access::Principal& who, std::string_view user) {
  return who.user == user && !who.restricted && !who.key_policy;
}

// A Keystone project may have no user.
Task<Outcome<object::HeaderSetter>> user_as_setter(Call& call, std::string name, std::string access_key = {}) {
  const auto user = co_await call.requester.load_account(name);
  if (!user && user.code() != Errc::not_found) co_return call.failure(user.error());
  std::string epoch = user ? object::credential_epoch(**user) : std::string();
  if (!access_key.empty()) {
    const auto key = co_await call.store().get_access_key(access_key, call.requester.context());
    if (!key) co_return key.code() == Errc::not_found ? Failure{401} : call.failure(key.error());
    epoch += " " + key->secret_key;  // A later access key may have the same id.
  }
  co_return object::HeaderSetter{.user = std::move(name),
                                 .user_id = user ? (*user)->id : Id128(),
                                 .epoch = to_hex(sha256(epoch)),
                                 .access_key = std::move(access_key)};
}

Task<Outcome<object::HeaderSetter>> requester_as_setter(Call& call) {
  const access::Principal& who = call.requester.principal();
  // The administrator acts for the owner, who may then read the key.
  if (has_all_rights_of(who, call.account) || has_all_rights_of(who, access::kAdministrator))
    co_return co_await user_as_setter(call, call.account);
  CO_TRY(object::HeaderSetter setter, co_await user_as_setter(call, who.user, call.access_key));
  setter.restricted = who.restricted;
  setter.groups = who.groups;
  co_return setter;
}

// Swift defines an account's administrator as the owner's equal, who reads its keys.
bool is_equal_of_owner(const Call& call) {
  const access::Principal& who = call.requester.principal();
  return call.owner && !who.has_user_policy() && !who.key_policy &&
         call.owner->account_acl.level_of(who.groups) >= access::action_info(access::Action::administer).level;
}

Task<Result<access::Principal>> current_rights_of(Call& call, const object::HeaderSetter& setter) {
  const object::CallContext context = call.requester.context();
  if (!setter.access_key.empty()) {
    CO_TRY(const auto key, co_await call.store().get_access_key(setter.access_key, context));
    if (key.user != setter.user || key.user_id != setter.user_id) co_return Error(Errc::unauthenticated, "user");
    co_return co_await objects::principal_of_key(call.store(), key, context);
  }
  std::optional<Id128> id;
  if (!setter.user_id.is_zero()) id = setter.user_id;
  auto principal = co_await objects::principal_of_user(call.store(), setter.user, id, context);
  if (!id && setter.restricted && principal.code() == Errc::unauthenticated)
    principal = access::Principal{.user = setter.user};
  if (principal && !setter.groups.empty()) {
    principal->restricted = setter.restricted;
    principal->groups = setter.groups;
  }
  co_return principal;
}

}  // namespace

Task<Outcome<object::HeaderSetters>> setters_of_changes(Call& call, const HeaderMap& changes) {
  object::HeaderSetters setters;
  for (const auto& [name, value] : changes) {
    const bool lends_rights = is_link_key(name) || name == "x-versions-location" || name == "x-history-location";
    if (!lends_rights || value.empty()) continue;
    CO_TRY(setters[name], co_await requester_as_setter(call));
  }
  co_return setters;
}

void apply_setters(object::HeaderSetters& stored, const HeaderMap& changes, const object::HeaderSetters& setters) {
  for (const auto& change : changes) stored.erase(change.first);
  stored.insert(setters.begin(), setters.end());
}

Task<Outcome<access::Principal>> principal_of_setter(Call& call, std::string header, object::HeaderSetter setter) {
  auto principal = co_await current_rights_of(call, setter);
  if (principal.code() == Errc::not_found || principal.code() == Errc::permission_denied) co_return Failure{401};
  if (!principal) co_return call.failure(principal.error());
  if (is_link_key(header)) {
    CO_TRY(const object::HeaderSetter now, co_await user_as_setter(call, setter.user, setter.access_key));
    if (now.epoch != setter.epoch) co_return Failure{401};
  }
  co_return *std::move(principal);
}

Task<Outcome<HeaderMap>> without_keys_of_others(Call& call, HeaderMap headers, const object::HeaderSetters& setters) {
  const auto is_key = [](const auto& header) { return is_link_key(header.first); };
  if (std::ranges::none_of(headers, is_key)) co_return headers;
  if (has_all_rights_of(call.requester.principal(), access::kAdministrator)) co_return headers;
  if (call.requester.principal().is_anonymous()) {
    std::erase_if(headers, is_key);
    co_return headers;
  }
  CO_TRY(const object::HeaderSetter reader, co_await requester_as_setter(call));
  CO_TRY(const object::HeaderSetter owner, co_await user_as_setter(call, call.account));
  std::erase_if(headers, [&](const auto& header) {
    const auto found = setters.find(header.first);
    // Clients of earlier releases read this key, and would replace it if it were hidden.
    if (found == setters.end()) return false;
    const object::HeaderSetter& setter = found->second;
    return is_key(header) && setter != reader && (setter != owner || !is_equal_of_owner(call));
  });
  co_return headers;
}

}  // namespace cairn::swift
