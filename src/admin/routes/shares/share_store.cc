#include "admin/routes/shares/share_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "admin/routing/route.h"
#include "gateway/smb/server.h"

namespace cairn::admin {

json account_json(const smb::Account& account) {
  return {{"user", account.user}, {"uid", account.uid}, {"has_password", !account.nt_hash.empty()}};
}

json smb_status_json(NodeView& node) {
  const smb::Server* server = node.smb();
  const smb::Server::Status status =
      server == nullptr ? smb::Server::Status{smb::Server::State::off} : server->status();
  return {{"state", name_of(status.state)},
          {"address", status.state == smb::Server::State::off ? json() : json(server->address().to_string())},
          {"problem", status.problem.empty() ? json() : json(status.problem)}};
}

smb::ShareCatalog ShareStore::catalog() const { return {*files_, {.deadline = clock_.now() + Call::kTimeout}}; }

Task<Result<smb::Shares>> ShareStore::change(std::function<Result<void>(smb::Shares&)> edit) {
  CO_TRY(smb::Shares changed, co_await catalog().change(std::move(edit)));
  co_await node_.smb()->refresh();
  co_return changed;
}

// A node without an SMB server has none.
Task<Result<smb::Shares>> ShareStore::read_head_if_any() {
  if (node_.smb() == nullptr) co_return smb::Shares();
  co_return co_await catalog().read_head();
}

Task<Result<void>> ShareStore::update_account(std::string user, bool removes) {
  CO_TRY(const json account, co_await describe_account(user));
  if (account.is_null()) co_return co_await update_domain_users();
  // The new revision makes all nodes read the users again.
  CO_TRY(co_await change([&](smb::Shares& all) {
    if (removes) all.remove_account(user);
    return Result<void>();
  }));
  co_return Result<void>{};
}

Task<Result<void>> ShareStore::update_group(identity::Id group, bool removes) {
  // The ACLs in any share may name the group.
  CO_TRY(const smb::Shares head, co_await read_head_if_any());
  if (head.shares.empty()) co_return Result<void>{};
  const auto edit = [&](smb::Shares& all) {
    for (smb::Share& share : all.shares)
      std::erase_if(share.groups, [&](const smb::GroupGrant& grant) { return removes && grant.group == group; });
    return Result<void>();
  };
  CO_TRY(co_await change(edit));
  co_return Result<void>{};
}

Task<Result<std::vector<std::string>>> ShareStore::shares_of_group(identity::Id group) {
  CO_TRY(const smb::Shares all, co_await read_head_if_any());
  std::vector<std::string> names;
  for (const smb::Share& share : all.shares) {
    if (std::ranges::count(share.groups, group, &smb::GroupGrant::group) > 0) names.push_back(share.name);
  }
  co_return names;
}

Task<Result<std::optional<smb::Domain>>> ShareStore::read_domain() {
  CO_TRY(smb::Shares head, co_await read_head_if_any());
  co_return std::move(head.domain);
}

Task<Result<void>> ShareStore::update_domain_users() {
  CO_TRY(const auto domain, co_await read_domain());
  if (domain) CO_TRY(co_await change([](smb::Shares& /*all*/) { return Result<void>(); }));
  co_return Result<void>{};
}

JsonTask ShareStore::describe_account(std::string user) {
  if (node_.smb() == nullptr) co_return json();
  CO_TRY(const auto account, co_await catalog().find_account(std::move(user)));
  co_return account ? account_json(*account) : json();
}

Task<Result<void>> ShareStore::check_has_no_shares(std::string file_system) {
  CO_TRY(const smb::Shares all, co_await read_head_if_any());
  const auto share = std::ranges::find(all.shares, file_system, &smb::Share::file_system);
  if (share == all.shares.end()) co_return Result<void>{};
  co_return Error(Errc::condition_failed,
                  fmt::format("file system '{0}' has the share '{1}'; remove that first with 'cairn share remove {1}'",
                              file_system, share->name));
}

}  // namespace cairn::admin
