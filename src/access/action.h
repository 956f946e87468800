// What a request does, in the terms of AWS's policy language. Swift's requests use the same actions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace cairn::access {

enum class Action : uint8_t {
#define CAIRN_ACTION(action, name, rule, level) action,
#include "access/actions.inc"
#undef CAIRN_ACTION
};
inline constexpr size_t kActions = static_cast<size_t>(Action::administer) + 1;

// Who may do an action without a policy. The administrator always may, and the owner unless it is `policy_only`.
enum class Rule : uint8_t {
  account,       // concerns an account and no bucket
  owner,         // nobody else
  policy_owner,  // nobody else, and the bucket's policy can't lock the owner out
  policy_only,
  // A grant in the bucket's ACL.
  bucket_read,
  bucket_write,
  bucket_read_acp,
  bucket_write_acp,
  // The object's owner, or a grant in its ACL.
  object_read,
  object_read_acp,
  object_write_acp,
  object_owner,
};

// The levels of a Swift account ACL. Each includes those before it.
enum class AccountLevel : uint8_t { none, read_only, read_write, admin, nobody };

struct ActionInfo {
  std::string_view name;  // "s3:GetObject"
  Rule rule;
  AccountLevel level;  // the lowest that permits it
};
const ActionInfo& action_info(Action action);
// Actions that policies written for other servers may name, and that no request here is checked against.
std::span<const std::string_view> foreign_action_names();

// Whether its resource is an object, and not a bucket, an account or a role.
inline bool is_about_object(Action action) {
  return action >= Action::put_object && action <= Action::bypass_governance_retention;
}

}  // namespace cairn::access
