// Brings a provider's users and groups in line with the listings of its servers.
//
// Any server can be outdated. So one server suffices to take a right away, and giving one needs all.
//
// A server hides what the bind account may not read, and reports success. So when most users or memberships vanish at
// once, they stay until an administrator accepts that. What the directory states, such as a disabled user, always
// applies. No record is ever deleted: users own buckets, and groups carry policies.
#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "identity/catalog.h"
#include "ldap/listing.h"
#include "object/outside_users.h"

namespace cairn::ldap {

struct Listings {
  std::vector<Listing> read{};  // of the servers that have responded, in the order of the settings; at least one
  bool has_first = true;
  bool has_all = true;
  // Without the first server: the users that its substitute listed before the outage. It may never have got the others.
  std::set<std::string> replicated{};
};

struct SyncPlan {
  std::map<std::string, object::OutsidePerson> changed{};  // by user name
  std::vector<object::OutsidePerson> added{};
  size_t held_users = 0;
  size_t held_memberships = 0;
  std::vector<std::string> unlocked{};  // Invariant: `changed` has these names, and each listing has their users
};

// Pure, and slow for a large directory. `now_unix_ns` is taken after `users` were read.
// `admitted_groups`: those that a KMS key or an SMB share names.
SyncPlan plan_sync(const Listings& listings, const identity::Provider& provider, const identity::Catalog& catalog,
                   const std::vector<object::User>& users, bool accepts_removals, int64_t now_unix_ns,
                   const std::set<identity::Id>& admitted_groups);

Task<Result<void>> add_listed_groups(object::Directory& directory, const identity::Provider& provider,
                                     const Listing& listing, CancelToken cancel);
// An error that concerns one user is returned after the others have been changed.
Task<Result<void>> apply_sync(object::Directory& directory, identity::ProviderPtr provider, const SyncPlan& plan,
                              Rng& rng, CancelToken cancel);

}  // namespace cairn::ldap
