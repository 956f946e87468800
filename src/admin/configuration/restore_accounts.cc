// Users, access keys, encryption keys, webhooks and tokens. They keep their ids, to which keys and ACLs refer.
#include <fmt/format.h>

#include <utility>

#include "admin/configuration/records.h"
#include "admin/configuration/restore_run.h"
#include "object/directory.h"
#include "object/records.h"

namespace cairn::admin::configuration {
namespace {

struct AccountIdentity {
  std::string name{};
  std::string user{};  // of an access key
  Id128 id{};          // of a user
};

Result<AccountIdentity> identify_account(Section section, std::string_view record) {
  if (section == Section::user) {
    TRY(const object::User user, object::decode_user(record));
    return AccountIdentity{.name = user.name, .id = user.id};
  }
  if (section == Section::access_key) {
    TRY(const auto key, object::decode_access_key(record));
    return AccountIdentity{key.access_key, key.user};
  }
  if (section == Section::token) {
    TRY(const TokenRecord token, TokenRecord::unseal(record));
    return AccountIdentity{token.principal.name};
  }
  TRY(const object::Secret secret, object::decode_secret(record));
  return AccountIdentity{secret.name};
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
  if (current) {
    if (accounts.section != Section::user) co_return Outcome::exists();
    CO_TRY(const object::User user, object::decode_user(*current));
    if (user.id == saved.id) co_return Outcome{"it keeps the settings that it has now"};
    co_return Outcome::skip("another user has this name; restored policies that mention the name apply to that user");
  }
  if (run.checkpoint.accounts_restored) co_return Outcome::skip("it was removed after this job had restored it");
  if (run.is_dry()) co_return Outcome();
  kv::Batch batch{.conditions = {{key, kv::Condition::Kind::absent}}, .mutations = {{key, record}}};
  Result<void> stored =
      co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::client, run.services.call());
  if (stored.code() == Errc::condition_failed) co_return Error(Errc::busy, "it was created at the same time");
  CO_TRY(std::move(stored));
  co_return Outcome();
}

}  // namespace

Task<Result<void>> restore_accounts(RestoreRun& run) {
  bool complete = true;
  for (const AccountSection& accounts : kAccountSections) {
    for (const auto& [name, record] : run.archive[accounts.section]) {
      const Result<Outcome> outcome = co_await restore_account(run, accounts, name, record);
      // All further items would wait for the system group too.
      if (is_transient(outcome.code())) co_return outcome.error();
      if (accounts.section == Section::user && (!outcome || outcome->skipped)) run.missing_users.insert(name);
      complete = complete && outcome.has_value();
      CO_TRY(co_await run.finish({accounts.kind, name.empty() ? "(SSE-S3)" : name}, outcome));
    }
  }
  // Objects in other groups are unreadable without their encryption key.
  client::Client& client = run.services.client;
  co_await client.await_copies(client.system_group(), run.services.clock.now(), run.services.cancel);
  if (complete && run.missing_users.empty()) run.checkpoint.accounts_restored = true;
  co_return co_await run.store_checkpoint();
}

}  // namespace cairn::admin::configuration
