// Events for webhooks. Each is stored by the batch that makes its change, so it is delivered if and only if the change
// took effect; event_sender.h delivers it at least once.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "object/object_store.h"

namespace cairn::object {

class Commit;
struct Core;

// "ObjectCreated:Put"
std::string_view event_name(EventKind kind);
// Whether a rule's "s3:ObjectCreated:Put" or "s3:ObjectCreated:*" names this kind.
bool names_event(std::string_view pattern, EventKind kind);
bool is_event_pattern(std::string_view pattern);

struct ObjectEvent {
  EventKind kind = EventKind::put;
  std::string_view key{};
  uint64_t size = 0;
  std::string_view etag{};
  VersionId version = kNullVersion;
};
// One record for each of the bucket's rules that matches.
void add_events(Commit& commit, Core& core, const Bucket& bucket, const ObjectEvent& event, const Origin* origin);

struct StoredEvent {
  int64_t unix_ns = 0;
  std::string json{};  // one element of "Records" in S3's event message
};
Result<StoredEvent> decode_event(std::string_view bytes, std::string_view region);

}  // namespace cairn::object
