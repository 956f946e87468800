#include "object/directory.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "control/cluster_map.h"
#include "object/commits/commit.h"
#include "object/keys.h"
#include "object/records/record_fields.h"
#include "object/user_mentions.h"

namespace cairn::object {
namespace {

constexpr size_t kMaxDirectoryName = 64;
constexpr size_t kMaxCachedRecords = 10'000;
constexpr size_t kMaxCachedMembers = 30'000;
// For a record that is lost without a change of the revision.
constexpr Duration kMemberLease = seconds(60);
constexpr size_t kUsersPerTurn = 256;

Error no_user() { return {Errc::not_found, "user"}; }
Error no_webhook() { return {Errc::not_found, "webhook"}; }
std::string user_key(std::string_view name) { return std::string(keys::kUsers).append(name); }
std::string outside_key(std::string_view id) { return std::string(identity::kOutsidePrefix).append(id); }
std::string webhook_key(std::string_view name) { return std::string(keys::kWebhooks).append(name); }

Result<void> derive(User& user) {
  user.parsed_policy.reset();
  if (!user.policy.empty()) {
    TRY(access::Policy policy, access::Policy::parse(user.policy, access::Policy::Kind::identity));
    user.parsed_policy = std::make_shared<access::Policy>(std::move(policy));
  }
  const auto acl = user.account_headers.find("x-account-access-control");
  TRY(user.account_acl, access::AccountAcl::parse(acl == user.account_headers.end() ? "" : acl->second));
  return {};
}

bool needs_identity_version(const User& user) {
  return user.uses_catalog() || user.service_account || !user.login_secret.empty() || !user.trusts.empty();
}

Result<void> check_identity_fields(const User& user) {
  if (user.name == access::kAdministrator)
    return Error(Errc::invalid_argument, "the built-in administrator has no groups, no policies and no login");
  if (user.service_account && (!user.limited || !user.login_secret.empty()))
    return Error(Errc::invalid_argument, "a service account is always limited, and has no login");
  if (user.groups.size() <= identity::kMaxGroupsOfUser && user.policies.size() <= identity::kMaxAttachedPolicies)
    return {};
  return Error(Errc::condition_failed, fmt::format("a user has at most {} groups and {} named policies",
                                                   identity::kMaxGroupsOfUser, identity::kMaxAttachedPolicies));
}

Result<std::string> encode_user(User& user) {
  if (needs_identity_version(user)) TRY(check_identity_fields(user));
  TRY(derive(user));
  if (user.name == access::kAdministrator && user.limited)
    return Error(Errc::invalid_argument, "the built-in administrator can't be limited");
  if (user.name == access::kAdministrator && (user.disabled || !user.policy.empty() || user.quota.is_set())) {
    return Error(Errc::invalid_argument,
                 "the built-in administrator can't be disabled, and has no policy and no quota");
  }
  proto::User message;
  message.set_id(control::id_bytes(user.id));
  message.set_name(user.name);
  message.set_created_unix_ns(user.created_unix_ns);
  message.set_display_name(user.display_name);
  message.set_email(user.email);
  message.set_disabled(user.disabled);
  message.set_policy(user.policy);
  set_quota(*message.mutable_quota(), user.quota);
  set_pairs(*message.mutable_account_headers(), user.account_headers);
  set_header_setters(*message.mutable_header_setters(), user.header_setters);
  message.set_limited(user.limited);
  message.set_incarnation(user.incarnation);
  for (const identity::Id id : user.groups) message.add_groups(id);
  for (const identity::Id id : user.policies) message.add_policies(id);
  message.set_service_account(user.service_account);
  message.set_login_secret(user.login_secret);
  message.set_password_hash(user.password_hash);
  message.set_enabled_unix_ns(user.enabled_unix_ns);
  message.set_outside_id(user.outside_id);
  message.set_disabled_outside(user.disabled_outside);
  message.set_confirmed_unix_ns(user.confirmed_unix_ns);
  for (const identity::Trust& trust : user.trusts) {
    proto::Trust& stored = *message.add_trusts();
    stored.set_id(trust.id);
    stored.set_provider(trust.provider);
    stored.set_audience(trust.audience);
    stored.set_subject(trust.subject);
  }
  if (needs_identity_version(user)) return seal(RecordType::user, message, kIdentityVersion);
  return seal(RecordType::user, message, user.limited ? kLimitedVersion : kRecordVersion);
}

void update_mentions(Commit& commit, const std::optional<std::string>& before,
                     const std::optional<std::string>& after) {
  const User user = decode_user(after.value_or("")).value_or(User());
  const std::set<std::string> entries = mention_keys(user);
  for (const std::string& entry : entries) commit.put(entry, user.name);
  for (const std::string& entry : mention_keys(decode_user(before.value_or("")).value_or(User()))) {
    if (!entries.contains(entry)) commit.erase(entry);
  }
}

// Whether only the time of the last login has advanced, and cached copies expire before their time suspends the user.
// Such a change leaves the caches alone, which each login would otherwise empty on all reactors.
Task<bool> is_mere_login(Core& core, identity::CatalogStore& catalogs, User before, User after, CallContext context) {
  const int64_t earlier_unix_ns = std::exchange(before.confirmed_unix_ns, after.confirmed_unix_ns);
  if (after.confirmed_unix_ns <= earlier_unix_ns) co_return false;
  if (encode_user(before).value_or(std::string()) != encode_user(after).value_or(std::string())) co_return false;
  const auto catalog = co_await catalogs.read(core.call(context));
  if (!catalog) co_return false;
  const identity::ProviderPtr provider = (*catalog)->provider_with(identity::provider_id_of(after.outside_id));
  if (!provider) co_return false;
  const Duration longest = seconds(provider->suspend_after_seconds);
  co_return longest.ns == 0 || core.wall.unix_ns() - earlier_unix_ns + 2 * kMemberLease.ns < longest.ns;
}

// Any change may take access away. Afterwards neither a cache nor the loss of a device brings that back.
Task<void> settle_revocation(Core& core, CancelToken cancel) {
  co_await core.client.await_copies(core.client.system_group(), core.loop.now(), cancel);
  co_await core.settle();
}

}  // namespace

Result<User> decode_user(std::string_view bytes) {
  if (bytes.empty()) return User{.name = std::string(access::kAdministrator)};
  TRY(const auto in, unseal<proto::User>(RecordType::user, "user record", bytes, kIdentityVersion));
  TRY(const Id128 id, control::parse_id(in.id(), "user record"));
  User user{id,
            in.name(),
            in.created_unix_ns(),
            in.display_name(),
            in.email(),
            in.disabled(),
            in.policy(),
            get_quota(in.quota()),
            get_pairs(in.account_headers()),
            in.limited(),
            in.incarnation(),
            identity::Ids(in.groups().begin(), in.groups().end()),
            identity::Ids(in.policies().begin(), in.policies().end()),
            in.service_account(),
            in.login_secret(),
            in.outside_id(),
            in.disabled_outside(),
            in.confirmed_unix_ns()};
  user.password_hash = in.password_hash();
  user.enabled_unix_ns = in.enabled_unix_ns();
  TRY(user.header_setters, get_header_setters(in.header_setters()));
  for (const proto::Trust& trust : in.trusts())
    user.trusts.push_back({trust.id(), trust.provider(), trust.audience(), trust.subject()});
  TRY(derive(user));
  return user;
}

Result<Secret> decode_secret(std::string_view bytes) {
  TRY(const auto in, unseal<proto::Secret>(RecordType::secret, "key or webhook record", bytes));
  return Secret{in.name(), in.created_unix_ns(), in.secret(), in.url()};
}

Result<void> check_directory_name(std::string_view what, std::string_view name) {
  const auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto allowed = [&](char c) { return is_plain(c) || std::string_view("-_.@+=").contains(c); };
  if (!name.empty() && name.size() <= kMaxDirectoryName && is_plain(name.front()) && std::ranges::all_of(name, allowed))
    return {};
  return Error(
      Errc::invalid_argument,
      fmt::format(
          "the name of {} has 1 to {} letters, digits and characters of -_.@+=, and begins with a letter or a digit",
          what, kMaxDirectoryName));
}

Directory::Directory(Core& core) : core_(core), catalog_(core.loop, core.client, kCacheLease, kSettleTime) {}

Task<Result<Directory::Cached*>> Directory::read(std::string key, CallContext context) {
  if (const auto cached = cache_.find(key); cached != cache_.end() && cached->second.until > core_.loop.now()) {
    co_return &cached->second;
  }
  // Names come from whoever sends a request.
  if (key.size() > keys::kUsers.size() + kMaxDirectoryName) co_return nullptr;
  const Time until = core_.loop.now() + kCacheLease;
  const uint64_t generation = catalog_.generation();
  CO_TRY(auto bytes, co_await core_.client.kv_get(core_.client.system_group(), key, core_.call(context)));
  if (!bytes && key == user_key(access::kAdministrator)) bytes.emplace();
  if (!bytes) {
    cache_.erase(key);
    co_return nullptr;
  }
  if (cache_.size() >= kMaxCachedRecords) cache_.clear();
  Cached& entry = cache_[key];
  if (entry.bytes != *bytes) entry = {.bytes = *std::move(bytes), .until = until};
  entry.until = until;
  entry.generation = generation;
  co_return &entry;
}

Task<Result<bool>> Directory::swap(std::string key, std::optional<std::string> before, std::optional<std::string> after,
                                   CallContext context) {
  Commit commit;
  const User user = key.starts_with(keys::kUsers) ? decode_user(before ? *before : *after).value_or(User()) : User();
  bool outdates_caches = before && user.uses_catalog();
  if (outdates_caches && after)
    outdates_caches = !co_await is_mere_login(core_, catalog_, user, decode_user(*after).value_or(User()), context);
  if (outdates_caches) commit.put(identity::kMembersRevisionKey, identity::new_revision(core_.loop.rng()));
  if (!user.outside_id.empty() && !before) {
    commit.require_absent(Guard::record, outside_key(user.outside_id));
    commit.put(outside_key(user.outside_id), user.name);
  }
  if (!user.outside_id.empty() && !after) commit.erase(outside_key(user.outside_id));
  if (key.starts_with(keys::kUsers)) update_mentions(commit, before, after);
  commit.require_unchanged(Guard::record, key, std::move(before));
  after ? commit.put(key, *std::move(after)) : commit.erase(key);
  // Not sent again: a lost attempt that applied late could undo a later change, such as a revocation.
  CO_TRY(const auto blocked,
         co_await commit.run(core_.client, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  co_return !blocked;
}

Task<Result<void>> Directory::erase(std::string key, Error if_missing, CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    cache_.erase(key);
    CO_TRY(const Cached* const found, co_await read(key, context));
    if (found == nullptr) co_return if_missing;
    CO_TRY(const bool erased, co_await swap(key, found->bytes, std::nullopt, context));
    if (!erased) continue;
    co_await settle_revocation(core_, context.cancel);
    co_return Result<void>{};
  }
  co_return Error(Errc::busy, "too many concurrent changes; try again later");
}

UserPtr Directory::cached_member(const std::string& name) {
  if (std::exchange(members_generation_, catalog_.generation()) != catalog_.generation()) members_.clear();
  const auto found = members_.find(name);
  return found != members_.end() && found->second.until > core_.loop.now() ? found->second.user : nullptr;
}

Task<Result<UserPtr>> Directory::find_user(std::string name, CallContext context) {
  bool is_current = catalog_.is_current();
  if (!is_current && members_.contains(name)) {
    CO_TRY(co_await catalog_.read(core_.call(context)));
    is_current = true;
  }
  if (UserPtr member = is_current ? cached_member(name) : nullptr) co_return member;

  CO_TRY(Cached* const found, co_await read(user_key(name), context));
  if (found == nullptr) co_return no_user();
  if (found->user) co_return found->user;
  CO_TRY(User decoded, decode_user(found->bytes));
  const auto user = std::make_shared<User>(std::move(decoded));
  if (!user->uses_catalog()) co_return found->user = user;

  const uint64_t generation = found->generation;
  cache_.erase(user_key(name));
  CO_TRY(const identity::CatalogPtr groups, co_await catalog_.read(core_.call(context)));
  user->rights = groups->rights_of(user->groups, user->policies);
  user->provider = groups->provider_with(identity::provider_id_of(user->outside_id));
  if (members_.size() >= kMaxCachedMembers) members_.clear();
  if (generation == members_generation_) members_[name] = {user, core_.loop.now() + kMemberLease};
  co_return UserPtr(user);
}

Task<Result<UserPtr>> Directory::find_outside_user(std::string outside_id, CallContext context) {
  CO_TRY(const auto name,
         co_await core_.client.kv_get(core_.client.system_group(), outside_key(outside_id), core_.call(context)));
  if (!name) co_return no_user();
  CO_TRY(UserPtr user, co_await find_user(*name, context));
  if (user->outside_id != outside_id) co_return no_user();
  co_return user;
}

bool Directory::is_active(const User& user) const {
  if (user.outside_id.empty()) return !user.disabled;
  if (user.disabled || user.disabled_outside || !user.provider || user.provider->disabled) return false;
  const Duration longest = seconds(user.provider->suspend_after_seconds);
  return longest.ns == 0 || core_.wall.unix_ns() - user.confirmed_unix_ns < longest.ns;
}

Task<Result<std::vector<User>>> Directory::list_users(CallContext context) {
  CO_TRY(const auto items, co_await identity::scan_records(core_.client, keys::kUsers, core_.call(context)));
  std::vector<User> users;
  for (const kv::KeyValue& item : items) {
    CO_TRY(users.emplace_back(), decode_user(item.value));
    if (users.size() % kUsersPerTurn == 0) co_await core_.loop.yield();
  }
  if (std::ranges::count(users, access::kAdministrator, &User::name) == 0) users.push_back(*decode_user(""));
  std::ranges::sort(users, {}, &User::name);
  co_return users;
}

Task<Result<std::vector<User>>> Directory::users_mentioning(std::string text, CallContext context) {
  return search_mentions(core_, *this, std::move(text), context);
}

Task<Result<User>> Directory::add_user(User user, CallContext context) {
  CO_TRY(check_directory_name("a user", user.name));
  user.id = Id128::random(core_.loop.rng());
  user.created_unix_ns = core_.wall.unix_ns();
  user.incarnation = core_.loop.rng().next() | 1;
  if (user.name == access::kAdministrator) co_return Error(Errc::already_exists, "user");
  CO_TRY(std::string bytes, encode_user(user));
  CO_TRY(const bool added, co_await swap(user_key(user.name), std::nullopt, std::move(bytes), context));
  if (!added) co_return Error(Errc::already_exists, "user");
  co_return user;
}

Task<Result<User>> Directory::update_user(std::string name, std::function<Result<void>(User&)> edit,
                                          CallContext context) {
  User before;
  const auto copy_and_edit = [&](User& stored) {
    before = stored;
    return edit(stored);
  };
  CO_TRY(User user, co_await store_edit(std::move(name), copy_and_edit, context));
  if (!co_await is_mere_login(core_, catalog_, before, user, context))
    co_await settle_revocation(core_, context.cancel);
  co_return user;
}

Task<Result<void>> Directory::update_users(std::vector<std::string> names, std::function<Result<void>(User&)> edit,
                                           CallContext context) {
  for (const std::string& name : names) {
    Result<User> user = co_await store_edit(name, edit, context);
    if (!user) co_return std::move(user).error().with_context(fmt::format("user '{}'", name));
  }
  co_await settle_revocation(core_, context.cancel);
  co_return Result<void>();
}

Task<Result<User>> Directory::store_edit(std::string name, std::function<Result<void>(User&)> edit,
                                         CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    cache_.erase(user_key(name));
    CO_TRY(const Cached* const found, co_await read(user_key(name), context));
    if (found == nullptr) co_return no_user();
    std::optional<std::string> before = found->bytes.empty() ? std::nullopt : std::optional(found->bytes);
    CO_TRY(User user, decode_user(found->bytes));
    const bool was_disabled = user.disabled;
    CO_TRY(edit(user));
    if (was_disabled && !user.disabled) user.enabled_unix_ns = std::max(user.enabled_unix_ns + 1, core_.wall.unix_ns());
    CO_TRY(std::string after, encode_user(user));
    CO_TRY(const bool swapped, co_await swap(user_key(name), std::move(before), std::move(after), context));
    if (swapped) co_return user;
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many concurrent changes to the user; try again later");
}

Task<Result<void>> Directory::remove_user(std::string name, CallContext context) {
  if (name == access::kAdministrator)
    co_return Error(Errc::invalid_argument, "the built-in administrator can't be removed");
  co_return co_await erase(user_key(name), no_user(), context);
}

Task<Result<Secret>> Directory::find_webhook(std::string name, CallContext context) {
  CO_TRY(const Cached* const found, co_await read(webhook_key(name), context));
  if (found == nullptr) co_return no_webhook();
  co_return decode_secret(found->bytes);
}

Task<Result<std::vector<Secret>>> Directory::list_webhooks(CallContext context) {
  CO_TRY(const auto items, co_await identity::scan_records(core_.client, keys::kWebhooks, core_.call(context)));
  std::vector<Secret> secrets;
  for (const kv::KeyValue& item : items) {
    CO_TRY(secrets.emplace_back(), decode_secret(item.value));
  }
  co_return secrets;
}

Task<Result<void>> Directory::add_webhook(Secret secret, CallContext context) {
  proto::Secret message;
  message.set_name(secret.name);
  message.set_created_unix_ns(core_.wall.unix_ns());
  message.set_secret(secret.secret);
  message.set_url(secret.url);
  CO_TRY(const bool added,
         co_await swap(webhook_key(secret.name), std::nullopt, seal(RecordType::secret, message), context));
  if (!added) co_return Error(Errc::already_exists, no_webhook().message());
  // Buckets in other groups refer to it.
  co_await core_.client.await_copies(core_.client.system_group(), core_.loop.now(), context.cancel);
  co_return Result<void>{};
}

Task<Result<void>> Directory::remove_webhook(std::string name, CallContext context) {
  return erase(webhook_key(name), no_webhook(), context);
}

}  // namespace cairn::object
