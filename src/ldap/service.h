// Service: a node's use of LDAP directories. It lives on reactor 0, and starts its threads when they are first needed.
//
// Only a login waits for a directory. Requests use the users and groups that the last sync has stored.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/alarms.h"
#include "ldap/computer_account.h"
#include "ldap/settings.h"
#include "object/directory.h"
#include "reactor/offload.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::ldap {

struct ServerHistory;

struct Credentials {
  std::string name{};
  std::string password{};
};

struct Summary {
  size_t users = 0;
  size_t groups = 0;
  size_t skipped = 0;     // see Listing
  size_t held_users = 0;  // see sync.h
  size_t held_memberships = 0;
  size_t unresolved_members = 0;        // see Listing
  std::vector<std::string> warnings{};  // about servers that fail or disagree
  bool is_degraded = false;             // see Survey
};

class Service {
 public:
  // All outlive it.
  struct Context {
    Reactor& reactor;
    const WallClock& wall_clock;
    Rng& secrets;
    object::Directory& users;
    std::function<bool()> leads;  // true on the one node that syncs periodically
    std::function<Task<Result<identity::Ids>>(CancelToken)> read_groups_of_shares{};  // empty: there are none
  };
  explicit Service(Context context);

  void start() { background_.spawn(&Service::run, this); }
  // Calls that are in flight or come later fail.
  Task<void> stop() { return background_.close(); }
  std::vector<Alarm> alarms() const { return alarms_.list(); }

  // The name is USER@DIRECTORY; with `may_omit_directory`, also USER while there is only one directory.
  // Errors, which are fit for strangers: not_found (no such directory), unauthenticated, unavailable.
  Task<Result<object::UserPtr>> log_in(Credentials login, bool may_omit_directory);

  // The user that USER@DIRECTORY logs in as, which may have another name. Errors: not_found, and those of an outage.
  Task<Result<object::UserPtr>> find_login(std::string name);

  // The errors of the rest name the step that has failed.
  //
  // Tries each server, and changes nothing.
  Task<Result<Summary>> test(Settings settings, std::optional<Credentials> login);
  Task<Result<Summary>> sync(identity::ProviderPtr provider, bool accepts_removals);
  // Also checks this node's DNS, and the account of `computer` unless that is empty.
  Task<Result<DomainFacts>> inspect_domain(Settings settings, std::string computer);
  Task<Result<void>> join_domain(Settings settings, DomainFacts domain, Credentials administrator,
                                 ComputerAccount account);
  // It can be repeated.
  Task<Result<void>> change_computer_password(identity::Id directory, Credentials computer, std::string next);

 private:
  Task<void> sync_due_directories();
  Task<void> run();
  Result<void> start_threads();
  Task<Result<std::string>> find_subject(Settings settings, Credentials login);
  Task<Result<object::UserPtr>> admit(identity::ProviderPtr provider, Credentials login);
  Task<Result<Summary>> sync_alone(identity::ProviderPtr provider, Time began, bool accepts_removals);
  void report(const std::string& directory, const Result<Summary>& outcome);

  const Context context_;
  Scope background_;
  Alarms alarms_;
  Semaphore logins_;  // fewer than there are threads, so that a flood of logins delays no sync
  Semaphore syncs_;
  std::map<std::string, Time> last_syncs_;  // Invariant: it has each directory that has an alarm
  std::map<std::string, std::shared_ptr<ServerHistory>> histories_;  // by directory; shared with a running sync
  std::optional<OffloadPool> threads_;
};

}  // namespace cairn::ldap
