#include "gateway/smb/unix_groups.h"

#include <fmt/format.h>

#include <algorithm>

#include "gateway/smb/share_catalog.h"
#include "reactor/deadline.h"

namespace cairn::smb {

Result<uint32_t> checked_gid(uint64_t gid) {
  if (gid <= kMaxUid && gid != kUsersGid && gid != kNobodyUid) return static_cast<uint32_t>(gid);
  return Error(Errc::invalid_argument,
               fmt::format("a gid must be at most {}, and neither {} (all SMB users) nor {} (nobody)", kMaxUid,
                           kUsersGid, kNobodyUid));
}

std::string group_sid(uint32_t gid) { return fmt::format("S-1-22-2-{}", gid); }

std::vector<UnixGroup> unix_groups_of(const Shares& shares, const identity::Catalog& catalog,
                                      const std::map<Id128, identity::Ids>& groups_by_user) {
  std::vector<UnixGroup> groups;
  std::unordered_map<identity::Id, size_t> places;
  for (const auto& [name, group] : catalog.groups()) {
    if (group.gid == 0) continue;
    places[group.id] = groups.size();
    groups.push_back({name, group.gid});
  }
  if (groups.empty()) return groups;
  for (const Account& account : shares.accounts) {
    for (const identity::Id id : groups_by_user.at(account.user_id)) {
      if (const auto place = places.find(id); place != places.end())
        groups[place->second].members.push_back(account.user);
    }
  }
  std::ranges::sort(groups, {}, &UnixGroup::gid);
  return groups;
}

std::set<std::string> former_members(const std::vector<UnixGroup>& before, const std::vector<UnixGroup>& now) {
  std::set<std::string> users;
  for (const UnixGroup& old : before) {
    const auto kept = std::ranges::lower_bound(now, old.gid, {}, &UnixGroup::gid);
    for (const std::string& user : old.members) {
      if (kept == now.end() || kept->gid != old.gid || !std::ranges::binary_search(kept->members, user))
        users.insert(user);
    }
  }
  return users;
}

Task<Result<void>> GidLookup::refresh(uint64_t revision, client::CallContext context) {
  if (revision == revision_) co_return Result<void>();
  CO_TRY(const Shares all, co_await ShareCatalog(files_, context).read());
  users_by_uid_.clear();
  for (const Account& account : all.accounts) users_by_uid_.try_emplace(account.uid, account.user, account.user_id);
  revision_ = all.revision;
  co_return Result<void>();
}

Task<Result<object::UserPtr>> GidLookup::find_local_user(uint32_t uid, uint64_t revision, client::CallContext context) {
  Deadline limit(files_.loop(), context.deadline, context.cancel);
  CO_TRY(co_await reader_.take(1, limit.token()));
  Result<void> refreshed = co_await refresh(revision, context);
  reader_.give();
  if (!refreshed) co_return std::move(refreshed).error();
  const auto found = users_by_uid_.find(uid);
  if (found == users_by_uid_.end()) co_return Error(Errc::not_found, "no account has this uid");
  const Id128 user_id = found->second.second;
  const object::CallContext call{.deadline = context.deadline, .cancel = context.cancel};
  CO_TRY(object::UserPtr user, co_await users_.find_user(found->second.first, call));
  if (user->id != user_id) co_return Error(Errc::not_found, "the account's user has been removed");
  co_return user;
}

Task<Result<std::vector<uint32_t>>> GidLookup::gids_of(uint32_t uid, client::CallContext context) {
  std::vector<uint32_t> gids;
  CO_TRY(const identity::CatalogPtr catalog, co_await users_.catalog().read(context));
  if (catalog->groups().empty()) co_return gids;
  CO_TRY(const Shares head, co_await ShareCatalog(files_, context).read_head());
  const Domain* const domain = head.domain && head.domain->has_id(uid) ? &*head.domain : nullptr;
  if (domain == nullptr && !catalog->has_gids()) co_return gids;
  Result<object::UserPtr> user = object::UserPtr();
  if (domain != nullptr) {
    user = co_await users_.find_outside_user(domain->user_prefix + std::to_string(uid - domain->first_id),
                                             {.deadline = context.deadline, .cancel = context.cancel});
  } else {
    user = co_await find_local_user(uid, head.revision, context);
  }
  if (!user && user.code() != Errc::not_found) co_return std::move(user).error();
  if (!user || !users_.is_active(**user)) co_return gids;
  for (const identity::Id id : (*user)->groups) {
    const identity::Group* const group = catalog->group_with(id);
    if (group == nullptr) continue;
    if (group->gid != 0) gids.push_back(group->gid);
    if (domain == nullptr) continue;
    // Users and groups share the domain's RIDs.
    if (const std::optional<uint32_t> gid = domain->uid_of(group->outside_id)) gids.push_back(*gid);
  }
  co_return gids;
}

}  // namespace cairn::smb
