#include "ldap/service.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "base/audit_log.h"
#include "base/health_codes.h"
#include "base/log.h"
#include "ldap/queries.h"
#include "ldap/survey.h"
#include "ldap/sync.h"
#include "reactor/deadline.h"
#include "reactor/offload_start.h"

namespace cairn::ldap {
namespace {

constexpr size_t kParallelLogins = 4;
constexpr Duration kLoginQueueTimeout = seconds(10);
constexpr Duration kLoginLookupTimeout = seconds(3);
constexpr Duration kScheduleInterval = seconds(5);

// Takes the directory's name off the user's. Null: there is no such directory.
identity::ProviderPtr take_directory(const identity::Catalog& catalog, std::string& user, bool may_omit) {
  std::vector<identity::ProviderPtr> others;
  for (const auto& [name, provider] : catalog.providers()) {
    if (provider->kind != identity::ProviderKind::ldap) continue;
    if (user.ends_with("@" + name)) {
      user.resize(user.size() - name.size() - 1);
      return provider;
    }
    others.push_back(provider);
  }
  return may_omit && others.size() == 1 ? others.front() : nullptr;
}

// Repeats all of `attempt` with each server in turn, since one that accepts the bind may still fail a search.
template <typename T, typename Attempt>
Task<Result<T>> try_each_server(identity::ProviderPtr provider, CancelToken cancel, Attempt attempt) {
  CO_TRY(Settings settings, Settings::decode(provider->settings));
  const std::vector<std::string> urls = settings.urls;
  std::string causes;
  for (const std::string& url : urls) {
    settings.urls = {url};
    Result<T> outcome = co_await attempt(settings);
    if (outcome.code() != Errc::unavailable || cancel.cancelled()) co_return outcome;
    if (!causes.empty()) causes += "; ";
    causes += describe_failure(url, outcome.error());
  }
  co_return Error(Errc::unavailable, std::move(causes));
}

struct ServerAccess {
  Reactor& reactor;
  OffloadPool& threads;
  CancelToken cancel;
};

Task<Result<Entry>> look_up_login(ServerAccess via, Settings server, std::string name) {
  Connection connection(via.reactor, via.threads, via.cancel);
  CO_TRY(co_await connection.open(server));
  co_return co_await find_login_entry(connection, server, std::move(name));
}

}  // namespace

Service::Service(Context context)
    : context_(std::move(context)),
      background_(context_.reactor),
      alarms_(context_.reactor),
      logins_(context_.reactor, kParallelLogins),
      syncs_(context_.reactor, 1) {}

Result<void> Service::start_threads() { return start_offload_pool(threads_, "cairn-ldap", kParallelLogins + 2); }

Task<void> Service::run() {
  while (co_await context_.reactor.sleep(kScheduleInterval, background_.token())) co_await sync_due_directories();
}

Task<void> Service::sync_due_directories() {
  std::map<std::string, identity::ProviderPtr> own;
  if (context_.leads()) {
    const auto catalog = co_await context_.users.catalog().read({.cancel = background_.token()});
    if (!catalog) co_return;
    for (const auto& [name, provider] : (*catalog)->providers()) {
      if (provider->kind == identity::ProviderKind::ldap && !provider->disabled) own[name] = provider;
    }
  }
  for (const auto& [name, began] : last_syncs_) {
    if (!own.contains(name)) alarms_.clear(name);
  }
  std::erase_if(histories_, [&](const auto& item) { return !own.contains(item.first); });
  std::erase_if(last_syncs_, [&](const auto& item) { return !own.contains(item.first); });
  for (const auto& [name, provider] : own) {
    const Duration interval = seconds(Settings::decode(provider->settings).value_or(Settings()).refresh_seconds);
    if (last_syncs_.contains(name) && context_.reactor.now() < last_syncs_.at(name) + interval) continue;
    if (!background_.token().cancelled()) (void)co_await sync(provider, false);
  }
}

void Service::report(const std::string& directory, const Result<Summary>& outcome) {
  const bool holds_removals = outcome && outcome->held_users + outcome->held_memberships > 0;
  if (outcome && !holds_removals && !outcome->is_degraded) {
    alarms_.clear(directory);
    return;
  }
  Alarm alarm{.danger = "users keep the rights that they had, also those who have lost them in the directory",
              .unhealthy = false};
  if (holds_removals) {
    alarm.code = health_code::kLdapRemovalsHeld;
    alarm.what = fmt::format("{} users and {} memberships have vanished from directory {}", outcome->held_users,
                             outcome->held_memberships, directory);
    alarm.cure = fmt::format(
        "restore the rights of the bind account, or if they are really gone: cairn ldap sync {} --accept-removals",
        directory);
  } else if (outcome) {
    alarm.code = health_code::kLdapGrantsHeld;
    alarm.what = fmt::format("directory {}: {}", directory, fmt::join(outcome->warnings, "; "));
    alarm.danger = "new rights wait; so may the deletion of a user, and changes of a group that both grants and denies";
    alarm.cure = fmt::format(
        "repair the server, or leave it out of the --url options of 'cairn ldap update'; check with: cairn ldap test "
        "{}",
        directory);
  } else {
    alarm.code = health_code::kLdapSyncFailed;
    alarm.unhealthy = true;
    alarm.what = fmt::format("directory {} can't be synced: {}", directory, outcome.error().message());
    alarm.cure = fmt::format("remove the cause, and check with: cairn ldap test {}", directory);
  }
  LOG(warn, "ldap: {}", alarm.what);
  alarms_.raise(directory, std::move(alarm));
}

Task<Result<Summary>> Service::sync(identity::ProviderPtr provider, bool accepts_removals) {
  CO_TRY(co_await syncs_.take(1, background_.token()));
  const Time began = context_.reactor.now();
  Result<Summary> outcome = co_await sync_alone(provider, began, accepts_removals);
  syncs_.give();
  if (context_.leads() && !background_.token().cancelled()) {
    last_syncs_[provider->name] = began;
    report(provider->name, outcome);
  }
  co_return outcome;
}

Task<Result<Summary>> Service::sync_alone(identity::ProviderPtr provider, Time began, bool accepts_removals) {
  const CancelToken cancel = background_.token();
  object::Directory& directory = context_.users;
  CO_TRY(start_threads());
  CO_TRY(const Settings settings, Settings::decode(provider->settings));
  Survey survey(context_.reactor, *threads_, cancel, settings);
  CO_TRY(co_await survey.read(context_.wall_clock.unix_ns()));
  const auto history = histories_.try_emplace(provider->name, std::make_shared<ServerHistory>()).first->second;
  co_await offload(*threads_, context_.reactor, [&] { survey.compare(*history, began); });
  const Listing& listing = survey.listings().read.front();
  // Users are disabled even if the cluster has no room for further groups.
  const Result<void> grouped = co_await add_listed_groups(directory, *provider, listing, cancel);
  CO_TRY(const auto kms_keys, co_await directory.master_keys().list({.cancel = cancel}));
  std::set<identity::Id> admitted;
  for (const object::MasterKey& key : kms_keys) admitted.insert(key.groups.begin(), key.groups.end());
  if (context_.read_groups_of_shares) {
    CO_TRY(const identity::Ids of_shares, co_await context_.read_groups_of_shares(cancel));
    admitted.insert(of_shares.begin(), of_shares.end());
  }
  CO_TRY(const auto users, co_await directory.list_users({.cancel = cancel}));
  CO_TRY(const identity::CatalogPtr catalog, co_await directory.catalog().read({.cancel = cancel}));
  const identity::ProviderPtr current = catalog->provider_with(provider->id);
  if (!current || current->settings != provider->settings)
    co_return Error(Errc::condition_failed, "the settings have changed during the sync");
  const int64_t now_unix_ns = context_.wall_clock.unix_ns();
  SyncPlan plan = co_await offload(*threads_, context_.reactor, [&] {
    return plan_sync(survey.listings(), *provider, *catalog, users, accepts_removals, now_unix_ns, admitted);
  });
  const Result<void> confirmed = co_await survey.confirm_unlocks(plan);
  CO_TRY(co_await apply_sync(directory, provider, plan, context_.secrets, cancel));
  if (!plan.added.empty() || !plan.changed.empty()) {
    log::audit(fmt::format("admin: directory {}: added {} users and changed {}", provider->name, plan.added.size(),
                           plan.changed.size()));
  }
  if (!confirmed) co_return confirmed.error();
  if (!grouped) co_return grouped.error();
  const size_t unresolved = co_await offload(*threads_, context_.reactor, [&] { return listing.unresolved_members(); });
  co_return Summary{listing.users().size(), listing.groups().size(), listing.skipped(),
                    plan.held_users,        plan.held_memberships,   unresolved,
                    survey.warnings(),      survey.is_degraded()};
}

Task<Result<std::string>> Service::find_subject(Settings settings, Credentials login) {
  CO_TRY(start_threads());
  Connection connection(context_.reactor, *threads_, background_.token());
  CO_TRY(co_await connection.open(settings));
  co_return co_await verify_password(connection, settings, login.name, login.password, context_.wall_clock.unix_ns());
}

Task<Result<object::UserPtr>> Service::admit(identity::ProviderPtr provider, Credentials login) {
  if (provider->disabled || login.name.empty() || login.password.empty()) co_return Error(Errc::unauthenticated);
  Deadline queue(context_.reactor, context_.reactor.now() + kLoginQueueTimeout, background_.token());
  CO_TRY(co_await logins_.take(1, queue.token()));
  const auto attempt = [&](const Settings& server) { return find_subject(server, login); };
  const Result<std::string> subject = co_await try_each_server<std::string>(provider, background_.token(), attempt);
  logins_.give();
  if (!subject) co_return subject.error();
  const object::CallContext call{.cancel = background_.token()};
  Result<object::UserPtr> user = co_await context_.users.find_outside_user(provider->outside_id(*subject), call);
  // It has been added or enabled since the last sync.
  if (user ? (*user)->disabled_outside : user.code() == Errc::not_found) {
    CO_TRY(const Summary synced, co_await sync(provider, false));
    user = co_await context_.users.find_outside_user(provider->outside_id(*subject), call);
    if (!user && !synced.warnings.empty()) co_return Error(Errc::unavailable, synced.warnings.front());
  }
  if (user && !context_.users.is_active(**user)) co_return Error(Errc::unauthenticated);
  co_return user;
}

Task<Result<object::UserPtr>> Service::log_in(Credentials login, bool may_omit_directory) {
  const Error outage(Errc::unavailable, "the directory can't verify the login now; try again later");
  const auto catalog = co_await context_.users.catalog().read({.cancel = background_.token()});
  if (!catalog) co_return outage;
  const identity::ProviderPtr provider = take_directory(**catalog, login.name, may_omit_directory);
  if (!provider) co_return Error(Errc::not_found, "there is no such directory; a user's name is USER@DIRECTORY");
  Result<object::UserPtr> user = co_await admit(provider, std::move(login));
  if (user) co_return user;
  if (user.code() == Errc::not_found || user.code() == Errc::unauthenticated)
    co_return Error(Errc::unauthenticated, "the user's name or password is wrong, or the user is disabled");
  LOG(warn, "ldap: a login through directory {} has failed: {}", provider->name, user.error().to_string());
  co_return outage;
}

Task<Result<object::UserPtr>> Service::find_login(std::string name) {
  Deadline limit(context_.reactor, context_.reactor.now() + kLoginLookupTimeout, background_.token());
  CO_TRY(const identity::CatalogPtr catalog, co_await context_.users.catalog().read({.cancel = limit.token()}));
  const identity::ProviderPtr provider = take_directory(*catalog, name, false);
  if (!provider || provider->disabled) co_return Error(Errc::not_found);
  CO_TRY(const Settings settings, Settings::decode(provider->settings));
  CO_TRY(start_threads());
  CO_TRY(co_await logins_.take(1, limit.token()));
  const ServerAccess via{context_.reactor, *threads_, limit.token()};
  const auto attempt = [&](const Settings& server) { return look_up_login(via, server, name); };
  const Result<Entry> entry = co_await try_each_server<Entry>(provider, limit.token(), attempt);
  logins_.give();
  if (!entry) co_return entry.error();
  const object::CallContext call{.cancel = limit.token()};
  co_return co_await context_.users.find_outside_user(provider->outside_id(entry->subject(settings.active_directory)),
                                                      call);
}

Task<Result<Summary>> Service::test(Settings settings, std::optional<Credentials> login) {
  CO_TRY(start_threads());
  const int64_t now_unix_ns = context_.wall_clock.unix_ns();
  Summary summary;
  std::optional<Listing> first;
  const std::vector<std::string> urls = settings.urls;
  for (const std::string& url : urls) {
    settings.urls = {url};
    Connection connection(context_.reactor, *threads_, background_.token());
    CO_TRY(co_await connection.open(settings));
    Result<Listing> listing = co_await read_listing(connection, settings, now_unix_ns);
    if (!listing) co_return std::move(listing).error().with_context(url);
    summary.users = listing->users().size();
    summary.groups = listing->groups().size();
    summary.skipped = listing->skipped();
    summary.unresolved_members =
        co_await offload(*threads_, context_.reactor, [&] { return listing->unresolved_members(); });
    if (summary.users == 0) {
      co_return Error(Errc::not_found,
                      fmt::format("{}: step 'users': the bind account sees no user with an id and the attribute {}; "
                                  "check its rights, --base, --user-filter and --active-directory",
                                  url, settings.name_attribute));
    }
    Result<void> readable = co_await check_locks_readable(connection, settings, *listing, {});
    if (!readable) co_return std::move(readable).error().with_context(url);
    if (login) CO_TRY(co_await verify_password(connection, settings, login->name, login->password, now_unix_ns));
    if (!first) {
      first = *std::move(listing);
      continue;
    }
    const Listing& reference = *first;
    const size_t differing =
        co_await offload(*threads_, context_.reactor, [&] { return reference.differences(*listing).size(); });
    if (differing > 0) {
      summary.warnings.push_back(
          fmt::format("{} and {} disagree about {} users; check their replication", urls.front(), url, differing));
    }
  }
  co_return summary;
}

Task<Result<DomainFacts>> Service::inspect_domain(Settings settings, std::string computer) {
  CO_TRY(start_threads());
  Connection connection(context_.reactor, *threads_, background_.token());
  CO_TRY(co_await connection.open(settings));
  CO_TRY(DomainFacts domain, co_await read_domain(connection));
  const auto look_up = [&] { return check_domain_dns(domain.dns_name); };
  CO_TRY(co_await offload(*threads_, context_.reactor, look_up));
  if (!computer.empty()) CO_TRY(co_await check_computer(connection, domain, computer));
  co_return domain;
}

Task<Result<void>> Service::join_domain(Settings settings, DomainFacts domain, Credentials administrator,
                                        ComputerAccount account) {
  CO_TRY(start_threads());
  Connection connection(context_.reactor, *threads_, background_.token());
  CO_TRY(co_await connection.open(settings));
  if (administrator.name.find_first_of("@\\=") == std::string::npos) administrator.name += "@" + domain.dns_name;
  CO_TRY(co_await connection.bind("login", administrator.name, administrator.password));
  co_return co_await write_computer(connection, domain, account);
}

Task<Result<void>> Service::change_computer_password(identity::Id directory, Credentials computer, std::string next) {
  CO_TRY(const identity::CatalogPtr catalog, co_await context_.users.catalog().read({.cancel = background_.token()}));
  const identity::ProviderPtr provider = catalog->provider_with(directory);
  if (!provider) co_return Error(Errc::not_found, "step 'directory': it has been removed");
  CO_TRY(const Settings settings, Settings::decode(provider->settings));
  CO_TRY(start_threads());
  Connection connection(context_.reactor, *threads_, background_.token());
  CO_TRY(co_await connection.open(settings));
  co_return co_await swap_computer_password(connection, computer.name, computer.password, std::move(next));
}

}  // namespace cairn::ldap
