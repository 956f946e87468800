#include "object/outside_users.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "base/hex.h"
#include "base/id.h"
#include "base/printable.h"
#include "base/sha256.h"

namespace cairn::object {
namespace {

constexpr size_t kNameDigestChars = 12;
constexpr size_t kMaxOutsideName = 64;
constexpr size_t kMaxOutsideDisplayName = 128;

Error outside_user_refused() {
  return {Errc::permission_denied, "the user is disabled or suspended, or is in none of the groups that may log in"};
}

// The same person may be logging in at another node.
Task<Result<void>> add_outside_user(Directory& directory, const identity::Provider& provider,
                                    const OutsidePerson& person, User user, CallContext context) {
  for (int attempt = 0; attempt < 2; ++attempt) {
    user.name = outside_name(provider, person.subject, person.name, attempt > 0);
    const Result<User> added = co_await directory.add_user(user, context);
    if (added) co_return Result<void>();
    if (added.code() != Errc::already_exists) co_return added.error();
    const Result<UserPtr> found = co_await directory.find_outside_user(user.outside_id, context);
    if (found) co_return Result<void>();
    if (found.code() != Errc::not_found) co_return found.error();
  }
  co_return Error(Errc::permission_denied, fmt::format("another user has the name '{}'", user.name));
}

// `is_current`: the cached user already has the rights that `apply` gives. Otherwise this waits for the caches, even
// if a concurrent login has made the change.
Task<Result<void>> update_outside_user(Directory& directory, const User& cached, bool is_current,
                                       std::function<bool(User&)> apply, CallContext context) {
  const auto edit = [&](User& user) -> Result<void> {
    if (user.outside_id != cached.outside_id) return outside_user_refused();
    if (!apply(user) && is_current) return Error(Errc::already_exists);  // spares the write
    return {};
  };
  if (!is_current) co_return co_await directory.update_users(std::vector<std::string>(1, cached.name), edit, context);
  const Result<User> updated = co_await directory.update_user(cached.name, edit, context);
  if (!updated && updated.code() != Errc::already_exists) co_return updated.error();
  co_return Result<void>();
}

}  // namespace

bool is_plain_outside_name(std::string_view provider, std::string_view wanted) {
  std::string name(wanted);
  std::ranges::replace(name, ' ', '_');
  return check_directory_name("", name) && !name.contains('=') && name.size() + 1 + provider.size() <= kMaxOutsideName;
}

std::string encode_outside_name(std::string_view provider, std::string_view wanted, std::string_view mark) {
  const std::string digest =
      is_plain_outside_name(provider, wanted) ? "" : "=" + to_hex(sha256(wanted)).substr(0, kNameDigestChars);
  const std::string suffix = fmt::format("{}{}@{}", digest, mark, provider);
  std::string name;
  for (const char c : wanted.substr(0, kMaxOutsideName - suffix.size())) {
    if (check_directory_name("", name + c)) {
      name += c;
    } else if (!name.empty() && (digest.empty() || !name.ends_with('_'))) {
      name += '_';
    }
  }
  return (name.empty() ? "x" : name) + suffix;
}

std::string outside_name(const identity::Provider& provider, std::string_view subject, std::string_view wanted,
                         bool is_taken) {
  const std::string mark = is_taken ? "-" + to_hex(sha256(provider.outside_id(subject))).substr(0, 8) : "";
  return encode_outside_name(provider.name, wanted, mark);
}

bool apply_person(User& user, const identity::Provider& provider, const identity::Catalog& catalog,
                  const OutsidePerson& person, Rng& rng) {
  const bool is_misdated = user.confirmed_unix_ns > person.latest_plausible_unix_ns;
  if (person.as_of_unix_ns < user.confirmed_unix_ns && !is_misdated) return false;
  const identity::Ids linked = catalog.linked_groups(provider, person.groups);
  identity::Ids groups = linked;
  for (const identity::Id id : user.groups) {
    // One that the catalog lacks may be newer than it.
    const identity::Group* const group = catalog.group_with(id);
    if (group == nullptr || !provider.subject_of(group->outside_id)) identity::set_member(groups, id, true);
  }
  if (groups.size() > identity::kMaxGroupsOfUser)
    std::erase_if(groups, [&](identity::Id id) { return catalog.group_with(id) == nullptr; });
  // Leaving out some groups could leave out a policy that denies.
  const bool has_too_many = groups.size() > identity::kMaxGroupsOfUser;
  if (has_too_many) std::erase_if(groups, [&](identity::Id id) { return std::ranges::binary_search(linked, id); });
  const bool disabled = person.disabled || has_too_many;
  std::string display_name = printable(person.display_name);
  if (!person.name.empty() && person.name != person.display_name && !is_plain_outside_name(provider.name, person.name))
    display_name =
        display_name.empty() ? printable(person.name) : fmt::format("{} ({})", display_name, printable(person.name));
  if (display_name.empty() || display_name.size() > kMaxOutsideDisplayName) display_name = user.display_name;
  // Each login outdates the earlier tokens. A sync records only changes, or it would rewrite all users each time.
  const bool is_due =
      is_misdated || (provider.kind == identity::ProviderKind::oidc && person.as_of_unix_ns > user.confirmed_unix_ns);
  const bool needs_secret = user.login_secret.empty() || disabled != user.disabled_outside;
  if (!is_due && !needs_secret && groups == user.groups && display_name == user.display_name) return false;

  if (needs_secret) user.login_secret = Id128::random(rng).to_string();
  user.groups = std::move(groups);
  user.display_name = std::move(display_name);
  user.disabled_outside = disabled;
  user.confirmed_unix_ns = person.as_of_unix_ns;
  return true;
}

Task<Result<UserPtr>> admit_outside_user(Directory& directory, identity::ProviderPtr provider, OutsidePerson person,
                                         Rng& rng, CallContext context) {
  const client::CallContext call{.deadline = context.deadline, .cancel = context.cancel};
  CO_TRY(const identity::CatalogPtr catalog, co_await directory.catalog().read(call));
  const std::string outside_id = provider->outside_id(person.subject);
  Result<UserPtr> found = co_await directory.find_outside_user(outside_id, context);
  if (!found && found.code() != Errc::not_found) co_return found;
  if (!found && person.disabled) co_return outside_user_refused();

  User wanted = found ? **found : User{.limited = true, .outside_id = outside_id};
  if (apply_person(wanted, *provider, *catalog, person, rng)) {
    if (found) {
      const User& cached = **found;
      const bool is_current =
          directory.is_active(cached) && cached.groups == wanted.groups && cached.login_secret == wanted.login_secret;
      const auto apply = [&](User& user) { return apply_person(user, *provider, *catalog, person, rng); };
      CO_TRY(co_await update_outside_user(directory, cached, is_current, apply, context));
    } else {
      CO_TRY(co_await add_outside_user(directory, *provider, person, std::move(wanted), context));
    }
    found = co_await directory.find_outside_user(outside_id, context);
  }
  if (found && (person.disabled || !directory.is_active(**found))) co_return outside_user_refused();
  co_return found;
}

}  // namespace cairn::object
