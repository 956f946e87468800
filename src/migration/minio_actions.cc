#include "migration/minio_actions.h"

#include <algorithm>
#include <string_view>

#include "access/pattern.h"

namespace cairn::migration {
namespace {

using access::Action;

// An action that is not listed has the same name in both.
struct MinioAction {
  Action action;
  std::string_view name;
  std::string_view also_allowed_by{};
  std::string_view also_denied_by{};
};
constexpr MinioAction kMinioActions[] = {
    {Action::get_object_version, "s3:GetObject"},
    {Action::delete_object_version, "s3:DeleteObject", "", "s3:DeleteObjectVersion"},
    // MinIO lists versions if either action is allowed, even if the other is denied. No policy can say that.
    {Action::list_bucket_versions, "s3:ListBucketVersions", "s3:ListBucket", "s3:ListBucket"},
    {Action::get_object_version_tagging, "s3:GetObjectTagging"},
    {Action::put_object_version_tagging, "s3:PutObjectTagging"},
    {Action::delete_object_version_tagging, "s3:DeleteObjectTagging"},
    {Action::get_object_version_attributes, "s3:GetObjectAttributes"},
    {Action::get_bucket_cors, "s3:GetBucketCors"},
    {Action::put_bucket_cors, "s3:PutBucketCors", "", "s3:DeleteBucketCors"},
    {Action::get_bucket_acl, "s3:GetBucketPolicy"},
    {Action::get_object_acl, "s3:GetBucketPolicy"},
    {Action::get_object_version_acl, "s3:GetBucketPolicy"},
    {Action::get_accelerate_configuration, "s3:GetBucketPolicy"},
    {Action::get_bucket_logging, "s3:GetBucketPolicy"},
    {Action::get_bucket_request_payment, "s3:GetBucketPolicy"},
    {Action::get_bucket_website, "s3:GetBucketPolicy"},
    {Action::put_bucket_acl, "s3:PutBucketPolicy"},
    {Action::put_object_acl, "s3:PutBucketPolicy"},
    {Action::put_object_version_acl, "s3:PutBucketPolicy"},
    // MinIO lacks these. Like a policy, they decide who has access.
    {Action::get_bucket_ownership_controls, "s3:GetBucketPolicy"},
    {Action::get_bucket_public_access_block, "s3:GetBucketPolicy"},
    {Action::put_bucket_ownership_controls, "s3:PutBucketPolicy"},
    {Action::put_bucket_public_access_block, "s3:PutBucketPolicy"},
};

std::string_view name_at(size_t index) { return access::action_info(static_cast<Action>(index)).name; }

Actions actions_beginning_with(std::string_view prefix) {
  Actions actions;
  for (size_t i = 0; i < access::kActions; ++i) actions[i] = name_at(i).starts_with(prefix);
  return actions;
}

bool minio_matches(const std::string& written, std::string_view action) {
  if (written == "s3:GetObjectVersion" && action == "s3:GetObject") return true;
  const auto pattern = access::Pattern::parse(written, {});
  return pattern && pattern->matches(action);
}

}  // namespace

Actions s3_actions() { return actions_beginning_with("s3:"); }

Actions object_actions() {
  Actions actions;
  for (size_t i = 0; i < access::kActions; ++i) actions[i] = access::is_about_object(static_cast<Action>(i));
  return actions;
}

Actions actions_of_minio(const std::vector<std::string>& names, const std::vector<std::string>& excluded, bool allows) {
  const auto applies_to = [&](std::string_view action) {
    const auto matches = [&](const std::string& written) { return minio_matches(written, action); };
    return !action.empty() && (names.empty() || std::ranges::any_of(names, matches)) &&
           std::ranges::none_of(excluded, matches);
  };
  Actions actions;
  for (size_t i = 0; i < access::kActions; ++i) {
    const auto* const row = std::ranges::find(kMinioActions, static_cast<Action>(i), &MinioAction::action);
    actions[i] = row == std::end(kMinioActions)
                     ? applies_to(name_at(i))
                     : applies_to(row->name) || applies_to(allows ? row->also_allowed_by : row->also_denied_by);
  }
  return actions & s3_actions();
}

std::vector<std::string> action_patterns(Actions actions) {
  std::vector<std::string> patterns;
  for (const std::string_view prefix : {"s3:", "s3:Get", "s3:Put", "s3:Delete", "s3:GetBucket", "s3:PutBucket",
                                        "s3:GetObject", "s3:PutObject", "s3:DeleteObject"}) {
    const Actions family = actions_beginning_with(prefix);
    if ((actions & family) != family) continue;
    patterns.push_back(std::string(prefix) + "*");
    actions &= ~family;
  }
  for (size_t i = 0; i < access::kActions; ++i) {
    if (actions[i]) patterns.emplace_back(name_at(i));
  }
  return patterns;
}

}  // namespace cairn::migration
