#include "object/outside_users.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/hex.h"
#include "base/id.h"
#include "base/printable.h"
#include "base/sha256.h"

namespace cairn::object {
namespace {

constexpr size_t kMaxOutsideName = 64;
constexpr size_t kMaxOutsideDisplayName = 128;
// Each change of a member empties the caches of all reactors, so a mere login is recorded only so often in the time
// after which the user would be suspended.
constexpr int64_t kConfirmationsPerPeriod = 20;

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

}  // namespace

std::string outside_name(const identity::Provider& provider, std::string_view subject, std::string_view wanted,
                         bool is_taken) {
  const std::string mark = is_taken ? "-" + to_hex(sha256(provider.outside_id(subject))).substr(0, 8) : "";
  const std::string suffix = fmt::format("{}@{}", mark, provider.name);
  std::string name;
  for (const char c : wanted.substr(0, kMaxOutsideName - suffix.size())) {
    if (check_directory_name("", name + c)) {
      name += c;
    } else if (!name.empty()) {
      name += '_';
    }
  }
  return (name.empty() ? "user" : name) + suffix;
}

bool apply_person(User& user, const identity::Provider& provider, const identity::Catalog& catalog,
                  const OutsidePerson& person, Rng& rng) {
  if (person.as_of_unix_ns < user.confirmed_unix_ns) return false;
  identity::Ids groups = catalog.linked_groups(provider, person.groups);
  for (const identity::Id id : user.groups) {
    // One that the catalog lacks may be newer than it.
    const identity::Group* const group = catalog.group_with(id);
    if (group == nullptr || !provider.subject_of(group->outside_id)) identity::set_member(groups, id, true);
  }
  std::string display_name = printable(person.display_name);
  if (display_name.empty() || display_name.size() > kMaxOutsideDisplayName) display_name = user.display_name;
  const int64_t interval_ns = seconds(provider.suspend_after_seconds).ns / kConfirmationsPerPeriod;
  const bool is_due = interval_ns > 0 && person.as_of_unix_ns - user.confirmed_unix_ns > interval_ns;
  const bool needs_secret = user.login_secret.empty() || person.disabled != user.disabled_outside;
  if (!is_due && !needs_secret && groups == user.groups && display_name == user.display_name) return false;

  if (needs_secret) user.login_secret = Id128::random(rng).to_string();
  user.groups = std::move(groups);
  user.display_name = std::move(display_name);
  user.disabled_outside = person.disabled;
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
    const auto edit = [&](User& user) -> Result<void> {
      if (user.outside_id != outside_id) return outside_user_refused();
      apply_person(user, *provider, *catalog, person, rng);
      return {};
    };
    if (found) {
      CO_TRY(co_await directory.update_user(wanted.name, edit, context));
    } else {
      CO_TRY(co_await add_outside_user(directory, *provider, person, std::move(wanted), context));
    }
    found = co_await directory.find_outside_user(outside_id, context);
  }
  if (found && (person.disabled || !directory.is_active(**found))) co_return outside_user_refused();
  co_return found;
}

}  // namespace cairn::object
