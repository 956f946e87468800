// What the owner of a bucket, or the administrator, can set on it. The values of the enumerations are stored.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "access/acl.h"
#include "object/header_setter.h"

namespace cairn::object {

using Tags = std::map<std::string, std::string>;

enum class Versioning : uint8_t { off, enabled, suspended };
enum class LockMode : uint8_t { none, governance, compliance };

struct DefaultRetention {
  LockMode mode = LockMode::none;
  uint32_t days = 0;  // either
  uint32_t years = 0;
};

// Limits on all versions together.
struct Quota {
  std::optional<uint64_t> bytes{};
  std::optional<uint64_t> objects{};

  bool is_set() const { return bytes || objects; }
};

enum class EncryptionMode : uint8_t {
  none,
  managed,    // SSE-S3: the cluster's default key
  named_key,  // SSE-KMS
  customer,   // SSE-C: each request brings the key
};

struct EncryptionChoice {
  EncryptionMode mode = EncryptionMode::none;
  std::string key{};      // the name of a named key, or the 32 bytes of a customer's, which are never stored
  std::string key_arn{};  // if the client named the key so; it is only shown
};

// What a bucket's encryption rule says besides its default. None: it doesn't mention that.
struct EncryptionSwitches {
  std::optional<bool> bucket_key{};  // only shown: it saves calls to AWS's key service, and there are none here
  std::optional<bool> blocks_customer_keys{};
};

struct CorsRule {
  std::string id{};
  std::vector<std::string> origins{};
  std::vector<std::string> methods{};
  std::vector<std::string> allowed_headers{};
  std::vector<std::string> exposed_headers{};
  std::optional<uint32_t> max_age_s{};
};

struct Transition {
  std::string storage_class{};
  uint32_t days = 0;
  std::optional<int64_t> unix_s{};  // in place of the days
  bool noncurrent = false;
  std::optional<uint32_t> noncurrent_kept{};
};

struct LifecycleRule {
  std::string id{};
  bool enabled = false;
  bool has_filter = false;  // as the rule was written: <Filter>, or the older <Prefix>
  std::optional<std::string> prefix{};
  Tags tags{};
  std::optional<uint64_t> larger_than{};
  std::optional<uint64_t> smaller_than{};

  std::optional<uint32_t> expire_days{};
  std::optional<int64_t> expire_unix_s{};
  std::optional<bool> remove_sole_markers{};
  std::optional<uint32_t> noncurrent_days{};
  std::optional<uint32_t> noncurrent_kept{};
  std::optional<uint32_t> abort_upload_days{};
  std::vector<Transition> transitions{};
};

enum class EventKind : uint8_t {
  put,
  post,
  copy,
  complete_upload,
  removed,
  marker_created,
  expired,
  expired_marker_created,
  tags_put,
  tags_removed,
  acl_put,
  retention_put,
  legal_hold_put,
};

struct NotificationRule {
  std::string id{};
  std::string element{};  // "Queue" or "Topic", as the rule was written
  std::string arn{};
  std::string webhook{};
  std::vector<std::string> events{};  // "s3:ObjectCreated:*"
  std::string prefix{};
  std::string suffix{};

  // Its receiver was written for MinIO, and gets that server's events and messages.
  bool is_for_minio() const { return arn.starts_with("arn:minio:"); }
};

struct ReplicationRule {
  std::string id{};
  bool enabled = false;
  std::optional<uint32_t> priority{};  // of the rules that match, the highest decides
  bool has_filter = false;             // as the rule was written: <Filter>, or the older <Prefix>
  std::optional<std::string> prefix{};
  Tags tags{};
  bool delete_markers = false;
  // None: the rule doesn't mention it, which means no.
  std::optional<bool> existing_objects{};
  std::optional<bool> named_key_objects{};  // SSE-KMS
  std::string replica_key{};                // the remote's key for those
  std::string storage_class{};              // of the replicas; empty: the remote's default
  std::string destination_arn{};            // only shown
  // The elements that the rule has with the status Disabled, the only one that they may have. Only shown.
  std::vector<std::string> disabled_features{};
  bool has_and = false;  // as the filter was written; Terraform takes another form for a change

  bool operator==(const ReplicationRule&) const = default;
};

struct ReplicationConfig {
  std::string allowed_remote{};  // the administrator's
  std::string remote{};          // Invariant: empty without rules; else the allowed one, but during a move
  std::string role{};            // only shown
  std::vector<ReplicationRule> rules{};
  // A change of this number starts a scan that marks existing versions: for all rules, or for those that ask for it.
  uint64_t scan = 0;
  bool scans_all = false;

  bool operator==(const ReplicationConfig&) const = default;
};

struct BucketConfig {
  Versioning versioning = Versioning::off;  // Invariant: never off again; enabled while there is object lock
  bool object_lock = false;                 // Invariant: never false again
  DefaultRetention default_retention{};
  Quota quota{};  // the administrator's
  EncryptionChoice encryption{};
  EncryptionSwitches encryption_switches{};

  std::optional<access::Acl> acl{};  // none: private
  std::string policy{};
  access::Ownership ownership = access::Ownership::unset;
  std::optional<access::PublicAccessBlock> public_access_block{};

  std::vector<CorsRule> cors{};
  std::vector<LifecycleRule> lifecycle{};
  // S3's default minimum size for transitions is varies_by_storage_class, and not all_storage_classes_128K.
  bool transition_minimum_varies = false;
  std::vector<NotificationRule> notifications{};
  Tags tags{};
  // Swift's headers of the container, in lower case: metadata, ACLs, quotas, the location of versions.
  std::map<std::string, std::string> container_headers{};
  // It was migrated, and keeps the behaviour that MinIO's clients rely on (docs/guide/minio.md).
  bool from_minio = false;
  ReplicationConfig replication{};  // Invariant: versioning is enabled while it has rules
  HeaderSetters header_setters{};   // of container_headers
};

}  // namespace cairn::object
