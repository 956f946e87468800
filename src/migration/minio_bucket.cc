#include "migration/minio_bucket.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

#include "access/strict_json.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/xml_request.h"
#include "migration/minio_policy.h"
#include "migration/minio_rules.h"
#include "object/directory.h"

namespace cairn::migration {
namespace {

using object::BucketConfig;
using Read = s3::S3Result<void>;

struct BucketFile {
  std::string_view bucket;
  std::string_view text;
  const std::set<std::string>& webhooks;
  Findings& findings;
};

s3::S3Error unreadable_file(std::string why) { return {s3::Code::InvalidArgument, std::move(why)}; }

Read read_bucket_policy(const BucketFile& file, BucketConfig& config) {
  const auto policy = bucket_policy_of_minio(file.text, file.bucket, file.findings);
  if (!policy) return unreadable_file(policy.error().message());
  config.policy = *policy;
  return {};
}

Read read_versioning(const BucketFile& file, BucketConfig& config) {
  TRY(const s3::XmlElement root, s3::parse_xml(file.text, "VersioningConfiguration"));
  TRY(root.allow({"Status", "ExcludeFolders"}, {"ExcludedPrefixes"}));
  const auto status = root.word("Status");
  if (status != "Enabled" && status != "Suspended") return unreadable_file("<Status> must be Enabled or Suspended");
  config.versioning = status == "Enabled" ? object::Versioning::enabled : object::Versioning::suspended;
  if (status == "Suspended") {
    file.findings.note(
        "versioning is suspended, so a write or a delete destroys a copied object even if MinIO would "
        "keep it as a version; to prevent that, enable versioning during the copy");
  }
  if (root.find("ExcludedPrefixes") != nullptr || root.word("ExcludeFolders") == "true")
    file.findings.omit("versioning can't exclude prefixes or folders, so all keys keep their versions");
  return {};
}

Read read_object_lock(const BucketFile& file, BucketConfig& config) {
  TRY(config.default_retention, s3::parse_lock_configuration(file.text));
  config.object_lock = true;
  file.findings.note("rclone copies no retention or legal hold; set them again on the copies");
  if (config.default_retention.mode != object::LockMode::none)
    file.findings.note("each copied object is locked for the whole default retention, counted from its copy");
  return {};
}

Read read_encryption(const BucketFile& file, BucketConfig& config) {
  // Also if the rest fails: objects that MinIO encrypted must not arrive in the clear.
  config.encryption = {.mode = object::EncryptionMode::managed};
  const auto rule = s3::parse_default_encryption(file.text);
  if (!rule) return unreadable_file(fmt::format("{} The bucket uses SSE-S3.", rule.error().message()));
  if (rule->switches.blocks_customer_keys) file.findings.omit("BlockedEncryptionTypes is not carried over");
  const object::EncryptionChoice& choice = rule->choice;
  if (const auto valid = object::check_directory_name("an encryption key", choice.key); !choice.key.empty() && !valid)
    return unreadable_file(valid.error().message() + "; the bucket uses SSE-S3");
  if (choice.mode != object::EncryptionMode::none) config.encryption = choice;
  return {};
}

Read read_quota(const BucketFile& file, BucketConfig& config) {
  const auto quota = access::parse_strict_json(file.text, 1);
  if (!quota || !quota->is_object()) return unreadable_file("it is not a JSON object of numbers");
  std::map<std::string, uint64_t> limits;
  for (const char* const name : {"quota", "size", "rate", "requests"}) {
    const nlohmann::json value = quota->value(name, nlohmann::json(0U));
    if (!value.is_number_unsigned() || value.get<uint64_t>() > uint64_t{std::numeric_limits<int64_t>::max()})
      return unreadable_file(fmt::format("'{}' is not a whole number below 2^63", name));
    limits[name] = value.get<uint64_t>();
  }
  if (limits["rate"] > 0 || limits["requests"] > 0)
    file.findings.omit("limits on bandwidth and requests are not supported");
  // "quota" is the older name of "size".
  const uint64_t bytes = limits["size"] > 0 ? limits["size"] : limits["quota"];
  if (bytes == 0) return {};
  if (quota->value("quotatype", nlohmann::json("hard")) != "hard")
    return unreadable_file("only hard quotas are supported");
  config.quota.bytes = bytes;
  return {};
}

Read read_bucket_tags(const BucketFile& file, BucketConfig& config) {
  TRY(config.tags, s3::parse_tagging(file.text, s3::kMaxBucketTags));
  return {};
}

Read read_lifecycle(const BucketFile& file, BucketConfig& config) {
  TRY(config.lifecycle, lifecycle_of_minio(file.text, file.findings));
  return {};
}

Read read_notifications(const BucketFile& file, BucketConfig& config) {
  TRY(config.notifications, notifications_of_minio(file.text, file.webhooks, file.findings));
  return {};
}

Read read_cors(const BucketFile& file, BucketConfig& config) {
  TRY(config.cors, s3::parse_cors(file.text));
  return {};
}

// A rule may mean the same in both systems, and still delete a copy that lacks its original's lock or version id.
void protect_copies(const std::map<std::string, std::string>& files, BucketConfig& config, Findings& findings) {
  const bool had_locks = files.contains("object-lock.xml");
  const bool had_versions = had_locks || files.contains("versioning.xml");
  for (object::LifecycleRule& rule : config.lifecycle) {
    if (had_locks && rule.noncurrent_days)
      disable_lifecycle_rule(rule, "copies lack their retention and legal holds; set those again", findings);
    if (had_versions && config.versioning != object::Versioning::enabled && (rule.expire_days || rule.expire_unix_s))
      disable_lifecycle_rule(rule, "an expired copy would leave no version; enable versioning during the copy",
                             findings);
  }
}

struct BucketFileReader {
  std::string_view name;
  Read (*read)(const BucketFile& file, BucketConfig& config);
};
constexpr BucketFileReader kBucketFileReaders[] = {
    {"policy.json", &read_bucket_policy},
    {"versioning.xml", &read_versioning},
    {"object-lock.xml", &read_object_lock},
    {"bucket-encryption.xml", &read_encryption},
    {"quota.json", &read_quota},
    {"tagging.xml", &read_bucket_tags},
    {"lifecycle.xml", &read_lifecycle},
    {"notification.xml", &read_notifications},
    {"cors.xml", &read_cors},
};

}  // namespace

BucketConfig bucket_config_of_minio(std::string_view bucket, const std::map<std::string, std::string>& files,
                                    const std::set<std::string>& webhooks, Findings& findings) {
  // MinIO ignores the ACL of an upload, so its clients may send "public-read" without having published anything.
  BucketConfig config{.public_access_block = access::PublicAccessBlock{.ignore_public_acls = true}, .from_minio = true};
  for (const auto& [name, text] : files) {
    const auto* const reader = std::ranges::find(kBucketFileReaders, name, &BucketFileReader::name);
    const Read read = reader == std::end(kBucketFileReaders) ? unreadable_file("this setting is not supported")
                                                             : reader->read({bucket, text, webhooks, findings}, config);
    if (!read) findings.omit(fmt::format("{}: {}", name, read.error().message()));
  }
  if (config.object_lock) config.versioning = object::Versioning::enabled;
  protect_copies(files, config, findings);
  return config;
}

std::vector<std::string> adopt_settings(BucketConfig& config, const BucketConfig& wanted) {
  std::vector<std::string> changed;
  // Compared as clients see them.
  const auto adopt = [&](const char* name, auto& setting, const auto& value, auto shown) {
    if (shown(setting) != shown(value)) changed.emplace_back(name);
    setting = value;
  };
  const auto itself = [](const auto& value) { return value; };
  // Suspending it would let later writes destroy versions.
  if (wanted.versioning != object::Versioning::off && config.versioning != object::Versioning::enabled)
    adopt("versioning", config.versioning, wanted.versioning, itself);
  if (wanted.object_lock) {
    adopt("object lock", config.object_lock, true, itself);
    adopt("default retention", config.default_retention, wanted.default_retention, &s3::render_lock_configuration);
  }
  if (!config.public_access_block) {
    changed.emplace_back("public access block");
    config.public_access_block = wanted.public_access_block;
  }
  adopt("MinIO's defaults", config.from_minio, wanted.from_minio, itself);
  if (!wanted.cors.empty()) adopt("CORS rules", config.cors, wanted.cors, &s3::render_cors);
  adopt("policy", config.policy, wanted.policy, itself);
  adopt("encryption", config.encryption, wanted.encryption,
        [](const object::EncryptionChoice& choice) { return std::pair(choice.mode, choice.key); });
  adopt("quota", config.quota.bytes, wanted.quota.bytes, itself);
  adopt("tags", config.tags, wanted.tags, itself);
  adopt("lifecycle rules", config.lifecycle, wanted.lifecycle, &s3::render_lifecycle);
  adopt("notifications", config.notifications, wanted.notifications, &s3::render_notifications);
  return changed;
}

}  // namespace cairn::migration
