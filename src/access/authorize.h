// The one place that decides whether a request to a bucket or an object may proceed. What nothing allows is denied.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "access/acl.h"
#include "access/action.h"
#include "access/policy.h"
#include "access/policy_index.h"
#include "access/swift_acl.h"

namespace cairn::access {

using Tags = std::map<std::string, std::string>;

// Who sends a request, once that is authenticated.
struct Principal {
  std::string user{};  // empty: anonymous
  // Has none of the user's rights: only what ACLs grant to `groups`, and what everyone may.
  bool restricted = false;
  std::vector<std::string> groups{};  // the names by which Swift's ACLs may refer to it
  std::vector<std::string> roles{};   // more such names, which count only in the user's own containers
  std::shared_ptr<const Policy> policy{};
  std::shared_ptr<const Policy> session_policy{};      // of temporary credentials: only takes rights away
  std::string only_account{};                          // of a link signed with an account's or a container's key
  std::string only_bucket{};                           // of the latter
  std::shared_ptr<const Policy> key_policy{};          // of the access key: only takes rights away
  bool limited = false;                                // may do nothing that `policy` does not allow
  uint64_t incarnation = 0;                            // see Grant
  std::shared_ptr<const AttachedPolicies> attached{};  // they count as a part of `policy`

  bool has_user_policy() const { return policy || attached; }
  bool is_anonymous() const { return user.empty(); }
};

struct BucketRules {
  std::string name{};
  std::string owner{};
  Acl acl{};
  std::optional<Policy> policy{};
  Ownership ownership = Ownership::unset;
  PublicAccessBlock block{};
  ContainerAcl container_read{};
  ContainerAcl container_write{};
};

struct ObjectRules {
  std::string_view owner;
  const Acl* acl = nullptr;  // null: private
  const Tags* tags = nullptr;
  uint64_t owner_incarnation = 0;
};

struct Resource {
  std::string_view account{};           // its owner; for assume_role, the user whose rights are asked for
  std::string_view bucket_name{};       // also of one that doesn't exist
  const BucketRules* bucket = nullptr;  // null: there is none
  std::string_view key{};
  const ObjectRules* object = nullptr;  // null: there is none, or the action doesn't depend on it
  const AccountAcl* account_acl = nullptr;
};

enum class Decision : uint8_t {
  allowed,
  not_granted,
  denied_by_policy,
};
Decision authorize(const Principal& principal, Action action, const Resource& resource, const Facts& facts);

}  // namespace cairn::access
