#include "ldap/survey.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "base/printable.h"
#include "ldap/queries.h"

namespace cairn::ldap {

void Survey::note_failure(const std::string& url, const Error& error) {
  warnings_.push_back(describe_failure(url, error));
  is_degraded_ = true;
}

Error Survey::failure() const { return {Errc::unavailable, fmt::format("{}", fmt::join(warnings_, "; "))}; }

Task<Result<void>> Survey::read_server(std::string url, int64_t now_unix_ns) {
  Settings only = settings_;
  only.urls = {url};
  auto connection = std::make_unique<Connection>(reactor_, threads_, cancel_);
  CO_TRY(co_await connection->open(only));
  CO_TRY(Listing listing, co_await read_listing(*connection, only, now_unix_ns));
  listings_.read.push_back(std::move(listing));
  servers_.push_back({std::move(url), std::move(connection)});
  co_return Result<void>();
}

Task<Result<void>> Survey::read(int64_t now_unix_ns) {
  for (const std::string& url : settings_.urls) {
    const Result<void> done = co_await read_server(url, now_unix_ns);
    if (done) continue;
    note_failure(url, done.error());
    if (cancel_.cancelled()) co_return failure();
  }
  if (servers_.empty()) co_return failure();
  listings_.has_first = servers_.front().url == settings_.urls.front();
  listings_.has_all = servers_.size() == settings_.urls.size();
  if (!listings_.has_first) warnings_.push_back(fmt::format("the fallback {} is in use", servers_.front().url));
  if (!listings_.has_all) warnings_.emplace_back("new rights wait until all servers respond");
  co_return Result<void>();
}

void Survey::compare(ServerHistory& history, Time now) {
  if (!listings_.has_first) listings_.replicated = history.replicated[servers_.front().url];
  if (listings_.has_all) history.replicated.clear();
  const Listing& reference = listings_.read.front();
  std::map<std::string, Time> disputed;
  for (size_t index = 1; index < servers_.size(); ++index) {
    const Listing& listing = listings_.read[index];
    std::set<std::string>& replicated = history.replicated[servers_[index].url];
    replicated.clear();
    for (const auto& [subject, user] : listing.users()) replicated.insert(subject);

    const std::vector<std::string> subjects = reference.differences(listing);
    if (subjects.empty()) continue;
    for (const std::string& subject : subjects) {
      const Time since = history.disputed_since.try_emplace(subject, now).first->second;
      disputed.emplace(subject, since);
      if (now >= since + seconds(settings_.refresh_seconds)) is_degraded_ = true;
    }
    const Listing& naming = listing.users().contains(subjects.front()) ? listing : reference;
    warnings_.push_back(fmt::format("{} and {} disagree about {} users, such as '{}'; check their replication",
                                    servers_.front().url, servers_[index].url, subjects.size(),
                                    printable(naming.users().at(subjects.front()).name)));
  }
  // A server's outage settles no dispute.
  if (listings_.has_all) history.disputed_since = std::move(disputed);
}

Task<Result<void>> Survey::confirm_unlocks(SyncPlan& plan) {
  size_t failures = 0;
  for (size_t index = 0; index < servers_.size(); ++index) {
    const Listing& listing = listings_.read[index];
    std::vector<std::string> dns;
    dns.reserve(plan.unlocked.size());
    for (const std::string& name : plan.unlocked) dns.push_back(listing.users().at(plan.changed.at(name).subject).dn);
    const Result<void> readable =
        co_await check_locks_readable(*servers_[index].connection, settings_, listing, std::move(dns));
    if (readable) continue;
    ++failures;
    note_failure(servers_[index].url, readable.error());
  }
  if (failures == 0) co_return Result<void>();
  for (const std::string& name : plan.unlocked) plan.changed.erase(name);
  plan.unlocked.clear();
  if (failures == servers_.size()) co_return failure();
  co_return Result<void>();
}

}  // namespace cairn::ldap
