#include "object/background/events.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/bounded_clock.h"
#include "base/json_text.h"
#include "object/commit.h"
#include "object/keys.h"
#include "object/record_fields.h"

namespace cairn::object {
namespace {

// In the order of EventKind.
constexpr std::array<std::string_view, 11> kEventNames = {"ObjectCreated:Put",
                                                          "ObjectCreated:Post",
                                                          "ObjectCreated:Copy",
                                                          "ObjectCreated:CompleteMultipartUpload",
                                                          "ObjectRemoved:Delete",
                                                          "ObjectRemoved:DeleteMarkerCreated",
                                                          "LifecycleExpiration:Delete",
                                                          "LifecycleExpiration:DeleteMarkerCreated",
                                                          "ObjectTagging:Put",
                                                          "ObjectTagging:Delete",
                                                          "ObjectAcl:Put"};
static_assert(kEventNames.size() == std::to_underlying(EventKind::acl_put) + 1);

// Consumers decode the key as a form value.
std::string form_encoded(std::string_view key) {
  std::string out;
  for (const char c : key) {
    const bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                       std::string_view("-_./").contains(c);
    out += plain ? std::string(1, c) : c == ' ' ? "+" : fmt::format("%{:02X}", static_cast<unsigned char>(c));
  }
  return out;
}

}  // namespace

std::string_view event_name(EventKind kind) { return kEventNames[std::to_underlying(kind)]; }

bool names_event(std::string_view pattern, EventKind kind) {
  if (!pattern.starts_with("s3:")) return false;
  pattern.remove_prefix(3);
  return pattern.ends_with(":*") ? event_name(kind).starts_with(pattern.substr(0, pattern.size() - 1))
                                 : pattern == event_name(kind);
}

bool is_event_pattern(std::string_view pattern) {
  for (size_t i = 0; i < kEventNames.size(); ++i) {
    if (names_event(pattern, static_cast<EventKind>(i))) return true;
  }
  return false;
}

void add_events(Commit& commit, Core& core, const Bucket& bucket, const ObjectEvent& event, const Origin* origin) {
  for (const NotificationRule& rule : bucket.config.notifications) {
    const auto named = [&](const std::string& pattern) { return names_event(pattern, event.kind); };
    if (!event.key.starts_with(rule.prefix) || !event.key.ends_with(rule.suffix) ||
        std::ranges::none_of(rule.events, named))
      continue;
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
    if (origin != nullptr) {
      message.set_user(std::string(origin->user));
      message.set_address(std::string(origin->address));
      message.set_request_id(std::string(origin->request_id));
    }
    commit.put(keys::event(rule.webhook, message.unix_ns(), Id128::random(core.loop.rng())),
               seal(RecordType::event, message));
  }
}

Result<StoredEvent> decode_event(std::string_view bytes, std::string_view region) {
  TRY(const auto in, unseal<proto::Event>(RecordType::event, "event record", bytes));
  TRY(const EventKind kind, get_enum(in.kind(), EventKind::acl_put));
  const std::string object = fmt::format(
      R"({{"key":"{}","size":{},"eTag":"{}",{}"sequencer":"{:016X}"}})", form_encoded(in.key()), in.size(),
      json_escape(in.etag()), in.has_version() ? fmt::format(R"("versionId":"{}",)", format_version(in.version())) : "",
      in.unix_ns());
  const std::string bucket =
      fmt::format(R"({{"name":"{0}","ownerIdentity":{{"principalId":"{1}"}},"arn":"arn:aws:s3:::{0}"}})",
                  json_escape(in.bucket()), json_escape(in.bucket_user()));
  return StoredEvent{
      .unix_ns = in.unix_ns(),
      .json =
          fmt::format(R"({{"eventVersion":"2.1","eventSource":"aws:s3","awsRegion":"{}",)"
                      R"("eventTime":"{:%FT%T}.{:03}Z","eventName":"{}","userIdentity":{{"principalId":"{}"}},)"
                      R"("requestParameters":{{"sourceIPAddress":"{}"}},)"
                      R"("responseElements":{{"x-amz-request-id":"{}"}},)"
                      R"("s3":{{"s3SchemaVersion":"1.0","configurationId":"{}","bucket":{},"object":{}}}}})",
                      json_escape(region), fmt::gmtime(static_cast<std::time_t>(in.unix_ns() / 1'000'000'000)),
                      in.unix_ns() / 1'000'000 % 1000, event_name(kind), json_escape(in.user()),
                      json_escape(in.address()), json_escape(in.request_id()), json_escape(in.rule()), bucket, object)};
}

}  // namespace cairn::object
