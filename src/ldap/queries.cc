#include "ldap/queries.h"

#include <fmt/format.h>

#include <map>
#include <utility>

namespace cairn::ldap {
namespace {

Search user_search(const Settings& settings, std::string filter) {
  Search query{"users", settings.base_dn, std::move(filter), {}};
  if (settings.active_directory) {
    query.attributes = {"cn", "displayName", "objectSid", "userAccountControl", "accountExpires", "primaryGroupID"};
  } else {
    query.attributes = {"cn", "displayName", "entryUUID", "pwdAccountLockedTime", "nsAccountLock", "uid", "gidNumber"};
  }
  query.attributes.push_back(settings.name_attribute);
  return query;
}

Search group_search(const Settings& settings) {
  Search query{"groups",
               settings.group_base_dn.empty() ? settings.base_dn : settings.group_base_dn,
               settings.group_filter,
               {"cn", "objectSid", "member"}};
  if (!settings.active_directory)
    query.attributes = {"cn", "entryUUID", "member", "uniqueMember", "memberUid", "gidNumber"};
  return query;
}

}  // namespace

Task<Result<Listing>> read_listing(Connection& connection, const Settings& settings, int64_t now_unix_ns) {
  Listing listing(settings, now_unix_ns);
  const auto add_user = [&](const Entry& entry) { return listing.add_user(entry); };
  CO_TRY(co_await connection.search(user_search(settings, settings.user_filter), add_user));

  std::map<std::string, uint64_t> unfinished;  // the next member, by DN
  uint64_t first = 0;
  const auto add_group = [&](const Entry& entry) -> Result<void> {
    if (const auto next = entry.next_member()) {
      if (*next <= first) return Error(Errc::unavailable, "the server repeats the members of a group");
      unfinished[entry.dn] = *next;
    }
    return listing.add_group(entry);
  };
  CO_TRY(co_await connection.search(group_search(settings), add_group));
  while (!unfinished.empty()) {
    const auto group = unfinished.extract(unfinished.begin());
    first = group.mapped();
    const Search rest{"groups", group.key(), "", {"cn", "objectSid", fmt::format("member;range={}-*", first)}};
    CO_TRY(co_await connection.search(rest, add_group));
  }
  co_return listing;
}

Task<Result<std::string>> verify_password(Connection& connection, const Settings& settings, std::string name,
                                          std::string password, int64_t now_unix_ns) {
  const std::string filter =
      fmt::format("(&{}({}={}))", settings.user_filter, settings.name_attribute, escape_filter(name));
  CO_TRY(const Entry entry, co_await connection.find(user_search(settings, filter)));
  std::string subject = entry.subject(settings.active_directory);
  if (subject.empty() || entry.is_disabled(now_unix_ns))
    co_return Error(Errc::unauthenticated, "step 'login': the user is disabled, or its id is unreadable");
  CO_TRY(co_await connection.bind("login", entry.dn, std::move(password)));
  co_return subject;
}

}  // namespace cairn::ldap
