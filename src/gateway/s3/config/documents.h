// The documents of bucket and object configurations, to and from values. No input or output here.
//
// Parsers refuse what they don't know (MalformedXML) or what this server doesn't do (NotImplemented).
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/http/headers.h"
#include "gateway/s3/error.h"
#include "object/object_attributes.h"

namespace cairn::s3 {

inline constexpr size_t kMaxDocumentBytes = 256 * 1024;
inline constexpr size_t kMaxObjectTags = 10;
inline constexpr size_t kMaxBucketTags = 50;
inline constexpr size_t kMaxCorsRules = 100;
inline constexpr size_t kMaxLifecycleRules = 1000;
inline constexpr size_t kMaxNotificationRules = 20;

struct XmlElement;
class XmlWriter;

// tagging.cc. Errors also: InvalidTag.
S3Result<object::Tags> parse_tagging(std::string_view body, size_t most);
S3Result<object::Tags> parse_tagging_header(std::string_view value);
S3Result<object::Tags> read_tag_set(const XmlElement& set, size_t most);
S3Result<void> add_tag(object::Tags& tags, const XmlElement& tag);
std::string render_tagging(const object::Tags& tags);
void write_tags(XmlWriter& xml, const object::Tags& tags);

// lock.cc
S3Result<object::DefaultRetention> parse_lock_configuration(std::string_view body);
std::string render_lock_configuration(const object::DefaultRetention& rule);
S3Result<object::Retention> parse_retention(std::string_view body);
S3Result<object::Retention> retention_of_headers(const http::Headers& headers);
S3Result<void> check_in_future(const object::Retention& retention, int64_t now_unix_ns);
std::string render_retention(const object::Retention& retention);
S3Result<bool> parse_legal_hold(std::string_view body);
std::string render_legal_hold(bool on);
std::string_view lock_mode_name(object::LockMode mode);
std::string format_retain_until(const object::Retention& retention);
S3Error no_object_lock();

// lifecycle.cc
S3Result<std::vector<object::LifecycleRule>> parse_lifecycle(std::string_view body);
std::string render_lifecycle(const std::vector<object::LifecycleRule>& rules);

// cors_rules.cc
S3Result<std::vector<object::CorsRule>> parse_cors(std::string_view body);
std::string render_cors(const std::vector<object::CorsRule>& rules);

// notification.cc. The webhook of an ARN such as arn:cairn:sqs::NAME:webhook is NAME.
S3Result<std::vector<object::NotificationRule>> parse_notifications(std::string_view body);
std::string render_notifications(const std::vector<object::NotificationRule>& rules);

// switches.cc
S3Result<object::Versioning> parse_versioning(std::string_view body);
std::string render_versioning(object::Versioning versioning);
struct EncryptionRule {
  object::EncryptionChoice choice{};
  object::EncryptionSwitches switches{};
};
S3Result<EncryptionRule> parse_default_encryption(std::string_view body);
std::string render_default_encryption(const EncryptionRule& rule);
S3Result<access::Ownership> ownership_by_name(std::string_view name);
S3Result<access::Ownership> parse_ownership(std::string_view body);
std::string render_ownership(access::Ownership ownership);
S3Result<access::PublicAccessBlock> parse_public_access_block(std::string_view body);
std::string render_public_access_block(const access::PublicAccessBlock& block);
// None: the element has no such child.
S3Result<std::optional<bool>> flag_of(const XmlElement& element, std::string_view child);

}  // namespace cairn::s3
