#include "access/action.h"

#include <array>

namespace cairn::access {
namespace {

using Level = AccountLevel;

constexpr std::array<ActionInfo, kActions> kActionTable = {{
    {Action::list_all_my_buckets, "s3:ListAllMyBuckets", Rule::account, Level::read_only},
    {Action::create_bucket, "s3:CreateBucket", Rule::account, Level::read_write},
    {Action::delete_bucket, "s3:DeleteBucket", Rule::owner, Level::read_write},
    {Action::list_bucket, "s3:ListBucket", Rule::bucket_read, Level::read_only},
    {Action::list_bucket_versions, "s3:ListBucketVersions", Rule::bucket_read, Level::read_only},
    {Action::list_bucket_multipart_uploads, "s3:ListBucketMultipartUploads", Rule::bucket_read, Level::read_only},
    {Action::get_bucket_location, "s3:GetBucketLocation", Rule::bucket_read, Level::read_only},
    {Action::get_bucket_acl, "s3:GetBucketAcl", Rule::bucket_read_acp, Level::admin},
    {Action::put_bucket_acl, "s3:PutBucketAcl", Rule::bucket_write_acp, Level::admin},
    {Action::get_bucket_policy, "s3:GetBucketPolicy", Rule::policy_owner, Level::admin},
    {Action::put_bucket_policy, "s3:PutBucketPolicy", Rule::policy_owner, Level::admin},
    {Action::delete_bucket_policy, "s3:DeleteBucketPolicy", Rule::policy_owner, Level::admin},
    {Action::get_bucket_policy_status, "s3:GetBucketPolicyStatus", Rule::owner, Level::admin},
    {Action::get_bucket_cors, "s3:GetBucketCORS", Rule::owner, Level::admin},
    {Action::put_bucket_cors, "s3:PutBucketCORS", Rule::owner, Level::admin},
    {Action::get_bucket_tagging, "s3:GetBucketTagging", Rule::owner, Level::read_write},
    {Action::put_bucket_tagging, "s3:PutBucketTagging", Rule::owner, Level::read_write},
    {Action::get_bucket_versioning, "s3:GetBucketVersioning", Rule::owner, Level::read_write},
    {Action::put_bucket_versioning, "s3:PutBucketVersioning", Rule::owner, Level::read_write},
    {Action::get_bucket_object_lock_configuration, "s3:GetBucketObjectLockConfiguration", Rule::owner, Level::admin},
    {Action::put_bucket_object_lock_configuration, "s3:PutBucketObjectLockConfiguration", Rule::owner, Level::admin},
    {Action::get_bucket_ownership_controls, "s3:GetBucketOwnershipControls", Rule::owner, Level::admin},
    {Action::put_bucket_ownership_controls, "s3:PutBucketOwnershipControls", Rule::owner, Level::admin},
    {Action::get_bucket_public_access_block, "s3:GetBucketPublicAccessBlock", Rule::owner, Level::admin},
    {Action::put_bucket_public_access_block, "s3:PutBucketPublicAccessBlock", Rule::owner, Level::admin},
    {Action::get_bucket_notification, "s3:GetBucketNotification", Rule::owner, Level::admin},
    {Action::put_bucket_notification, "s3:PutBucketNotification", Rule::owner, Level::admin},
    {Action::get_encryption_configuration, "s3:GetEncryptionConfiguration", Rule::owner, Level::admin},
    {Action::put_encryption_configuration, "s3:PutEncryptionConfiguration", Rule::owner, Level::admin},
    {Action::get_lifecycle_configuration, "s3:GetLifecycleConfiguration", Rule::owner, Level::admin},
    {Action::put_lifecycle_configuration, "s3:PutLifecycleConfiguration", Rule::owner, Level::admin},
    {Action::get_accelerate_configuration, "s3:GetAccelerateConfiguration", Rule::owner, Level::admin},
    {Action::get_bucket_logging, "s3:GetBucketLogging", Rule::owner, Level::admin},
    {Action::get_bucket_request_payment, "s3:GetBucketRequestPayment", Rule::owner, Level::admin},
    {Action::get_bucket_website, "s3:GetBucketWebsite", Rule::owner, Level::admin},
    {Action::get_replication_configuration, "s3:GetReplicationConfiguration", Rule::owner, Level::admin},
    {Action::put_replication_configuration, "s3:PutReplicationConfiguration", Rule::owner, Level::admin},
    {Action::put_object, "s3:PutObject", Rule::bucket_write, Level::read_write},
    {Action::delete_object, "s3:DeleteObject", Rule::bucket_write, Level::read_write},
    {Action::delete_object_version, "s3:DeleteObjectVersion", Rule::owner, Level::read_write},
    {Action::abort_multipart_upload, "s3:AbortMultipartUpload", Rule::bucket_write, Level::read_write},
    {Action::list_multipart_upload_parts, "s3:ListMultipartUploadParts", Rule::bucket_write, Level::read_write},
    {Action::get_object, "s3:GetObject", Rule::object_read, Level::read_only},
    {Action::get_object_acl, "s3:GetObjectAcl", Rule::object_read_acp, Level::admin},
    {Action::put_object_acl, "s3:PutObjectAcl", Rule::object_write_acp, Level::admin},
    {Action::get_object_tagging, "s3:GetObjectTagging", Rule::object_owner, Level::read_only},
    {Action::put_object_tagging, "s3:PutObjectTagging", Rule::object_owner, Level::read_write},
    {Action::delete_object_tagging, "s3:DeleteObjectTagging", Rule::object_owner, Level::read_write},
    {Action::get_object_version, "s3:GetObjectVersion", Rule::object_read, Level::read_only},
    {Action::get_object_version_acl, "s3:GetObjectVersionAcl", Rule::object_read_acp, Level::admin},
    {Action::put_object_version_acl, "s3:PutObjectVersionAcl", Rule::object_write_acp, Level::admin},
    {Action::get_object_version_tagging, "s3:GetObjectVersionTagging", Rule::object_owner, Level::read_only},
    {Action::put_object_version_tagging, "s3:PutObjectVersionTagging", Rule::object_owner, Level::read_write},
    {Action::delete_object_version_tagging, "s3:DeleteObjectVersionTagging", Rule::object_owner, Level::read_write},
    {Action::get_object_attributes, "s3:GetObjectAttributes", Rule::object_read, Level::read_only},
    {Action::get_object_version_attributes, "s3:GetObjectVersionAttributes", Rule::object_read, Level::read_only},
    {Action::get_object_retention, "s3:GetObjectRetention", Rule::owner, Level::admin},
    {Action::put_object_retention, "s3:PutObjectRetention", Rule::owner, Level::admin},
    {Action::get_object_legal_hold, "s3:GetObjectLegalHold", Rule::owner, Level::admin},
    {Action::put_object_legal_hold, "s3:PutObjectLegalHold", Rule::owner, Level::admin},
    {Action::replicate_object, "s3:ReplicateObject", Rule::owner, Level::admin},
    {Action::replicate_delete, "s3:ReplicateDelete", Rule::owner, Level::admin},
    {Action::bypass_governance_retention, "s3:BypassGovernanceRetention", Rule::owner, Level::admin},
    {Action::assume_role, "sts:AssumeRole", Rule::policy_only, Level::nobody},
    {Action::administer, "swift:Administer", Rule::owner, Level::admin},
}};

constexpr bool table_is_in_order() {
  for (size_t i = 0; i < kActionTable.size(); ++i) {
    if (static_cast<size_t>(kActionTable[i].action) != i) return false;
  }
  return true;
}
static_assert(table_is_in_order());

constexpr std::string_view kForeignActions[] = {"s3:GetObjectTorrent",
                                                "s3:GetObjectVersionTorrent",
                                                "s3:GetObjectVersionForReplication",
                                                "s3:HeadBucket",
                                                "s3:ListenBucketNotification",
                                                "s3:ListenNotification",
                                                "s3:RestoreObject",
                                                "s3:ReplicateTags",
                                                "s3:ObjectOwnerOverrideToBucketOwner",
                                                "s3:PutAccelerateConfiguration",
                                                "s3:PutBucketLogging",
                                                "s3:PutBucketRequestPayment",
                                                "s3:PutBucketWebsite",
                                                "s3:DeleteBucketWebsite",
                                                "s3:GetAnalyticsConfiguration",
                                                "s3:PutAnalyticsConfiguration",
                                                "s3:GetInventoryConfiguration",
                                                "s3:PutInventoryConfiguration",
                                                "s3:GetMetricsConfiguration",
                                                "s3:PutMetricsConfiguration",
                                                "s3:GetIntelligentTieringConfiguration",
                                                "s3:PutIntelligentTieringConfiguration"};

}  // namespace

const ActionInfo& action_info(Action action) { return kActionTable[static_cast<size_t>(action)]; }

std::span<const std::string_view> foreign_action_names() { return kForeignActions; }

}  // namespace cairn::access
