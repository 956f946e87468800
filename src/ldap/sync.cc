#include "ldap/sync.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <optional>
#include <set>
#include <utility>

#include "base/printable.h"

namespace cairn::ldap {
namespace {

constexpr size_t kGroupsPerChange = 500;
constexpr size_t kMaxOwnNameBytes = 256;

// One that the listing lacks is disabled.
object::OutsidePerson listed_person(const Listing& listing, const std::string& subject) {
  object::OutsidePerson person{.subject = subject, .disabled = true, .as_of_unix_ns = listing.as_of_unix_ns()};
  const auto found = listing.users().find(subject);
  if (found == listing.users().end()) return person;
  person.name = found->second.name;
  person.display_name = found->second.display_name;
  person.groups = listing.groups_of(found->second);
  // Leaving out some groups could leave out a policy that denies.
  person.disabled = found->second.disabled || person.groups.size() > identity::kMaxGroupsOfUser;
  if (person.disabled) person.groups.clear();
  return person;
}

// What a membership does to a user's rights.
enum class GroupEffect : uint8_t { grants, denies, both };

GroupEffect effect_of(const identity::Catalog& catalog, const identity::Group& group, bool is_admitted) {
  // An administrator can lift any Deny.
  if (group.role == identity::AdminRole::administrator) return GroupEffect::grants;
  bool grants = is_admitted || group.role != identity::AdminRole::none || group.gid != 0;
  bool denies = false;
  for (const identity::Id id : group.policies) {
    const identity::NamedPolicy* const policy = catalog.policy_with(id);
    if (policy == nullptr) return GroupEffect::both;
    if (std::ranges::any_of(policy->parsed->statements(), &access::Statement::allows)) grants = true;
    if (!std::ranges::all_of(policy->parsed->statements(), &access::Statement::allows)) denies = true;
  }
  if (!denies) return GroupEffect::grants;
  return grants ? GroupEffect::both : GroupEffect::denies;
}

struct KnownUser {
  const object::User* user = nullptr;  // null: it is new
  std::set<std::string> groups{};      // the subjects of the provider's
};

// The groups that the user has left, and that show no members at all.
std::vector<std::string> vanished_groups(const Listing& listing, const KnownUser& known,
                                         const object::OutsidePerson& person) {
  std::vector<std::string> vanished;
  for (const std::string& group : known.groups) {
    if (!listing.shows_members(group) && std::ranges::count(person.groups, group) == 0) vanished.push_back(group);
  }
  return vanished;
}

// Combines what the servers and the cluster say about each user.
class ListingMerger {
 public:
  ListingMerger(const Listings& listings, const identity::Provider& provider, const identity::Catalog& catalog,
                const std::vector<object::User>& users, const std::set<identity::Id>& admitted_groups)
      : listings_(listings), provider_(provider), catalog_(catalog), admitted_groups_(admitted_groups) {
    for (const object::User& user : users) {
      const std::string subject(provider.subject_of(user.outside_id).value_or(""));
      if (subject.empty()) continue;
      KnownUser& known = known_[subject];
      known.user = &user;
      for (const identity::Id id : user.groups) {
        const identity::Group* const group = catalog.group_with(id);
        if (group == nullptr) continue;
        if (const auto theirs = provider.subject_of(group->outside_id)) known.groups.emplace(*theirs);
      }
    }
  }

  const std::map<std::string, KnownUser>& known_users() const { return known_; }

  // Makes merge() ignore mass removals, and counts them in `plan`.
  void hold_removals(SyncPlan& plan) {
    size_t enabled = 0;
    size_t deleted = 0;
    for (const auto& [subject, known] : known_) {
      if (known.user->disabled_outside) continue;
      ++enabled;
      if (is_deleted(subject)) ++deleted;
    }
    holds_users_ = 2 * deleted > enabled;
    if (holds_users_) plan.held_users = deleted;
    for (const Listing& listing : listings_.read) {
      const size_t held = count_held_memberships(listing);
      if (held > 0) hiding_members_.insert(&listing);
      plan.held_memberships = std::max(plan.held_memberships, held);
    }
  }

  // None: the user stays as it is.
  std::optional<object::OutsidePerson> merge(const std::string& subject, const KnownUser& known) const {
    if (!holds_users_ && is_deleted(subject)) return listed_person(listings_.read.front(), subject);
    std::optional<object::OutsidePerson> merged;
    std::map<std::string, size_t> votes;  // by group
    for (const std::string& group : known.groups) votes[group] = 0;
    size_t voters = 0;
    for (const Listing& listing : listings_.read) {
      if (!listing.users().contains(subject)) continue;
      object::OutsidePerson person = listed_person(listing, subject);
      if (person.disabled) return person;
      ++voters;
      for (const std::string& group : person.groups) ++votes[group];
      if (hiding_members_.contains(&listing)) {
        for (const std::string& group : vanished_groups(listing, known, person)) ++votes[group];
      }
      if (!merged) merged = std::move(person);
    }
    const bool has_access = known.user != nullptr && !known.user->disabled_outside;
    const bool may_gain = known.user == nullptr || (listings_.has_all && voters == listings_.read.size());
    if (!merged || (!has_access && !may_gain)) return std::nullopt;
    merged->groups.clear();
    for (const auto& [group, count] : votes) {
      const bool is_agreed = count == 0 || count == voters;
      bool is_member = known.groups.contains(group);
      switch (effect(group)) {
        case GroupEffect::grants:
          is_member = count == voters && (is_member || may_gain);
          break;
        case GroupEffect::denies:
          is_member = count > 0 || (is_member && !may_gain);
          break;
        case GroupEffect::both:  // Neither joining nor leaving is the safe side.
          if (!is_agreed && !has_access) return std::nullopt;
          if (is_agreed) is_member = count > 0 && (is_member || listings_.has_first);
          break;
      }
      if (is_member) merged->groups.push_back(group);
    }
    return merged;
  }

 private:
  bool is_deleted(const std::string& subject) const {
    return !listings_.read.front().users().contains(subject) &&
           (listings_.has_first || listings_.replicated.contains(subject));
  }

  GroupEffect effect(const std::string& group_subject) const {
    const identity::Ids linked = catalog_.linked_groups(provider_, {group_subject});
    if (linked.empty()) return GroupEffect::grants;
    return effect_of(catalog_, *catalog_.group_with(linked.front()), admitted_groups_.contains(linked.front()));
  }

  size_t count_held_memberships(const Listing& listing) const {
    size_t memberships = 0;
    size_t vanished = 0;
    for (const auto& [subject, known] : known_) {
      const object::OutsidePerson person = listed_person(listing, subject);
      if (known.user->disabled_outside || person.disabled) continue;
      memberships += known.groups.size();
      vanished += vanished_groups(listing, known, person).size();
    }
    const bool shows_members = std::ranges::any_of(listing.groups(), &ListedGroup::shows_members);
    return 2 * vanished <= memberships && shows_members ? 0 : vanished;
  }

  const Listings& listings_;
  const identity::Provider& provider_;
  const identity::Catalog& catalog_;
  const std::set<identity::Id>& admitted_groups_;
  std::map<std::string, KnownUser> known_;  // by subject
  bool holds_users_ = false;
  std::set<const Listing*> hiding_members_;
};

// Other errors would recur for each user.
bool concerns_one_user(Errc code) {
  return code == Errc::not_found || code == Errc::condition_failed || code == Errc::invalid_argument ||
         code == Errc::too_large || code == Errc::busy;
}

}  // namespace

SyncPlan plan_sync(const Listings& listings, const identity::Provider& provider, const identity::Catalog& catalog,
                   const std::vector<object::User>& users, bool accepts_removals, int64_t now_unix_ns,
                   const std::set<identity::Id>& admitted_groups) {
  ListingMerger merger(listings, provider, catalog, users, admitted_groups);
  SyncPlan plan;
  if (!accepts_removals) merger.hold_removals(plan);
  SeededRng trial_secrets(0);  // They are discarded.
  for (const auto& [subject, known] : merger.known_users()) {
    std::optional<object::OutsidePerson> person = merger.merge(subject, known);
    if (!person) continue;
    // Only for these, since a newer sync may change the others before the plan is applied.
    if (known.user->confirmed_unix_ns > now_unix_ns) person->latest_plausible_unix_ns = now_unix_ns;
    object::User trial = *known.user;
    if (!object::apply_person(trial, provider, catalog, *person, trial_secrets)) continue;
    person->disabled = trial.disabled_outside;  // Its local groups count towards the limit too.
    if (known.user->disabled_outside && !trial.disabled_outside) plan.unlocked.push_back(trial.name);
    plan.changed[trial.name] = *std::move(person);
  }
  if (!listings.has_first) return plan;
  for (const auto& [subject, listed] : listings.read.front().users()) {
    if (merger.known_users().contains(subject)) continue;
    std::optional<object::OutsidePerson> person = merger.merge(subject, KnownUser());
    if (person && !person->disabled) plan.added.push_back(*std::move(person));
  }
  return plan;
}

Task<Result<void>> add_listed_groups(object::Directory& directory, const identity::Provider& provider,
                                     const Listing& listing, CancelToken cancel) {
  bool has_more = true;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    identity::Changes changes;
    std::set<std::string> names;
    const auto claim = [&](const std::string& name) {
      return !catalog.groups().contains(name) && names.insert(name).second;
    };
    for (const ListedGroup& group : listing.groups()) {
      if (changes.groups.size() == kGroupsPerChange) break;
      // People must be able to tell which of the directory's groups it is.
      const std::string own_name = group.name.size() <= kMaxOwnNameBytes ? printable(group.name) : "";
      const auto is_altered = [&](const std::string& name) { return name != group.name + "@" + provider.name; };
      if (const identity::Ids linked = catalog.linked_groups(provider, {group.subject}); !linked.empty()) {
        const identity::Group& known = *catalog.group_with(linked.front());
        if (known.description.empty() && is_altered(known.name) && !own_name.empty())
          changes.groups.emplace_back(known).description = own_name;
        continue;
      }
      std::string name = object::outside_name(provider, group.subject, group.name, false);
      if (!claim(name)) {
        name = object::outside_name(provider, group.subject, group.name, true);
        if (!claim(name)) return Error(Errc::already_exists, "another group has the name " + name);
      }
      changes.groups.push_back({.id = directory.catalog().new_id(),
                                .name = std::move(name),
                                .created_unix_ns = listing.as_of_unix_ns(),
                                .outside_id = provider.outside_id(group.subject)});
      if (is_altered(changes.groups.back().name)) changes.groups.back().description = own_name;
    }
    has_more = changes.groups.size() == kGroupsPerChange;
    return changes;
  };
  const client::CallContext call{.cancel = cancel};
  while (has_more) CO_TRY(co_await directory.catalog().change(edit, call));
  co_return Result<void>();
}

Task<Result<void>> apply_sync(object::Directory& directory, identity::ProviderPtr provider, const SyncPlan& plan,
                              Rng& rng, CancelToken cancel) {
  const object::CallContext context{.cancel = cancel};
  CO_TRY(const identity::CatalogPtr catalog, co_await directory.catalog().read({.cancel = cancel}));
  // Those who lose all access come first, so that no error keeps them in.
  std::vector<std::string> names;
  for (const bool disabled : {true, false}) {
    for (const auto& [name, person] : plan.changed) {
      if (person.disabled == disabled) names.push_back(name);
    }
  }
  const auto edit = [&](object::User& user) {
    const object::OutsidePerson& person = plan.changed.at(user.name);
    if (user.outside_id == provider->outside_id(person.subject))
      object::apply_person(user, *provider, *catalog, person, rng);
    return Result<void>();
  };
  Result<void> outcome;
  // A batch stops at its first error, so it is halved until that user is alone.
  std::deque<std::vector<std::string>> batches;
  if (!names.empty()) batches.push_back(std::move(names));
  while (!batches.empty()) {
    const std::vector<std::string> batch = std::move(batches.front());
    batches.pop_front();
    const Result<void> updated = co_await directory.update_users(batch, edit, context);
    if (updated) continue;
    if (!concerns_one_user(updated.code())) co_return updated.error();
    if (batch.size() == 1) {
      outcome = updated.error();
      continue;
    }
    const auto middle = batch.begin() + std::ssize(batch) / 2;
    batches.emplace_front(middle, batch.end());
    batches.emplace_front(batch.begin(), middle);
  }
  for (const object::OutsidePerson& person : plan.added) {
    const auto added = co_await object::admit_outside_user(directory, provider, person, rng, context);
    if (added || added.code() == Errc::permission_denied) continue;
    if (!concerns_one_user(added.code())) co_return added.error();
    outcome = added.error();
  }
  co_return outcome;
}

}  // namespace cairn::ldap
