#include "admin/routes/users/user_routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/access_keys/access_key_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/object_members.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routes/users/remaining_access.h"
#include "admin/secrets.h"
#include "base/printable.h"
#include "base/time.h"
#include "base/typed_text.h"
#include "object/named_grants.h"
#include "object/policy_warnings.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

using object::BucketInfo;
using object::User;

constexpr size_t kMaxDisplayNameBytes = 128;
constexpr size_t kMaxEmailBytes = 254;
// The search only yields warnings, so an unavailable bucket must not hold up the creation of a user for long.
constexpr Duration kGrantSearchTimeout = seconds(1);

json user_json(const User& user) {
  return {{"user", user.name},
          {"administrator", user.name == access::kAdministrator},
          {"created_unix_ns", user.created_unix_ns},
          {"display_name", user.display_name},
          {"email", user.email},
          {"disabled", user.disabled},
          {"limited", user.limited},
          {"service_account", user.service_account},
          {"has_login", !user.login_secret.empty()},
          {"has_policy", !user.policy.empty()},
          {"quota", quota_json(user.quota)}};
}

std::vector<std::string> buckets_of(std::string_view user, const std::vector<BucketInfo>& all) {
  std::vector<std::string> names;
  for (const BucketInfo& bucket : all) {
    if (bucket.user == user) names.push_back(bucket.name);
  }
  return names;
}

// The user's record is all that keeps a disabled person out. A sync shows that a directory refuses the person too,
// whereas an ID token from before a refusal may still be valid.
Result<void> check_removal_keeps_lock_out(const User& user) {
  if (!user.disabled || !user.provider) return {};
  const bool is_synced = user.provider->kind == identity::ProviderKind::ldap;
  if (is_synced && user.disabled_outside) return {};
  return Error(Errc::condition_failed,
               fmt::format("user '{}' is disabled, and provider '{}' could create it again, enabled; leave it "
                           "disabled, or first lock the person out at the provider, {}",
                           user.name, user.provider->name,
                           is_synced ? "and run 'cairn ldap sync'"
                                     : "let its ID tokens expire, remove its keys, and run 'cairn user enable'"));
}

// Usage is null when a bucket can't be counted now: users must stay manageable while a group is unavailable.
Task<json> user_with_usage(object::ObjectStore& store, const User& user, const std::vector<BucketInfo>& all,
                           object::CallContext context) {
  const std::vector<std::string> names = buckets_of(user.name, all);
  json answer = user_json(user);
  answer["buckets"] = names;
  if (!user.outside_id.empty()) {
    // A user from a list lacks its provider.
    const auto found = co_await store.directory().find_user(user.name, context);
    if (found) answer["suspended"] = !user.disabled && !store.directory().is_active(**found);
  }
  answer["usage"] = answer["incomplete_uploads"] = nullptr;
  object::Usage sum;
  for (const std::string& name : names) {
    const auto usage = co_await store.usage(name, context);
    if (!usage && usage.code() != Errc::not_found) co_return answer;
    if (usage) sum += *usage;
  }
  answer["usage"] = usage_json(sum);
  answer["incomplete_uploads"] = uploads_json(sum);
  co_return answer;
}

// Both go into S3's XML, which can't carry control characters.
struct Contact {
  std::optional<std::string> display_name;
  std::optional<std::string> email;

  void apply_to(User& user) const {
    if (display_name) user.display_name = *display_name;
    if (email) user.email = *email;
  }
};

Result<std::optional<std::string>> printable_member(const json& body, const char* name, size_t limit) {
  TRY(auto text, optional_text_member(body, name, limit));
  if (!text || printable(*text) == *text) return text;
  return Error(Errc::invalid_argument, fmt::format("'{}' must not contain control characters", name));
}

Task<Result<Contact>> contact_of(const Call& call, const json& body, std::string name) {
  Contact contact;
  CO_TRY(contact.display_name, printable_member(body, "display_name", kMaxDisplayNameBytes));
  CO_TRY(contact.email, printable_member(body, "email", kMaxEmailBytes));
  const std::string email = lower_case(contact.email.value_or(""));
  if (email.empty()) co_return contact;
  // An ACL may name its grantee by this address.
  CO_TRY(const auto users, co_await call.directory().users_mentioning(email, call.within()));
  for (const User& other : users) {
    if (other.name == name || lower_case(other.email) != email) continue;
    co_return Error(Errc::already_exists, fmt::format("user '{}' already has this email address", other.name));
  }
  co_return contact;
}

Result<json> parse_new_user(const Request& request) {
  return parse_body(request, {"name", "display_name", "email", "access_key", "secret_key", "limited", "service_account",
                              "groups", "policies"});
}

// A service account's keys should expire, and a role needs none.
bool gets_first_key(const User& user, const json& body) {
  return !user.service_account || has_member(body, "access_key") || has_member(body, "secret_key");
}

JsonTask edit_user(const Call& call, std::function<void(User&)> edit) {
  const auto apply = [&edit](User& user) {
    edit(user);
    return Result<void>();
  };
  CO_TRY(const auto user,
         naming("user", call.name, co_await call.directory().update_user(call.name, apply, call.within())));
  co_return user_json(user);
}

// Buckets name their owner. One that was created while its user was being removed must not pass to a namesake.
Task<Result<void>> check_name_is_free(const Call& call, std::string name) {
  const auto existing = co_await call.directory().find_user(name, call.within());
  if (existing) co_return naming("user", name, Error(Errc::already_exists));
  if (existing.code() != Errc::not_found) co_return existing.error();
  CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(call.within()));
  const std::vector<std::string> left = buckets_of(name, buckets);
  if (left.empty()) co_return Result<void>();
  co_return Error(Errc::condition_failed,
                  fmt::format("bucket '{}' belongs to a removed user of this name; remove it, or give it to another "
                              "user with 'cairn bucket owner'",
                              left.front()));
}

// A policy may name a user before it exists, and earlier releases left the grants of removed users in place.
Task<std::vector<std::string>> warnings_about_name(const Call& call, std::string name) {
  const auto places = co_await object::find_named_grants(call.api.objects, name, call.within(kGrantSearchTimeout));
  std::vector<std::string> warnings;
  for (const std::string& place : places.value_or(std::vector<std::string>()))
    warnings.push_back(fmt::format("{} already has a grant for the name '{}', which now means this user", place, name));
  co_return warnings;
}

Task<json> new_user_json(const Call& call, User user, object::ObjectStore::AccessKey key) {
  json answer = user_json(user);
  if (!key.access_key.empty()) {
    answer["access_key"] = key.access_key;
    answer["secret_key"] = key.secret_key;
  }
  answer["warnings"] = co_await warnings_about_name(call, user.name);
  co_return answer;
}

JsonTask list_users(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request, {"group"}));
  CO_TRY(auto users, co_await call.directory().list_users(call.within()));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  if (const auto name = page.filter("group")) {
    CO_TRY(const identity::Group* const group, catalog->find_group(*name));
    std::erase_if(users, [&](const User& user) { return !std::ranges::binary_search(user.groups, group->id); });
  }
  CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(call.within()));
  const object::CallContext counting = call.within(kUsageTimeout);
  page.order(users, &User::name);
  for (const User& user : users) {
    if (!page.take(user.name)) continue;
    json& item = page.add(co_await user_with_usage(call.api.objects, user, buckets, counting));
    if (catalog->rights_of(user.groups, user.policies).policies) item["has_named_policies"] = true;
  }
  co_return page.answer("users");
}

JsonTask show_user(const Call& call) {
  CO_TRY(const object::UserPtr user, co_await find_named_user(call, call.name));
  CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(call.within()));
  CO_TRY(const auto keys, co_await call.api.objects.list_access_keys(call.within()));
  json answer = co_await user_with_usage(call.api.objects, *user, buckets, call.within(kUsageTimeout));
  CO_TRY(answer["smb"], co_await ShareStore(call).describe_account(call.name));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  answer.update(memberships_json(*user, *catalog));
  answer["trusts"] = trusts_json(*user, *catalog);
  json& own_keys = answer["keys"] = json::array();
  for (const auto& key : keys) {
    if (key.user == user->name && key.user_id == user->id) own_keys.push_back(key.access_key);
  }
  co_return answer;
}

JsonTask create_user(const Call& call) {
  CO_TRY(const json body, parse_new_user(call.request));
  User wanted;
  CO_TRY(wanted.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(object::check_directory_name("a user", wanted.name));
  CO_TRY(wanted.service_account, flag_member(body, "service_account"));
  CO_TRY(const std::optional<bool> limited, optional_flag_member(body, "limited"));
  wanted.limited = limited.value_or(wanted.service_account);
  CO_TRY(auto key, new_access_key(call, body));
  CO_TRY(co_await check_name_is_free(call, wanted.name));
  CO_TRY(const Contact contact, co_await contact_of(call, body, wanted.name));
  contact.apply_to(wanted);
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(wanted.groups, group_ids_member(body, *catalog));
  CO_TRY(wanted.policies, policy_ids_member(body, *catalog));

  CO_TRY(const auto user, naming("user", wanted.name, co_await call.directory().add_user(wanted, call.within())));
  if (!gets_first_key(user, body)) co_return co_await new_user_json(call, user, {});
  key.user = user.name;
  key.user_id = user.id;
  if (const auto put = co_await call.api.objects.put_access_key(key, call.within()); !put) {
    const Error why = naming("access key", key.access_key, put.error());
    if (co_await call.directory().remove_user(user.name, call.within())) co_return why;
    co_return Error(why.code(), fmt::format("user '{0}' may exist without a key ({1}); add one with 'cairn key create "
                                            "--user {0}'",
                                            user.name, why.message()));
  }
  co_return co_await new_user_json(call, user, key);
}

JsonTask recall_user(const Call& call) {
  CO_TRY(const json body, parse_new_user(call.request));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const object::UserPtr user, co_await find_named_user(call, name));
  CO_TRY(const bool is_service, flag_member(body, "service_account"));
  if (is_service && !gets_first_key(*user, body)) {
    // No secret shows that this request has created it, so its rights must match.
    CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
    CO_TRY(const identity::Ids groups, group_ids_member(body, *catalog));
    CO_TRY(const identity::Ids policies, policy_ids_member(body, *catalog));
    if (groups != user->groups || policies != user->policies) co_return Errc::not_found;
    co_return co_await new_user_json(call, *user, {});
  }
  CO_TRY(auto wanted, new_access_key(call, body));
  CO_TRY(const auto key, co_await find_same_key(call, std::move(wanted)));
  if (key.user != name || key.user_id != user->id) co_return Errc::not_found;
  co_return co_await new_user_json(call, *user, key);
}

JsonTask delete_user(const Call& call) {
  if (call.name == access::kAdministrator) {
    co_return Error(Errc::invalid_argument, "the built-in administrator can't be removed");
  }
  CO_TRY(const object::UserPtr user, co_await find_named_user(call, call.name));
  CO_TRY(check_removal_keeps_lock_out(*user));
  CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(call.within()));
  if (const auto owned = buckets_of(call.name, buckets); !owned.empty()) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("user '{}' owns bucket '{}'{}; remove its buckets or give them away with 'cairn bucket "
                    "owner', or lock the user out with 'cairn user disable'",
                    call.name, owned.front(), owned.size() > 1 ? fmt::format(" and {} more", owned.size() - 1) : ""));
  }
  // The user goes last, so that the request can be repeated after a failure.
  CO_TRY(co_await ShareStore(call).update_account(call.name, true));
  CO_TRY(const auto keys, co_await call.api.objects.list_access_keys(call.within()));
  json deleted_keys = json::array();
  for (const auto& key : keys) {
    if (key.user != call.name) continue;
    const auto removed = co_await call.api.objects.remove_access_key(key.access_key, call.within());
    if (!removed && removed.code() != Errc::not_found) co_return removed.error();
    deleted_keys.push_back(key.access_key);
  }
  // After the keys, so that the user can't grant itself anything meanwhile.
  const auto revoked = co_await object::revoke_named_grants(call.api.objects, call.name, call.api.clock, seconds(30));
  if (!revoked) {
    co_return Error(revoked.code(), fmt::format("user '{}' has lost its keys, but stays until its grants are revoked; "
                                                "repeat this once the cause is gone: {}",
                                                call.name, revoked.error().message()));
  }
  CO_TRY(json warnings, co_await revoke_created_tokens(call));
  if (user->provider) {
    warnings.push_back(
        fmt::format("the user is created again if provider '{}' admits the person", user->provider->name));
  }
  CO_TRY(naming("user", call.name, co_await call.directory().remove_user(call.name, call.within())));
  co_return json{{"deleted", call.name},
                 {"deleted_keys", std::move(deleted_keys)},
                 {"revoked", *revoked},
                 {"warnings", std::move(warnings)}};
}

JsonTask update_user(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"disabled", "limited", "display_name", "email"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'disabled', 'limited', 'display_name' or 'email'");
  CO_TRY(const std::optional<bool> disabled, optional_flag_member(body, "disabled"));
  CO_TRY(const std::optional<bool> limited, optional_flag_member(body, "limited"));
  CO_TRY(const Contact contact, co_await contact_of(call, body, call.name));
  auto answer = co_await edit_user(call, [&](User& user) {
    user.disabled = disabled.value_or(user.disabled);
    user.limited = limited.value_or(user.limited);
    contact.apply_to(user);
    // Enabling it again must not bring its logins back.
    if (user.disabled && !user.login_secret.empty()) user.login_secret = random_secret_key(call.secrets);
  });
  if (answer && disabled.has_value()) CO_TRY(co_await ShareStore(call).update_account(call.name, false));
  if (answer && disabled.value_or(false)) {
    CO_TRY((*answer)["warnings"], co_await revoke_created_tokens(call));
    CO_TRY(co_await report_namesakes(call, *answer));
  }
  co_return answer;
}

JsonTask set_user_quota(const Call& call) {
  CO_TRY(const QuotaChange change, QuotaChange::parse(call.request));
  co_return co_await edit_user(call, [&](User& user) { change.apply_to(user.quota); });
}

JsonTask show_user_policy(const Call& call) {
  CO_TRY(const object::UserPtr user, co_await find_named_user(call, call.name));
  if (user->policy.empty()) co_return Error(Errc::not_found, fmt::format("user '{}' has no policy", call.name));
  co_return json{{"policy", user->policy}};
}

JsonTask set_user_policy(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"policy", "replaces", "limited"}));
  CO_TRY(const std::string text, policy_of(body, access::Policy::Kind::identity));
  CO_TRY(const std::optional<bool> limited, optional_flag_member(body, "limited"));
  CO_TRY(auto warnings, co_await object::policy_warnings(call.api.objects, text, "", call.within()));
  const auto edit = [&](User& user) -> Result<void> {
    TRY(check_replaced_policy(body, user.policy));
    user.policy = text;
    user.limited = limited.value_or(user.limited);
    return {};
  };
  CO_TRY(const auto user,
         naming("user", call.name, co_await call.directory().update_user(call.name, edit, call.within())));
  json answer = user_json(user);
  answer["warnings"] = std::move(warnings);
  answer["notices"] = json::array();
  if (answer["limited"] == false) {
    answer["notices"].push_back(fmt::format(
        "user '{0}' is not limited to this policy: unless that denies it, the user can also create buckets, do "
        "anything in those that it owns, and use what ACLs and bucket policies grant; to limit it, run: "
        "cairn user update {0} --limited",
        call.name));
  }
  co_return answer;
}

JsonTask delete_user_policy(const Call& call) {
  return edit_user(call, [](User& user) { user.policy.clear(); });
}

}  // namespace

Task<Result<object::UserPtr>> user_member(const Call& call, const json& body) {
  if (!body.contains("user") || body.at("user") == access::kAdministrator)
    co_return std::make_shared<User>(User{.name = std::string(access::kAdministrator)});
  CO_TRY(std::string name, text_member(body, "user", kMaxNameBytes));
  // Not the administrator: a script's unset variable must not yield a key that can do everything.
  if (name.empty()) co_return Error(Errc::invalid_argument, "the user's name is empty");
  co_return co_await find_named_user(call, std::move(name));
}

std::vector<Route> user_routes() {
  return {
      {"GET", "/v1/users", kViewers, &list_users, Input::page},
      {"POST", "/v1/users", kAdministrators, {&create_user, 201}, Input::body, Trait::none, Handler(&recall_user, 201)},
      {"GET", "/v1/users/{}", kViewers, &show_user},
      {"DELETE", "/v1/users/{}", kAdministrators, &delete_user},
      {"POST", "/v1/users/{}/update", kAdministrators, &update_user, Input::body},
      {"POST", "/v1/users/{}/quota", kOperators, &set_user_quota, Input::body},
      {"GET", "/v1/users/{}/policy", kViewers, &show_user_policy},
      {"POST", "/v1/users/{}/policy", kAdministrators, &set_user_policy, Input::body},
      {"DELETE", "/v1/users/{}/policy", kAdministrators, &delete_user_policy},
  };
}

}  // namespace cairn::admin
