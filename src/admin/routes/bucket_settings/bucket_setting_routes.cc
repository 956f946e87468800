#include "admin/routes/bucket_settings/bucket_setting_routes.h"

#include <fmt/format.h>

#include <array>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"
#include "admin/routes/users/user_routes.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "object/credential_epoch.h"
#include "object/directory.h"
#include "object/policy_warnings.h"

namespace cairn::admin {
namespace {

using object::BucketConfig;
using object::BucketInfo;

// By the values of the enumerations.
constexpr std::array kVersioningNames = {"off", "enabled", "suspended"};
constexpr std::array kLockModeNames = {"none", "governance", "compliance"};
constexpr std::array kEncryptionNames = {"none", "sse-s3", "sse-kms", "sse-c"};

// S3 writes the owner's own access into an ACL as a grant, which would otherwise outlast the ownership.
void transfer_grants(access::Acl& acl, const std::string& from, const object::User& to) {
  for (access::Grant& grant : acl) {
    if (grant.is_public() || grant.user != from) continue;
    grant.user = to.name;
    grant.incarnation = to.incarnation;
  }
}

// Swift's version locations follow the ownership. The old owner knows its TempURL keys, so they go.
void transfer_headers(BucketConfig& config, const std::string& from, const object::User& to) {
  std::erase_if(config.container_headers, [&](const auto& header) {
    const auto setter = config.header_setters.find(header.first);
    const bool is_recorded = setter != config.header_setters.end();
    if (is_recorded && (setter->second.user != from || !setter->second.access_key.empty() || setter->second.restricted))
      return false;
    if (header.first.contains("-meta-temp-url-key")) {
      config.header_setters.erase(header.first);
      return true;
    }
    if (is_recorded)
      setter->second = {.user = to.name, .user_id = to.id, .epoch = to_hex(sha256(object::credential_epoch(to)))};
    return false;
  });
}

JsonTask edit_bucket(const Call& call, object::ObjectStore::BucketEdit edit) {
  CO_TRY(const auto bucket, naming("bucket", call.name,
                                   co_await call.api.objects.update_bucket(call.name, std::move(edit), call.within())));
  json answer = settings_json(bucket->config);
  answer["name"] = call.name;
  answer["user"] = bucket->info.user;
  co_return answer;
}

JsonTask set_bucket_owner(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"user"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give the new owner as 'user'");
  CO_TRY(const object::UserPtr user, co_await user_member(call, body));
  co_return co_await edit_bucket(call, [&](BucketInfo& info, BucketConfig& config) {
    if (config.acl) transfer_grants(*config.acl, info.user, *user);
    if (info.user != user->name) transfer_headers(config, info.user, *user);
    info.user = user->name;
    return Result<void>();
  });
}

JsonTask set_bucket_quota(const Call& call) {
  CO_TRY(const QuotaChange change, QuotaChange::parse(call.request));
  co_return co_await edit_bucket(call, [&](BucketInfo&, BucketConfig& config) {
    change.apply_to(config.quota);
    return Result<void>();
  });
}

JsonTask set_bucket_versioning(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"versioning"}));
  CO_TRY(const std::string state, text_member(body, "versioning", kMaxNameBytes));
  if (state != "enabled" && state != "suspended") {
    co_return Error(Errc::invalid_argument, "'versioning' must be 'enabled' or 'suspended'");
  }
  co_return co_await edit_bucket(call, [&](BucketInfo&, BucketConfig& config) {
    config.versioning = state == "enabled" ? object::Versioning::enabled : object::Versioning::suspended;
    return Result<void>();
  });
}

JsonTask show_bucket_policy(const Call& call) {
  CO_TRY(const auto bucket,
         naming("bucket", call.name, co_await call.api.objects.find_bucket(call.name, call.within())));
  const std::string& policy = bucket->config.policy;
  if (policy.empty()) co_return Error(Errc::not_found, fmt::format("bucket '{}' has no policy", call.name));
  co_return json{{"policy", policy}};
}

JsonTask set_bucket_policy(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"policy", "replaces"}));
  CO_TRY(const std::string text, policy_of(body, access::Policy::Kind::bucket));
  CO_TRY(const access::Policy policy, access::Policy::parse(text, access::Policy::Kind::bucket));
  CO_TRY(const auto warnings, co_await object::policy_warnings(call.api.objects, text, call.name, call.within()));
  auto answer = co_await edit_bucket(call, [&](BucketInfo& info, BucketConfig& config) -> Result<void> {
    TRY(check_replaced_policy(body, config.policy));
    TRY(policy.check_is_about(info.name));
    if (policy.is_public() && config.public_access_block && config.public_access_block->block_public_policy) {
      return Error(Errc::condition_failed,
                   "the policy is public, which the bucket's public access block forbids; change that first with "
                   "S3's PutPublicAccessBlock");
    }
    config.policy = text;
    return {};
  });
  if (answer) (*answer)["warnings"] = warnings;
  co_return answer;
}

JsonTask delete_bucket_policy(const Call& call) {
  return edit_bucket(call, [](BucketInfo&, BucketConfig& config) {
    config.policy.clear();
    return Result<void>();
  });
}

}  // namespace

json settings_json(const BucketConfig& config) {
  const object::DefaultRetention& retention = config.default_retention;
  return {{"versioning", kVersioningNames.at(std::to_underlying(config.versioning))},
          {"quota", quota_json(config.quota)},
          {"has_policy", !config.policy.empty()},
          {"object_lock",
           {{"enabled", config.object_lock},
            {"mode", kLockModeNames.at(std::to_underlying(retention.mode))},
            {"days", retention.days},
            {"years", retention.years}}},
          {"encryption",
           {{"mode", kEncryptionNames.at(std::to_underlying(config.encryption.mode))},
            {"key", config.encryption.mode == object::EncryptionMode::named_key ? config.encryption.key : ""}}}};
}

std::vector<Route> bucket_setting_routes() {
  return {
      {"POST", "/v1/buckets/{}/owner", kAdministrators, &set_bucket_owner, Input::body},
      {"POST", "/v1/buckets/{}/quota", kOperators, &set_bucket_quota, Input::body},
      {"POST", "/v1/buckets/{}/versioning", kAdministrators, &set_bucket_versioning, Input::body},
      {"GET", "/v1/buckets/{}/policy", kViewers, &show_bucket_policy},
      {"POST", "/v1/buckets/{}/policy", kAdministrators, &set_bucket_policy, Input::body},
      {"DELETE", "/v1/buckets/{}/policy", kAdministrators, &delete_bucket_policy},
  };
}

}  // namespace cairn::admin
