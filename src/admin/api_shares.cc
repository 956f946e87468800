// SMB shares, their users, and the passwords of those.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <utility>
#include <vector>

#include "admin/requests/page.h"
#include "admin/share_routes.h"
#include "base/printable.h"
#include "file/catalog.h"
#include "gateway/smb/server.h"
#include "gateway/smb/share_catalog.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr std::array<std::string_view, 3> kRoleNames = {"read-only", "read-write", "admin"};

smb::ShareCatalog shares_of(const ObjectCall& call) {
  return {*call.context.files, {.deadline = call.within().deadline}};
}

// Returns when this node's Samba has the change.
Task<Result<smb::Shares>> change_shares(const ObjectCall& call, std::function<Result<void>(smb::Shares&)> edit) {
  CO_TRY(smb::Shares changed, co_await shares_of(call).change(std::move(edit)));
  co_await call.context.node.smb()->refresh();
  co_return changed;
}

json share_json(const smb::Shares& all, const smb::Share& share) {
  json users = json::array();
  for (const smb::Grant& grant : share.grants) {
    const smb::Account* account = all.find_account(grant.user);
    if (account == nullptr) continue;
    users.push_back({{"user", grant.user},
                     {"access", kRoleNames[std::to_underlying(grant.role)]},
                     {"uid", account->uid},
                     {"has_password", !account->nt_hash.empty()}});
  }
  return {{"name", share.name},
          {"file_system", share.file_system},
          {"created_unix_ns", share.created_unix_ns},
          {"profile", share.smb_only ? "smb-only" : "shared"},
          {"encrypt", share.encrypted},
          {"users", std::move(users)}};
}

Result<json> share_with_status(const ObjectCall& call, Result<smb::Shares> all, std::string_view name) {
  if (!all) return all.error();
  TRY(const smb::Share* share, all->find_share(name));
  json answer = share_json(*all, *share);
  answer["smb"] = smb_status_json(call.context.node);
  return answer;
}

json account_json(const smb::Account& account) {
  return {{"user", account.user}, {"uid", account.uid}, {"has_password", !account.nt_hash.empty()}};
}

Task<Result<object::UserPtr>> find_share_user(const ObjectCall& call, std::string name) {
  auto user = co_await call.directory().find_user(name, call.within());
  if (!user) co_return naming("user", name, user.error());
  co_return user;
}

Task<Result<std::vector<object::UserPtr>>> users_member(const ObjectCall& call, const json& body) {
  const json names = body.value("users", json::array());
  if (!names.is_array() || !std::ranges::all_of(names, [](const json& name) { return name.is_string(); }))
    co_return Error(Errc::invalid_argument, "'users' must be a list of names");
  std::vector<object::UserPtr> users;
  for (const json& name : names) {
    CO_TRY(object::check_directory_name("a user", name.get<std::string>()));
    CO_TRY(users.emplace_back(), co_await find_share_user(call, name.get<std::string>()));
  }
  co_return users;
}

Result<void> grant_role(smb::Shares& all, std::string_view share_name, const object::User& user, smb::Role role) {
  TRY(all.ensure_account(user.name, user.id));
  TRY(smb::Share* const share, all.find_share(share_name));
  const auto place = std::ranges::lower_bound(share->grants, user.name, {}, &smb::Grant::user);
  if (place != share->grants.end() && place->user == user.name) {
    place->role = role;
  } else {
    share->grants.insert(place, {user.name, role});
  }
  return {};
}

Task<Result<smb::Share>> new_share(const ObjectCall& call, const json& body) {
  smb::Share share{.created_unix_ns = call.context.wall_clock.unix_ns()};
  CO_TRY(share.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(smb::check_share_name(share.name));
  CO_TRY(share.encrypted, flag_member(body, "encrypt"));
  CO_TRY(const std::string profile, text_member(body, "profile", kMaxNameBytes));
  share.smb_only = profile == "smb-only";
  if (!share.smb_only && !profile.empty() && profile != "shared")
    co_return Error(Errc::invalid_argument, "the profile must be 'shared' or 'smb-only'");
  CO_TRY(share.file_system, text_member(body, "file_system", kMaxNameBytes));
  CO_TRY(const file::FileSystem found,
         co_await file::Catalog(*call.context.files).find(share.file_system, {.deadline = call.within().deadline}));
  share.file_system_id = found.id;
  co_return share;
}

// A node without an SMB server has none.
Task<Result<smb::Shares>> read_shares_if_any(const ObjectCall& call) {
  if (call.context.node.smb() == nullptr) co_return smb::Shares();
  co_return co_await shares_of(call).read();
}

}  // namespace

json smb_status_json(NodeView& node) {
  const smb::Server* server = node.smb();
  const smb::Server::Status status =
      server == nullptr ? smb::Server::Status{smb::Server::State::off} : server->status();
  return {{"state", name_of(status.state)},
          {"address", status.state == smb::Server::State::off ? json() : json(server->address().to_string())},
          {"problem", status.problem.empty() ? json() : json(status.problem)}};
}

JsonTask list_shares(const ObjectCall& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(smb::Shares all, co_await shares_of(call).read());
  json list = json::array();
  page.order(all.shares, &smb::Share::name);
  for (const smb::Share& share : all.shares) {
    if (page.take(share.name)) list.push_back(share_json(all, share));
  }
  json answer = page.answer("shares", std::move(list));
  answer["smb"] = smb_status_json(call.context.node);
  co_return answer;
}

JsonTask show_share(const ObjectCall& call) {
  co_return share_with_status(call, co_await shares_of(call).read(), call.name);
}

JsonTask create_share(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "file_system", "users", "profile", "encrypt"}));
  CO_TRY(const smb::Share share, co_await new_share(call, body));
  CO_TRY(const auto users, co_await users_member(call, body));
  smb::Server& server = *call.context.node.smb();
  CO_TRY(co_await server.check());
  CO_TRY(const uint16_t ctdb_port, server.choose_ctdb_port());
  const auto add = [&](smb::Shares& all) -> Result<void> {
    if (all.shares.empty()) all.ctdb_port = ctdb_port;
    TRY(all.add_share(share));
    for (const object::UserPtr& user : users) TRY(grant_role(all, share.name, *user, smb::Role::read_write));
    return {};
  };
  // A request that is refused must leave the file system as it is.
  CO_TRY(smb::Shares trial, co_await shares_of(call).read());
  CO_TRY(add(trial));
  CO_TRY(co_await shares_of(call).prepare_top_directory(share.file_system_id));
  CO_TRY(smb::Shares all, co_await shares_of(call).change(add));
  if (Result<void> applied = co_await shares_of(call).apply_profile(share.file_system_id); !applied) {
    co_return std::move(applied).error().with_context(
        fmt::format("share '{}' exists, but its profile is not in effect; remove it and create it again", share.name));
  }
  co_await server.refresh();
  co_return share_with_status(call, std::move(all), share.name);
}

JsonTask delete_share(const ObjectCall& call) {
  smb::Share removed;
  CO_TRY(co_await change_shares(call, [&](smb::Shares& all) -> Result<void> {
    TRY(const smb::Share* share, all.find_share(call.name));
    removed = *share;
    std::erase_if(all.shares, [&](const smb::Share& one) { return one.name == removed.name; });
    return {};
  }));
  if (Result<void> applied = co_await shares_of(call).apply_profile(removed.file_system_id); !applied) {
    co_return std::move(applied).error().with_context(
        "the share is gone, but its file system may go on refusing other writers until a share of it is next removed");
  }
  co_return json{{"deleted", removed.name}};
}

JsonTask allow_share_user(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"user", "access"}));
  CO_TRY(std::string name, text_member(body, "user", kMaxNameBytes));
  CO_TRY(const std::string access, text_member(body, "access", kMaxNameBytes));
  const auto* const named = std::ranges::find(kRoleNames, access.empty() ? "read-write" : access);
  if (named == kRoleNames.end())
    co_return Error(Errc::invalid_argument, "the access must be 'read-only', 'read-write' or 'admin'");
  const auto role = static_cast<smb::Role>(named - kRoleNames.begin());
  CO_TRY(const object::UserPtr user, co_await find_share_user(call, std::move(name)));
  const auto edit = [&](smb::Shares& all) { return grant_role(all, call.name, *user, role); };
  co_return share_with_status(call, co_await change_shares(call, edit), call.name);
}

JsonTask revoke_share_user(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"user"}));
  CO_TRY(const std::string name, text_member(body, "user", kMaxNameBytes));
  const auto edit = [&](smb::Shares& all) -> Result<void> {
    TRY(smb::Share* const share, all.find_share(call.name));
    if (std::erase_if(share->grants, [&](const smb::Grant& grant) { return grant.user == name; }) > 0) return {};
    return Error(Errc::not_found, fmt::format("share '{}' has no user '{}'", share->name, printable(name)));
  };
  co_return share_with_status(call, co_await change_shares(call, edit), call.name);
}

JsonTask set_user_password(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"password", "uid"}));
  CO_TRY(const std::string password, text_member(body, "password", Api::kMaxBodyBytes));
  CO_TRY(const std::string hash, smb::nt_hash_of(password));
  CO_TRY(const uint64_t uid, number_member(body, "uid", 0));
  CO_TRY(const object::UserPtr user, co_await find_share_user(call, call.name));
  CO_TRY(const smb::Shares changed, co_await change_shares(call, [&](smb::Shares& all) -> Result<void> {
           TRY(smb::Account* const account, all.ensure_account(user->name, user->id));
           account->nt_hash = hash;
           return has_member(body, "uid") ? all.set_uid(*account, uid) : Result<void>();
         }));
  co_return account_json(*changed.find_account(user->name));
}

// The account stays, since files have its uid.
JsonTask delete_user_password(const ObjectCall& call) {
  CO_TRY(co_await find_share_user(call, call.name));
  CO_TRY(const smb::Shares changed, co_await change_shares(call, [&](smb::Shares& all) -> Result<void> {
           const auto account = std::ranges::find(all.accounts, call.name, &smb::Account::user);
           if (account == all.accounts.end() || account->nt_hash.empty())
             return Error(Errc::not_found, fmt::format("user '{}' has no password", call.name));
           account->nt_hash.clear();
           return {};
         }));
  co_return account_json(*changed.find_account(call.name));
}

Task<Result<void>> update_smb_account(const ObjectCall& call, bool removes) {
  CO_TRY(const smb::Shares before, co_await read_shares_if_any(call));
  if (before.find_account(call.name) == nullptr) co_return Result<void>{};
  // The new revision makes all nodes read the users again.
  CO_TRY(co_await change_shares(call, [&](smb::Shares& all) {
    if (removes) all.remove_account(call.name);
    return Result<void>();
  }));
  co_return Result<void>{};
}

JsonTask smb_account_json(const ObjectCall& call) {
  CO_TRY(const smb::Shares all, co_await read_shares_if_any(call));
  const smb::Account* account = all.find_account(call.name);
  co_return account == nullptr ? json() : account_json(*account);
}

Task<Result<void>> check_has_no_shares(const ObjectCall& call) {
  CO_TRY(const smb::Shares all, co_await read_shares_if_any(call));
  const auto share = std::ranges::find(all.shares, call.name, &smb::Share::file_system);
  if (share == all.shares.end()) co_return Result<void>{};
  co_return Error(Errc::condition_failed,
                  fmt::format("file system '{0}' has the share '{1}'; remove that first with 'cairn share remove {1}'",
                              call.name, share->name));
}

}  // namespace cairn::admin
