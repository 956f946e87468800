#include "object/events.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "access/pattern.h"
#include "base/bounded_clock.h"
#include "object/commits/commit.h"
#include "object/keys.h"
#include "object/records/record_fields.h"

namespace cairn::object {
namespace {

// Empty: that server has no such event.
struct EventNames {
  std::string_view aws;
  std::string_view minio;
};
// In the order of EventKind.
constexpr std::array<EventNames, 13> kEventNames = {{
    {"ObjectCreated:Put", "ObjectCreated:Put"},
    {"ObjectCreated:Post", "ObjectCreated:Post"},
    {"ObjectCreated:Copy", "ObjectCreated:Copy"},
    {"ObjectCreated:CompleteMultipartUpload", "ObjectCreated:CompleteMultipartUpload"},
    {"ObjectRemoved:Delete", "ObjectRemoved:Delete"},
    {"ObjectRemoved:DeleteMarkerCreated", "ObjectRemoved:DeleteMarkerCreated"},
    {"LifecycleExpiration:Delete", "ObjectRemoved:Delete"},
    {"LifecycleExpiration:DeleteMarkerCreated", "ObjectRemoved:DeleteMarkerCreated"},
    {"ObjectTagging:Put", "ObjectCreated:PutTagging"},
    {"ObjectTagging:Delete", "ObjectCreated:DeleteTagging"},
    {"ObjectAcl:Put", ""},
    {"", "ObjectCreated:PutRetention"},
    {"", "ObjectCreated:PutLegalHold"},
}};
static_assert(kEventNames.size() == std::to_underlying(EventKind::legal_hold_put) + 1);

bool names_event(std::string_view pattern, std::string_view name) {
  if (name.empty() || !pattern.starts_with("s3:")) return false;
  pattern.remove_prefix(3);
  return pattern.ends_with(":*") ? name.starts_with(pattern.substr(0, pattern.size() - 1)) : pattern == name;
}

// The name by which the rule asks for this kind. Empty: it doesn't.
std::string_view name_in_rule(const NotificationRule& rule, EventKind kind) {
  const EventNames& names = kEventNames[std::to_underlying(kind)];
  for (const std::string_view name : {names.aws, rule.is_for_minio() ? names.minio : ""}) {
    if (std::ranges::any_of(rule.events, [&](const std::string& pattern) { return names_event(pattern, name); }))
      return name;
  }
  return {};
}

bool passes_filter(const NotificationRule& rule, std::string_view key) {
  if (!rule.is_for_minio()) return key.starts_with(rule.prefix) && key.ends_with(rule.suffix);
  // MinIO joins both to one pattern, which has wildcards and no variables.
  std::string text;
  for (const char c : rule.prefix + "*" + rule.suffix)
    text += c == '$' ? std::string_view("${$}") : std::string_view(&c, 1);
  return access::Pattern::parse(text, {}).value().matches(key);
}

// MinIO spells the names of user metadata as Go does headers: X-Amz-Meta-Camera-Model.
void set_minio_metadata(proto::Event& message, const Attributes& attributes) {
  message.set_content_type(attributes.content_type);
  std::map<std::string, std::string> all = attributes.headers;
  for (const auto& [name, value] : attributes.user_metadata) {
    std::string header = "X-Amz-Meta-";
    for (const char c : name)
      header += header.back() == '-' && c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    all[header] = value;
  }
  set_pairs(*message.mutable_metadata(), all);
}

}  // namespace

std::string_view event_name(EventKind kind) { return kEventNames[std::to_underlying(kind)].aws; }

bool is_event_pattern(std::string_view pattern, bool for_minio) {
  return std::ranges::any_of(kEventNames, [&](const EventNames& names) {
    return names_event(pattern, names.aws) || (for_minio && names_event(pattern, names.minio));
  });
}

void add_events(Commit& commit, Core& core, const Bucket& bucket, const ObjectEvent& event, const Origin* origin) {
  for (const NotificationRule& rule : bucket.config.notifications) {
    const std::string_view name = name_in_rule(rule, event.kind);
    if (name.empty() || !passes_filter(rule, event.key)) continue;
    proto::Event message;
    message.set_kind(std::to_underlying(event.kind));
    message.set_rule(rule.id);
    message.set_bucket(bucket.info.name);
    message.set_bucket_user(bucket.info.user);
    message.set_key(std::string(event.key));
    message.set_size(event.size);
    message.set_etag(std::string(event.etag));
    if (bucket.config.versioning != Versioning::off) message.set_version(event.version);
    message.set_unix_ns(latest_unix_ns(core.wall));
    if (rule.is_for_minio()) message.set_minio_name(std::string(name));
    if (rule.is_for_minio() && event.attributes != nullptr) set_minio_metadata(message, *event.attributes);
    if (origin != nullptr) {
      message.set_user(std::string(origin->user));
      message.set_address(std::string(origin->address));
      message.set_request_id(std::string(origin->request_id));
    }
    commit.put(keys::event(rule.webhook, message.unix_ns(), Id128::random(core.loop.rng())),
               seal(RecordType::event, message));
  }
}

}  // namespace cairn::object
