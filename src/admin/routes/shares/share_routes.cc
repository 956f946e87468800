#include "admin/routes/shares/share_routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/auth/password_hasher.h"
#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/object_members.h"
#include "admin/secrets.h"
#include "base/printable.h"
#include "base/time.h"
#include "file/catalog.h"
#include "file/client/file_client.h"
#include "gateway/smb/server.h"
#include "gateway/smb/share_catalog.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

constexpr std::array<std::string_view, 3> kRoleNames = {"read-only", "read-write", "admin"};

json share_json(const smb::Shares& all, const smb::Share& share, const identity::Catalog& catalog) {
  json groups = json::array();
  for (const smb::GroupGrant& grant : share.groups) {
    if (const identity::Group* group = catalog.group_with(grant.group))
      groups.push_back({{"group", group->name}, {"access", kRoleNames[std::to_underlying(grant.role)]}});
  }
  json users = json::array();
  for (const smb::Grant& grant : share.grants) {
    const smb::Account* account = all.find_account(grant.user);
    if (account == nullptr) continue;
    users.push_back({{"user", grant.user},
                     {"access", kRoleNames[std::to_underlying(grant.role)]},
                     {"uid", account->uid},
                     {"has_password", !account->nt_hash.empty()}});
    if (all.domain && all.domain->has_id(account->uid)) users.back()["in_domain"] = true;
  }
  return {{"name", share.name},
          {"file_system", share.file_system},
          {"created_unix_ns", share.created_unix_ns},
          {"profile", share.smb_only ? "smb-only" : "shared"},
          {"acls", share.posix_acls ? "posix" : "windows"},
          {"encrypt", share.encrypted},
          {"groups", std::move(groups)},
          {"users", std::move(users)}};
}

Result<void> grant_role(smb::Shares& all, std::string_view share_name, const object::User& user, smb::Role role) {
  TRY(smb::Account* const account, all.ensure_account(user.name, user.id));
  if (all.domain) account->uid = all.domain->uid_of(user.outside_id).value_or(account->uid);
  TRY(smb::Share* const share, all.find_share(share_name));
  const auto place = std::ranges::lower_bound(share->grants, user.name, {}, &smb::Grant::user);
  if (place != share->grants.end() && place->user == user.name) {
    place->role = role;
  } else {
    share->grants.insert(place, {user.name, role});
  }
  return {};
}

// Returns a warning if one of `groups`, which are the user's, still gives it access.
Result<std::string> revoke_own_grant(smb::Share& share, const std::string& user, const identity::Ids& groups,
                                     const identity::Catalog& catalog) {
  std::optional<smb::Role> widest;
  std::string inherited;
  for (const smb::GroupGrant& grant : share.groups) {
    const identity::Group* const group = catalog.group_with(grant.group);
    if (group == nullptr || !std::ranges::binary_search(groups, grant.group) || (widest && *widest >= grant.role))
      continue;
    widest = grant.role;
    inherited = fmt::format("{} access through group '{}'", kRoleNames[std::to_underlying(grant.role)], group->name);
  }
  const auto own = std::ranges::find(share.grants, user, &smb::Grant::user);
  if (own == share.grants.end()) {
    return Error(Errc::not_found, fmt::format("share '{}' has no user '{}'{}{}", share.name, printable(user),
                                              widest ? ", who has " : "", inherited));
  }
  if (widest && *widest > own->role) {
    return Error(
        Errc::condition_failed,
        fmt::format("without its own entry, user '{}' would get {}; first take it out of the group, or give it "
                    "that access with 'cairn share allow'",
                    user, inherited));
  }
  share.grants.erase(own);
  if (!widest) return std::string();
  return fmt::format("user '{}' still has {}; take it out of the group to end that", user, inherited);
}

Error password_was_reset() {
  return {Errc::condition_failed, "the password has been changed meanwhile; an administrator can set it again"};
}

// Replaces a removed password that was only for logins, so that the next one is too. As in /etc/shadow, it is no hash.
constexpr const char* kRemovedLoginHash = "!";

// `hash`: empty or kRemovedLoginHash removes the login.
Task<Result<void>> set_login_password(const Call& call, object::UserPtr user, std::string hash, bool if_unchanged) {
  const auto edit = [&](object::User& stored) -> Result<void> {
    if (stored.id != user->id) return naming("user", user->name, Error(Errc::not_found));
    if (if_unchanged && stored.password_hash != user->password_hash) return password_was_reset();
    stored.password_hash = hash;
    stored.login_secret = hash.empty() || hash == kRemovedLoginHash ? std::string() : random_secret_key(call.secrets);
    return {};
  };
  CO_TRY(co_await call.directory().update_user(user->name, edit, call.within()));
  co_return Result<void>();
}

Result<void> check_has_local_password(const object::User& user) {
  if (user.outside_id.empty()) return {};
  return Error(Errc::invalid_argument, "this user logs in through an identity provider, and has no password here");
}

JsonTask share_with_status(const Call& call, Result<smb::Shares> all, std::string_view name) {
  if (!all) co_return all.error();
  CO_TRY(const smb::Share* share, all->find_share(name));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  json answer = share_json(*all, *share, *catalog);
  answer["smb"] = smb_status_json(call.api.node);
  co_return answer;
}

// `role`: none revokes.
JsonTask set_group_role(const Call& call, std::string name, std::optional<smb::Role> role) {
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::Group* const group, catalog->find_group(name));
  const auto edit = [&](smb::Shares& all) -> Result<void> {
    TRY(smb::Share* const share, all.find_share(call.name));
    const size_t had =
        std::erase_if(share->groups, [&](const smb::GroupGrant& grant) { return grant.group == group->id; });
    if (role) share->groups.push_back({group->id, *role});
    if (role || had > 0) return {};
    return Error(Errc::not_found, fmt::format("share '{}' has no group '{}'", share->name, name));
  };
  co_return co_await share_with_status(call, co_await ShareStore(call).change(edit), call.name);
}

Task<Result<std::vector<object::UserPtr>>> users_member(const Call& call, const json& body) {
  CO_TRY(const auto names, name_list_member(body, "users"));
  std::vector<object::UserPtr> users;
  for (const std::string& name : names) {
    CO_TRY(object::check_directory_name("a user", name));
    CO_TRY(users.emplace_back(), co_await find_named_user(call, name));
  }
  co_return users;
}

Task<Result<smb::Share>> new_share(const Call& call, const json& body) {
  smb::Share share{.created_unix_ns = call.api.wall_clock.unix_ns()};
  CO_TRY(share.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(smb::check_share_name(share.name));
  CO_TRY(share.encrypted, flag_member(body, "encrypt"));
  CO_TRY(const std::string profile, text_member(body, "profile", kMaxNameBytes));
  share.smb_only = profile == "smb-only";
  if (!share.smb_only && !profile.empty() && profile != "shared")
    co_return Error(Errc::invalid_argument, "the profile must be 'shared' or 'smb-only'");
  CO_TRY(share.file_system, text_member(body, "file_system", kMaxNameBytes));
  CO_TRY(const file::FileSystem found,
         co_await file::Catalog(*call.api.files).find(share.file_system, call.client_context()));
  share.file_system_id = found.id;
  CO_TRY(const std::string acls, text_member(body, "acls", kMaxNameBytes));
  if (!acls.empty() && acls != "posix" && acls != "windows")
    co_return Error(Errc::invalid_argument, "the kind of ACLs must be 'posix' or 'windows'");
  const std::optional<bool> wanted = acls.empty() ? std::nullopt : std::optional(acls == "posix");
  CO_TRY(share.posix_acls, co_await ShareStore(call).catalog().choose_posix_acls(share, wanted));
  co_return share;
}

JsonTask list_shares(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(smb::Shares all, co_await ShareStore(call).catalog().read());
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  page.order(all.shares, &smb::Share::name);
  for (const smb::Share& share : all.shares) {
    if (page.take(share.name)) page.add(share_json(all, share, *catalog));
  }
  json answer = page.answer("shares");
  answer["smb"] = smb_status_json(call.api.node);
  co_return answer;
}

JsonTask show_share(const Call& call) {
  co_return co_await share_with_status(call, co_await ShareStore(call).catalog().read(), call.name);
}

JsonTask create_share(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "file_system", "users", "profile", "encrypt", "acls"}));
  CO_TRY(const smb::Share share, co_await new_share(call, body));
  CO_TRY(const auto users, co_await users_member(call, body));
  smb::Server& server = *call.api.node.smb();
  CO_TRY(co_await server.check());
  CO_TRY(const uint16_t ctdb_port, server.choose_ctdb_port());
  const auto add = [&](smb::Shares& all) -> Result<void> {
    if (all.shares.empty()) all.ctdb_port = ctdb_port;
    TRY(all.add_share(share));
    for (const object::UserPtr& user : users) TRY(grant_role(all, share.name, *user, smb::Role::read_write));
    return {};
  };
  // A request that is refused must leave the file system as it is.
  CO_TRY(smb::Shares trial, co_await ShareStore(call).catalog().read());
  CO_TRY(add(trial));
  CO_TRY(co_await ShareStore(call).catalog().prepare_top_directory(share));
  CO_TRY(smb::Shares all, co_await ShareStore(call).catalog().change(add));
  if (Result<void> applied = co_await ShareStore(call).catalog().apply_profile(share.file_system_id); !applied) {
    co_return std::move(applied).error().with_context(
        fmt::format("share '{}' exists, but its profile is not in effect; remove it and create it again", share.name));
  }
  co_await server.refresh();
  co_return co_await share_with_status(call, std::move(all), share.name);
}

JsonTask delete_share(const Call& call) {
  smb::Share removed;
  CO_TRY(co_await ShareStore(call).change([&](smb::Shares& all) -> Result<void> {
    TRY(const smb::Share* share, all.find_share(call.name));
    removed = *share;
    std::erase_if(all.shares, [&](const smb::Share& one) { return one.name == removed.name; });
    return {};
  }));
  if (Result<void> applied = co_await ShareStore(call).catalog().apply_profile(removed.file_system_id); !applied) {
    co_return std::move(applied).error().with_context(
        "the share is gone, but its file system may go on refusing other writers until a share of it is next removed");
  }
  co_return json{{"deleted", removed.name}};
}

JsonTask allow_share_user(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"user", "group", "access"}));
  CO_TRY(const UserOrGroup grantee, UserOrGroup::parse(body));
  CO_TRY(const std::string access, text_member(body, "access", kMaxNameBytes));
  const auto* const named = std::ranges::find(kRoleNames, access.empty() ? "read-write" : access);
  if (named == kRoleNames.end())
    co_return Error(Errc::invalid_argument, "the access must be 'read-only', 'read-write' or 'admin'");
  const auto role = static_cast<smb::Role>(named - kRoleNames.begin());
  if (grantee.is_group) co_return co_await set_group_role(call, grantee.name, role);
  CO_TRY(const object::UserPtr user, co_await find_named_user(call, grantee.name));
  const auto edit = [&](smb::Shares& all) { return grant_role(all, call.name, *user, role); };
  co_return co_await share_with_status(call, co_await ShareStore(call).change(edit), call.name);
}

JsonTask revoke_share_user(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"user", "group"}));
  CO_TRY(const UserOrGroup grantee, UserOrGroup::parse(body));
  const std::string& name = grantee.name;
  if (grantee.is_group) co_return co_await set_group_role(call, name, std::nullopt);
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  const auto user = co_await call.directory().find_user(name, call.within());
  if (!user && user.code() != Errc::not_found) co_return user.error();
  const identity::Ids groups = user ? (*user)->groups : identity::Ids();
  std::string warning;
  const auto edit = [&](smb::Shares& all) -> Result<void> {
    TRY(smb::Share* const share, all.find_share(call.name));
    TRY(warning, revoke_own_grant(*share, name, groups, *catalog));
    return {};
  };
  auto answer = co_await share_with_status(call, co_await ShareStore(call).change(edit), call.name);
  if (answer && !warning.empty()) (*answer)["warnings"].push_back(warning);
  co_return answer;
}

JsonTask set_user_password(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"password", "uid", "smb"}));
  PasswordChange change;
  CO_TRY(change.password, text_member(body, "password", kMaxBodyBytes));
  CO_TRY(change.for_smb, optional_flag_member(body, "smb"));
  if (has_member(body, "uid")) {
    CO_TRY(change.uid, number_member(body, "uid", 0));
  }
  CO_TRY(change.user, co_await find_named_user(call, call.name));
  co_return co_await store_password(call, std::move(change));
}

// The account stays, since files have its uid.
JsonTask delete_user_password(const Call& call) {
  CO_TRY(const object::UserPtr user, co_await find_named_user(call, call.name));
  CO_TRY(check_has_local_password(*user));
  const bool has_login = !user->login_secret.empty();
  if (has_login) {
    CO_TRY(const json before, co_await ShareStore(call).describe_account(call.name));
    const bool was_for_smb = before.is_object() && before.value("has_password", false);
    CO_TRY(co_await set_login_password(call, user, was_for_smb ? "" : kRemovedLoginHash, false));
  }
  CO_TRY(const smb::Shares changed, co_await ShareStore(call).change([&](smb::Shares& all) -> Result<void> {
    const auto account = std::ranges::find(all.accounts, call.name, &smb::Account::user);
    if (account == all.accounts.end() || (account->nt_hash.empty() && !has_login))
      return Error(Errc::not_found, fmt::format("user '{}' has no password", call.name));
    account->nt_hash.clear();
    return {};
  }));
  co_return account_json(*changed.find_account(call.name));
}

}  // namespace

JsonTask store_password(const Call& call, PasswordChange change) {
  const object::User& user = *change.user;
  CO_TRY(check_has_local_password(user));
  CO_TRY(const std::string nt_hash, smb::nt_hash_of(change.password));
  const bool has_login = call.api.passwords != nullptr && !user.service_account && user.name != access::kAdministrator;
  std::string login_hash;
  if (has_login) {
    CO_TRY(login_hash, co_await call.api.passwords->hash(change.password));
  } else if (!change.for_smb.value_or(true)) {
    co_return Error(Errc::invalid_argument, "this user can't log in, so its password is only for SMB");
  }
  const auto edit = [&](smb::Shares& all) -> Result<void> {
    TRY(smb::Account* const account, all.ensure_account(user.name, user.id));
    const bool had_one = !account->nt_hash.empty();
    if (change.replaces && had_one && account->nt_hash != nt_hash &&
        account->nt_hash != smb::nt_hash_of(*change.replaces).value_or(""))
      return password_was_reset();
    account->nt_hash = change.for_smb.value_or(had_one || user.password_hash.empty()) ? nt_hash : std::string();
    return change.uid ? all.set_uid(*account, *change.uid) : Result<void>();
  };
  CO_TRY(const smb::Shares changed, co_await ShareStore(call).change(edit));
  if (has_login) {
    Result<void> stored = co_await set_login_password(call, change.user, login_hash, change.replaces.has_value());
    if (!stored) co_return std::move(stored).error().with_context("the password may have changed only for SMB");
  }
  co_return account_json(*changed.find_account(user.name));
}

std::vector<Route> share_routes() {
  return {
      {"POST", "/v1/users/{}/password", kAdministrators, &set_user_password, Input::body},
      {"DELETE", "/v1/users/{}/password", kAdministrators, &delete_user_password},
      {"GET", "/v1/shares", kViewers, &list_shares, Input::page},
      {"POST", "/v1/shares", kAdministrators, {&create_share, 201}, Input::body},
      {"GET", "/v1/shares/{}", kViewers, &show_share},
      {"DELETE", "/v1/shares/{}", kAdministrators, &delete_share},
      {"POST", "/v1/shares/{}/allow", kAdministrators, &allow_share_user, Input::body},
      {"POST", "/v1/shares/{}/revoke", kAdministrators, &revoke_share_user, Input::body},
  };
}

}  // namespace cairn::admin
