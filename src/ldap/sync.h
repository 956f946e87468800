// Brings a provider's users and groups in line with a listing.
//
// A server hides what the bind account may not read, and reports success. So when most users or memberships vanish at
// once, they stay until an administrator accepts that. What the directory states, such as a disabled user, always
// applies. No record is ever deleted: users own buckets, and groups carry policies.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "identity/catalog.h"
#include "ldap/listing.h"
#include "object/outside_users.h"

namespace cairn::ldap {

struct SyncPlan {
  std::map<std::string, object::OutsidePerson> changed{};  // by user name
  std::vector<object::OutsidePerson> added{};
  size_t held_users = 0;
  size_t held_memberships = 0;
};

// Pure, and slow for a large directory. `now_unix_ns` is taken after `users` were read.
SyncPlan plan_sync(const Listing& listing, const identity::Provider& provider, const identity::Catalog& catalog,
                   const std::vector<object::User>& users, bool accepts_removals, int64_t now_unix_ns);

Task<Result<void>> add_listed_groups(object::Directory& directory, const identity::Provider& provider,
                                     const Listing& listing, CancelToken cancel);
Task<Result<void>> apply_sync(object::Directory& directory, identity::ProviderPtr provider, const SyncPlan& plan,
                              Rng& rng, CancelToken cancel);

}  // namespace cairn::ldap
