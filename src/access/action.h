// What a request does, in the terms of AWS's policy language. Swift's requests use the same actions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace cairn::access {

enum class Action : uint8_t {
  list_all_my_buckets,
  create_bucket,
  delete_bucket,
  list_bucket,
  list_bucket_versions,
  list_bucket_multipart_uploads,
  get_bucket_location,
  get_bucket_acl,
  put_bucket_acl,
  get_bucket_policy,
  put_bucket_policy,
  delete_bucket_policy,
  get_bucket_policy_status,
  get_bucket_cors,
  put_bucket_cors,
  get_bucket_tagging,
  put_bucket_tagging,
  get_bucket_versioning,
  put_bucket_versioning,
  get_bucket_object_lock_configuration,
  put_bucket_object_lock_configuration,
  get_bucket_ownership_controls,
  put_bucket_ownership_controls,
  get_bucket_public_access_block,
  put_bucket_public_access_block,
  get_bucket_notification,
  put_bucket_notification,
  get_encryption_configuration,
  put_encryption_configuration,
  get_lifecycle_configuration,
  put_lifecycle_configuration,
  get_accelerate_configuration,
  get_bucket_logging,
  get_bucket_request_payment,
  get_bucket_website,
  get_replication_configuration,
  put_replication_configuration,
  put_object,
  delete_object,
  delete_object_version,
  abort_multipart_upload,
  list_multipart_upload_parts,
  get_object,
  get_object_acl,
  put_object_acl,
  get_object_tagging,
  put_object_tagging,
  delete_object_tagging,
  get_object_version,
  get_object_version_acl,
  put_object_version_acl,
  get_object_version_tagging,
  put_object_version_tagging,
  delete_object_version_tagging,
  get_object_attributes,  // get_object allows it, unless this is denied
  get_object_version_attributes,
  get_object_retention,
  put_object_retention,
  get_object_legal_hold,
  put_object_legal_hold,
  replicate_object,  // besides put_object: the request chooses the version's id and time
  replicate_delete,
  bypass_governance_retention,
  assume_role,
  administer,  // Swift: read and set an account's metadata, and a container's ACLs and secret keys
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
  Action action;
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
