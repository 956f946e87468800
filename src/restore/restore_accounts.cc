// Named policies, groups, users, access keys, encryption keys, webhooks and tokens. They keep their ids, to which other
// records and ACLs refer.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "file/codec.h"
#include "identity/token_record.h"
#include "object/directory.h"
#include "object/records.h"
#include "object/user_mentions.h"
#include "restore/records.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

constexpr size_t kMaxRememberedKeyIds = 16'384;

struct AccountIdentity {
  std::string name{};
  std::string user{};           // of an access key
  Id128 id{};                   // of a user
  identity::Id catalog_id = 0;  // of a group, a named policy or a provider
  identity::Ids needs{};        // the groups and named policies that it has
  std::string outside_id{};     // of a user or group
  bool disabled = false;        // of a user
};

Result<AccountIdentity> identify_account(Section section, std::string_view record) {
  if (section == Section::user) {
    TRY(const object::User user, object::decode_user(record));
    AccountIdentity account{.name = user.name, .id = user.id, .needs = user.groups, .outside_id = user.outside_id};
    account.disabled = user.disabled;
    for (const identity::Id policy : user.policies) identity::set_member(account.needs, policy, true);
    return account;
  }
  if (section == Section::identity_provider) {
    TRY(const auto provider, identity::Provider::decode(record));
    return AccountIdentity{.name = provider.name, .catalog_id = provider.id};
  }
  if (section == Section::user_group) {
    TRY(const auto group, identity::Group::decode(record));
    return AccountIdentity{
        .name = group.name, .catalog_id = group.id, .needs = group.policies, .outside_id = group.outside_id};
  }
  if (section == Section::named_policy) {
    TRY(const auto policy, identity::NamedPolicy::decode(record));
    TRY(access::Policy::parse(policy.text, access::Policy::Kind::identity));
    return AccountIdentity{.name = policy.name, .catalog_id = policy.id};
  }
  if (section == Section::access_key) {
    TRY(const auto key, object::decode_access_key(record));
    return AccountIdentity{key.access_key, key.user};
  }
  if (section == Section::token) {
    TRY(const std::string_view bytes, identity::unseal_token(record));
    identity::TokenRecord token;
    if (!file::decode(bytes, token)) return identity::malformed_token();
    return AccountIdentity{token.principal.name};
  }
  if (section == Section::key_server) {
    TRY(object::KeyServer::decode(record));
    return AccountIdentity{std::string(object::keys::kKeyServerName)};
  }
  if (section == Section::encryption_key) {
    TRY(const auto key, object::MasterKey::decode(record));
    return AccountIdentity{key.name};
  }
  TRY(const object::Secret secret, object::decode_secret(record));
  return AccountIdentity{secret.name};
}

Task<Result<void>> check_saved_gid(RestoreRun& run, const std::string& record) {
  CO_TRY(const auto group, identity::Group::decode(record));
  if (group.gid == 0) co_return Result<void>();
  CO_TRY(const auto catalog, co_await run.services.objects.directory().catalog().read(run.services.call()));
  co_return catalog->check_gid(group);
}

Task<Result<void>> replace_key_record(RestoreRun& run, const std::string& key, const std::string& current,
                                      std::string next) {
  if (run.is_dry()) co_return Result<void>();
  client::Client& client = run.services.client;
  kv::Batch batch{.conditions = {{key, kv::Condition::Kind::equals, current}}, .mutations = {{key, std::move(next)}}};
  Result<void> stored =
      co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::client, run.services.call());
  if (stored.code() == Errc::condition_failed) co_return Error(Errc::busy, "it was changed at the same time");
  co_return stored;
}

// The saved keys need the transit keys that wrapped them, until a rewrap has moved them to the current one.
Task<Result<Outcome>> restore_transit_keys(RestoreRun& run, const std::string& key, const std::string& current,
                                           const std::string& record) {
  CO_TRY(auto merged, object::KeyServer::decode(current));
  CO_TRY(const auto saved, object::KeyServer::decode(record));
  const size_t known = merged.transits.size();
  for (const object::TransitSettings& transit : saved.transits) {
    const auto is_same = [&transit](const object::TransitSettings& one) { return one.has_same_key(transit); };
    if (std::ranges::none_of(merged.transits, is_same)) merged.transits.push_back(transit);
  }
  if (merged.transits.size() == known || run.checkpoint.accounts_restored)
    co_return Outcome{"it keeps the settings that it has now"};
  merged.revision = run.services.rng.next();
  CO_TRY(co_await replace_key_record(run, key, current, merged.encode()));
  co_return Outcome{"the saved server is used beside the current one until you run cairn kms server rewrap"};
}

// A recovery of the system group may have undone a rotation, whose objects still exist.
Task<Result<Outcome>> restore_key_versions(RestoreRun& run, const std::string& key, const std::string& current,
                                           const std::string& record) {
  CO_TRY(auto merged, object::MasterKey::decode(current));
  CO_TRY(const auto saved, object::MasterKey::decode(record));
  if (merged.versions.front().id != saved.versions.front().id) {
    const auto was_allowed = [&saved](uint64_t group) { return std::ranges::count(saved.groups, group) > 0; };
    if (saved.groups.empty() || (!merged.groups.empty() && std::ranges::all_of(merged.groups, was_allowed)))
      co_return Outcome::exists();
    co_return Error(Errc::condition_failed,
                    "another key has this name, and lets more users read the objects that are pulled; restrict it to "
                    "the saved key's groups with 'cairn kms restrict', or cancel the job");
  }
  Outcome outcome;
  if (merged.take_versions(saved)) {
    CO_TRY(co_await replace_key_record(run, key, current, merged.encode()));
    outcome.message = "its missing versions are added";
  }
  if (merged.groups != saved.groups) {
    outcome.message.append(outcome.message.empty() ? "" : "; ")
        .append("it keeps the users that it has now, which differ from the saved ones: see cairn kms restrict");
  }
  co_return outcome;
}

Task<Result<Outcome>> restore_account(RestoreRun& run, AccountSection accounts, const std::string& name,
                                      const std::string& record) {
  CO_TRY(const AccountIdentity saved, identify_account(accounts.section, record));
  if (saved.name != name) co_return Error(Errc::corrupt, "the saved record has another name");
  if (run.missing_users.contains(saved.user))
    co_return Outcome::skip(fmt::format("its user '{}' is not restored", saved.user));

  client::Client& client = run.services.client;
  const std::string key = std::string(accounts.prefix) + name;
  CO_TRY(const auto current, co_await client.kv_get(client.system_group(), key, run.services.call()));
  if (current == record) co_return Outcome();
  if (current && accounts.section == Section::key_server)
    co_return co_await restore_transit_keys(run, key, *current, record);
  if (current && accounts.section == Section::encryption_key)
    co_return co_await restore_key_versions(run, key, *current, record);
  if (current && saved.catalog_id != 0) {
    CO_TRY(const AccountIdentity existing, identify_account(accounts.section, *current));
    if (existing.catalog_id == saved.catalog_id) co_return Outcome{"it keeps the settings that it has now"};
    if (accounts.section == Section::user_group) CO_TRY(co_await check_saved_gid(run, record));
    co_return Outcome::skip(fmt::format("another {} has this name; remove that, and restore again", accounts.kind));
  }
  if (current) {
    if (accounts.section != Section::user) co_return Outcome::exists();
    CO_TRY(const object::User user, object::decode_user(*current));
    if (user.id == saved.id) co_return Outcome{"it keeps the settings that it has now"};
    co_return Outcome::skip("another user has this name; restored policies that mention the name apply to that user");
  }
  if (run.has_restored(accounts.kind, name) || (run.checkpoint.accounts_restored && !run.remembers_all()))
    co_return Outcome::revoked();
  if (const auto lacking = run.incomplete_providers.find(saved.catalog_id); lacking != run.incomplete_providers.end()) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("its {} is not restored, and would come back without its restrictions", lacking->second));
  }
  // Without one of them, it could lose a Deny.
  for (const identity::Id id : saved.needs) {
    if (const auto missing = run.missing_rights.find(id); missing != run.missing_rights.end())
      co_return Outcome::skip(fmt::format("its {} is not restored", missing->second));
  }
  kv::Batch batch{.conditions = {{key, kv::Condition::Kind::absent}}, .mutations = {{key, record}}};
  if (accounts.section == Section::user && !saved.outside_id.empty()) {
    const std::string index = std::string(identity::kOutsidePrefix) + saved.outside_id;
    CO_TRY(const auto other, co_await client.kv_get(client.system_group(), index, run.services.call()));
    if (other)
      co_return Outcome::skip(fmt::format(
          "the same person is now user '{}'; disable its provider, remove that user, and restore again", *other));
    batch.conditions.push_back({index, kv::Condition::Kind::absent});
    batch.mutations.push_back({index, name});
  }
  if (accounts.section == Section::user_group) CO_TRY(co_await check_saved_gid(run, record));
  if (run.is_dry()) co_return Outcome();
  if (accounts.section == Section::user) batch.mutations.push_back({object::kMentionsStateKey, std::nullopt});
  if (saved.catalog_id != 0)
    batch.mutations.push_back({identity::kCatalogRevisionKey, identity::new_revision(run.services.rng)});
  Result<void> stored =
      co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::client, run.services.call());
  if (stored.code() == Errc::condition_failed) co_return Error(Errc::busy, "it was created at the same time");
  CO_TRY(std::move(stored));
  co_return Outcome();
}

// For a skipped user. Errors: condition_failed, if it was disabled, and a provider of this cluster lets the person in.
Task<Result<void>> check_still_locked_out(RestoreRun& run, const std::string& record) {
  CO_TRY(const AccountIdentity saved, identify_account(Section::user, record));
  if (!saved.disabled || saved.outside_id.empty() || run.checkpoint.accounts_restored) co_return Result<void>();
  object::Directory& directory = run.services.objects.directory();
  const client::CallContext call = run.services.call();
  const object::CallContext context{.deadline = call.deadline, .cancel = call.cancel};
  CO_TRY(const identity::CatalogPtr catalog, co_await directory.catalog().read(call));
  // By name, since the provider may have been created again by hand.
  const auto provider = catalog->providers().find(saved.name.substr(saved.name.rfind('@') + 1));
  if (provider == catalog->providers().end()) co_return Result<void>();
  const std::string subject = saved.outside_id.substr(saved.outside_id.find(':') + 1);
  const auto user = co_await directory.find_outside_user(provider->second->outside_id(subject), context);
  if (!user && user.code() != Errc::not_found) co_return user.error();
  if (user && (*user)->disabled) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      user ? fmt::format("it was disabled, but the same person is now an enabled user; run 'cairn user disable {}'",
                         (*user)->name)
           : std::string("it was disabled, and its provider would create it anew; remove what has taken its name, or "
                         "that of its group or policy"));
}

// Pulled objects become unreadable if a version of their key is gone, so the job must pull them again.
Task<Result<void>> note_encryption_keys(RestoreRun& run, AccountSection accounts) {
  client::Client& client = run.services.client;
  std::set<uint64_t> ids;
  for (const auto& [name, saved] : run.archive[accounts.section]) {
    CO_TRY(const auto record,
           co_await client.kv_get(client.system_group(), std::string(accounts.prefix) + name, run.services.call()));
    const auto key = object::MasterKey::decode(record.value_or(""));
    if (!key) continue;
    for (const object::KeyVersion& version : key->versions) ids.insert(version.id);
  }
  std::vector<uint64_t>& known = run.checkpoint.key_ids;
  const bool fits = ids.size() <= kMaxRememberedKeyIds;
  if (!fits || !std::ranges::includes(ids, known)) run.checkpoint.pulled.clear();
  if (fits) known.assign(ids.begin(), ids.end());
  co_return Result<void>();
}

// Notes an account that is not restored, for those that depend on it.
Result<void> note_missing_account(RestoreRun& run, AccountSection accounts, const std::string& name,
                                  const std::string& record) {
  if (accounts.section == Section::user) run.missing_users.insert(name);
  const Result<AccountIdentity> saved = identify_account(accounts.section, record);
  const std::string label = fmt::format("{} '{}'", accounts.kind, name);
  if (const identity::Id provider = saved ? identity::provider_id_of(saved->outside_id) : 0)
    run.incomplete_providers.emplace(provider, label);
  if (accounts.section == Section::user_group || accounts.section == Section::named_policy ||
      accounts.section == Section::identity_provider) {
    if (!saved) return saved.error();
    run.missing_rights[saved->catalog_id] = label;
  }
  return {};
}

}  // namespace

Task<Result<void>> restore_accounts(RestoreRun& run) {
  // Providers come last, because a sync or a login creates the users and groups that it doesn't find. Until then,
  // their users are locked out.
  static_assert(kAccountSections.front().section == Section::identity_provider);
  auto sections = kAccountSections;
  std::ranges::rotate(sections, sections.begin() + 1);
  bool complete = true;
  for (const AccountSection& accounts : sections) {
    for (const auto& [name, record] : run.archive[accounts.section]) {
      Result<Outcome> outcome = co_await restore_account(run, accounts, name, record);
      if (accounts.section == Section::user && outcome && outcome->skipped) {
        const Result<void> locked_out = co_await check_still_locked_out(run, record);
        if (!locked_out) outcome = locked_out.error();
      }
      // All further items would wait for the system group too.
      if (is_transient(outcome.code())) {
        (void)co_await run.store_checkpoint();
        co_return outcome.error();
      }
      if (!outcome || outcome->skipped) CO_TRY(note_missing_account(run, accounts, name, record));
      // One that differs may be from after the job's date, and must then be removed to be restored.
      if (outcome && !outcome->skipped && (outcome->message.empty() || !run.has_date_limit()))
        run.set_restored(accounts.kind, name);
      complete = complete && outcome.has_value();
      CO_TRY(co_await run.finish({accounts.kind, name.empty() ? "(SSE-S3)" : name}, outcome));
    }
    if (accounts.section == Section::encryption_key) CO_TRY(co_await note_encryption_keys(run, accounts));
    // Every gateway must know the groups before it can meet their members, and the providers before the job ends.
    if ((accounts.section == Section::user_group || accounts.section == Section::identity_provider) &&
        !run.archive[accounts.section].empty())
      (void)co_await run.services.clock.sleep(object::kSettleTime);
  }
  // Objects in other groups are unreadable without their encryption key.
  client::Client& client = run.services.client;
  co_await client.await_copies(client.system_group(), run.services.clock.now(), run.services.cancel);
  if (complete && run.missing_users.empty() && run.missing_rights.empty()) run.checkpoint.accounts_restored = true;
  co_return co_await run.store_checkpoint();
}

}  // namespace cairn::restore
